# Functions for scenarios with systems. Only the lab has them: it inserts this text after story.py.
# A system here is written by hand in the shape of NixOS, and its programs are Debian's (`nix=true images=true postgres=true`).

# The part of /usr that the systems share. Of systemd's units, only those for the journal and for tmpfiles are enabled.
MAKE_PROGRAMS = r"""
mkdir /root/programs && cd /root/programs
pg=$(echo /usr/lib/postgresql/*) python=$(readlink -f /usr/bin/python3)
tools=$(type -P systemctl journalctl systemd-tmpfiles sh cat chown id sleep install test python3 | sed 's|^/bin/|/usr/bin/|')
own=$(ls -d /usr/lib/systemd/systemd{,-journald,-shutdown,-executor} 2>/dev/null || true)
programs="$tools $own $pg/bin/postgres $pg/bin/initdb $pg/bin/psql $pg/bin/pg_dump $pg/lib/plpgsql.so $pg/lib/dict_snowball.so"
libraries=$(ldd $programs /usr/lib/${python##*/}/lib-dynload/_ctypes.* | grep -o '\s/[^ ]*lib[^ :]* ' | sed 's|^\s/lib|/usr/lib|' | sort -u)
optional=$(ls /usr/lib/*/lib{zstd,lzma,lz4}.so.?)
cp --parents --dereference --recursive --no-clobber $programs $libraries $optional /usr/share/postgresql/*/ /usr/share/zoneinfo/UTC \
    /usr/lib/os-release /usr/lib/${python##*/} /bin/busybox . 2>/dev/null || test -e usr/lib/systemd/systemd
cp --parents --archive /usr/lib/systemd/system . && cd usr/lib/systemd/system
find . -path './*.wants/*' ! -name 'systemd-journald*' ! -name systemd-tmpfiles-setup.service -delete && rm -f tmp.mount
cd /root && nix-store --add programs && rm -r programs
"""

# As on NixOS, the activation makes /etc, and chooses the id of a user once.
INIT = """#!@programs@/bin/busybox sh
set -e
PATH=@programs@/bin
busybox mkdir -p /usr /var/lib/nixos /var/tmp
busybox mount -o bind @programs@/usr /usr
for link in bin lib lib64; do busybox ln -s usr/$link /$link; done
busybox ln -sfn /run /var/run
busybox ln -s ${0%/*} /run/current-system
busybox cp -R ${0%/*}/etc/. /etc
test -e /var/lib/nixos/id || echo $((100 + RANDOM % 800)) > /var/lib/nixos/id
read id < /var/lib/nixos/id
printf '%s\\n' root:x:0:0::/root:/bin/sh postgres:x:$id:$id::/:/bin/sh nobody:x:65534:65534::/:/bin/sh > /etc/passwd
printf '%s\\n' root:x:0: postgres:x:$id: nogroup:x:65534: > /etc/group
echo activated
@last@
exec /usr/lib/systemd/systemd
"""

SYSTEM = """
{ name, programs }: derivation {
  inherit name;
  system = builtins.currentSystem;
  builder = "/bin/sh";
  PATH = "/usr/bin:/bin";
  args = [ "-ec" ''
    cp -R ${/root/system} $out && chmod -R u+w $out && cd $out
    sed -i 's|@programs@|${builtins.storePath programs}|' init && chmod +x init
    ln -s ${builtins.storePath programs}/usr sw && ln -s sw systemd
    ln -s multi-user.target etc/systemd/system/default.target
  '' ];
}
"""

# With the hardening that NixOS gives it.
POSTGRES = """[Service]
Type=notify
User=postgres
StateDirectory=postgresql
StateDirectoryMode=0700
RuntimeDirectory=postgresql
Environment=PGDATA=/var/lib/postgresql
ExecStartPre=/bin/sh -c 'test -e $PGDATA/PG_VERSION || { /usr/lib/postgresql/*/bin/initdb --auth=trust --no-locale --wal-segsize=1 --no-sync \\
    && echo host all all all trust >> $PGDATA/pg_hba.conf; }'
ExecStart=/bin/sh -c 'exec /usr/lib/postgresql/*/bin/postgres -h "*" -c shared_buffers=8MB -c jit=off -c max_wal_size=16MB'
KillSignal=SIGINT
KillMode=mixed
Restart=on-failure
ProtectSystem=strict
ProtectProc=invisible
ProtectKernelTunables=yes
ProtectControlGroups=yes
ProtectHostname=yes
PrivateTmp=yes
PrivateDevices=yes
PrivateUsers=yes
LockPersonality=yes
SystemCallFilter=@system-service
"""

programs_of_systems = []


def bring_up_with_systems(scopes=("/",)):
    """Starts a cluster whose agents grant systems to these apps, groups and jobs."""
    for agent in agents:
        # The upper layer of an overlay cannot be on the root of a container, which is one itself.
        if hasattr(agent, "give_disk"):
            agent.give_disk(STORE, 64)
    start_all()
    for machine in masters + agents:
        write_file(machine, "/etc/nix/nix.conf", "sandbox = false\nsubstituters =\n")
        config = config_of(machine).replace("[agent.tasks]\n", f"[agent.tasks]\nsystems = {json.dumps(scopes)}\n")
        write_file(machine, "/etc/drover/drover.toml", config.replace("[agent]\n", "[agent]\ntrust_closures = true\n"))
    masters[0].succeed(f"drover cluster init {'--agent' if masters[0] in agents else ''}")
    for agent in agents:
        if agent not in masters:
            join(agent, "agent")
    wait_whole()


def make_system(name, wanted, others=None, files=None, last=""):
    """Builds a system on the first master, and returns its store path. `wanted` and `others` have the texts of units by name, and the boot
    starts the first ones. `files` are more in /etc. `last` ends its activation."""
    builder = masters[0]
    if not programs_of_systems:
        programs_of_systems.append(builder.succeed(MAKE_PROGRAMS).strip())
        write_file(builder, "/root/system.nix", SYSTEM)
    units = "/root/system/etc/systemd/system"
    builder.succeed(f"rm -rf /root/system && mkdir -p {units}/multi-user.target.wants")
    write_file(builder, "/root/system/init", INIT.replace("@last@", last))
    for path, text in (files or {}).items():
        write_file(builder, f"/root/system/etc/{path}", text)
    for unit, text in {**wanted, **(others or {})}.items():
        write_file(builder, f"{units}/{unit}", text)
    for unit in wanted:
        builder.succeed(f"ln -s ../{unit} {units}/multi-user.target.wants")
    return builder.succeed(f"nix-build --no-out-link --argstr name {name} --argstr programs {programs_of_systems[0]} /root/system.nix").strip()


def apply_systems(apps=(), jobs=(), code=0, options=""):
    """Pushes and applies definitions, and returns all that the client has printed."""
    write_file(masters[0], "/root/systems.json", json.dumps({"apps": list(apps), "jobs": list(jobs)}))
    push = "" if masters[0] in agents else "--push"
    return "".join(drover_on(masters[0], f"apply -f /root/systems.json --timeout 2min {push} {options}", code))


def in_system(app, command, code=0):
    """The output of a shell command in the only instance of an app."""
    return drover_on(masters[0], f"exec {app} -- sh -c {shlex.quote(command)}", code)[0].strip()


def lines_of(target, options=""):
    """What the programs of an app or a job have written."""
    return drover_on(masters[0], f"logs {target} --raw --lines all {options}")[0].splitlines()


def why(target):
    return masters[0].execute(f"drover why {target} 2>&1")[1]


def init_of(task):
    """The process id of a system's systemd on its node."""
    return machine_of(task).succeed(f"cat /run/drover/containers/*{task['id'].rpartition('.')[2]}*/pid").strip()
