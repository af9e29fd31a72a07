# nodes: masters=1 agents=1 vm=false alone=true systemd=each
"""A program finds the files, variables, limits, signals and log that the tables of docs/reference/tasks.md describe, and its definition changes them."""

bring_up_cluster()
node = agents[0]
ROWER = {"runAsUser": "rower"}


def python(code):
    return f"python3 -Suc {shlex.quote(code)}"


def start(name, command, more):
    job = {"name": name, "command": command, "schedule": "R1//PT1H", "retries": 0, "cpus": 0.01, "mem": 32, "disk": 1}
    ask("POST", "/v1/scheduler/iso8601", {**job, **more})


def end_of(name):
    return eventually(f"{name} has run", lambda: ask("GET", f"/drover/v1/jobs/{name}")["job"].get("last"))


def output_of(name, options=""):
    end_of(name)
    return masters[0].succeed(f"drover logs {name} --raw --lines all {options}")


def expect(cases):
    """Runs jobs together. `cases`: name -> fields of the job, its command, and the words that it prints."""
    for name, (more, command, _) in cases.items():
        start(name, f"exec 2> /dev/null; {command}", more)
    unchanged({name: " ".join(output_of(name).split()) for name in cases}, {name: case[2] for name, case in cases.items()})


def unit(**properties):
    return {"unit": properties}


node.succeed(
    "useradd --uid 4711 --home-dir /home/rower --shell /bin/rowers-shell rower && install -d -o rower /home/rower /run/user/4711 /srv/site",
    "for place in /home/rower /run/user/4711 /srv/site /tmp /var/tmp; do echo $place > $place/note; done",
    "echo closed > /srv/note && chmod 600 /srv/note",
)

with subtest("files"):
    read = "cat /srv/note /srv/site/note /home/rower/note /run/user/4711/note /tmp/note /var/tmp/note"
    expect({
        "dynamic": ({}, f"{read}; touch /tmp/mine /var/tmp/mine && echo written", "/srv/site written"),
        "account": (ROWER, read, "/srv/site /home/rower"),
        "homes": (unit(ProtectHome="read-only"), read, "/srv/site /home/rower"),
        "no-homes": ({**ROWER, **unit(ProtectHome="yes")}, read, "/srv/site"),
        "tmp": ({**ROWER, **unit(PrivateTmp="no")}, f"{read}; touch /tmp/mine || echo read-only", "/srv/site /home/rower /tmp /var/tmp read-only"),
        "directory": (unit(WorkingDirectory="/srv/site"), "cat note", "/srv/site"),
        "umask": (unit(UMask="0027"), "touch new; stat -c %a new", "640"),
    })  # fmt: skip
    node.fail("test -e /tmp/mine -o -e /var/tmp/mine")

with subtest("variables"):
    names = "HOME SHELL USER LOGNAME DROVER_NODE DROVER_ADDR MESOS_MASTER PATH LANG".split()
    own = {"environmentVariables": [{"name": name, "value": f"/{name}"} for name in names]}
    path = node.succeed("systemd-run --quiet --pipe /bin/sh -c 'echo $$PATH' < /dev/null").strip()
    ping = python("import os, urllib.request as r; print(r.urlopen(os.environ['DROVER_ADDR'] + '/ping').status)")
    deploy(sleeper("/host", 1, cmd="echo $HOST; exec sleep infinity", env={"HOST": "mine"}))
    expect({
        "of-account": (ROWER, "printenv HOME SHELL USER LOGNAME", "/home/rower /bin/rowers-shell rower rower"),
        "own": ({**ROWER, **own}, "echo $" + " $".join(names), "/" + " /".join(names)),
        "api": ({}, f"test http://$MESOS_MASTER = $DROVER_ADDR && {ping}", "200"),
        "terminal": ({}, "printenv TERM || (: < /dev/tty) || test -t 0 -o -t 1 || echo none", "none"),
    })  # fmt: skip
    eventually("an app has its own HOST", lambda: app_journal("/host") == ["mine"])
    # On NixOS, `services.drover.agent.path` sets it.
    if node.execute("test -e /etc/NIXOS")[0] != 0:
        expect({"path": ({}, "printenv PATH", path)})

with subtest("limits"):
    count = python("import os\ntry:\n    while True: last = os.dup(0)\nexcept OSError: print(last + 1)")
    expect({
        "files": ({}, f"{count}; ulimit -Sn 4000; {count}", "1024 4000"),
        "more-files": (unit(LimitNOFILE="2000"), f"ulimit -Sn 4000; {count}", "2000"),
        "sigpipe": (unit(IgnoreSIGPIPE="yes"), "(yes; echo $? > status) | head -n 1; cat status", "y 1"),
    })  # fmt: skip
    # Containers share this setting with their host, which may collect core dumps elsewhere.
    if node.succeed("cat /proc/sys/kernel/core_pattern").startswith("core"):
        crash = "/bin/sh -c 'kill -ABRT $$'; ls | grep -c ^core"
        expect({"no-core": ({}, f"{crash}; ulimit -Sc unlimited; {crash}", "0 1"), "core": (unit(LimitCORE="16M"), crash, "1")})

with subtest("lines of the log"):
    kind = "stat -L -c %F /proc/self/fd/1"
    start("lines", r"printf 'a \t\n\nb\0c\n'; echo d >&2; printf '<3>e\nf'", {})
    expect({
        "prefix": (unit(SyslogLevelPrefix="yes"), "echo '<3>bad'; echo good", "bad good"),
        "socket": (unit(StandardOutput="journal"), kind, "socket"),
        "null": (unit(StandardOutput="null"), "echo dropped", ""),
    })  # fmt: skip
    assert end_of("null")["result"] == "finished", end_of("null")
    assert output_of("lines") == output_of("lines", "-p info") == "a\nb\nc\nd\n<3>e\nf\n", output_of("lines")
    assert output_of("lines", "-p notice") == ""
    assert output_of("prefix", "-p err") == "bad\n"

with subtest("the journal accepts the first 10,000 lines of an interval, times a factor for its free space"):
    # It keeps running, because journald looks up the limits in its unit. Without the pipe, journald has all lines when seq exits.
    flood = unit(LogRateLimitIntervalSec="1h", StandardOutput="journal")
    deploy(sleeper("/flood", 1, cmd="seq 70000; touch written; exec sleep infinity", **flood))
    node.wait_until_succeeds("test -e /var/lib/drover/flood*/written && journalctl --sync", timeout=SOON)
    last = int(masters[0].succeed("drover logs /flood --raw --lines 1"))
    log.log(f"it has accepted {last} lines")
    assert 10_000 <= last <= 60_000, last

LEFT = """
import os, signal, time
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
since = time.monotonic()
if not os.fork():
    signal.sigwait([signal.SIGTERM])
    print(time.monotonic() - since)
"""

with subtest("a process that outlives the first one has 250 ms before it is stopped"):
    start("left", f"exec {python(LEFT)}", {})
    assert 0.25 <= float(output_of("left")) < 10, output_of("left")

# A parent and its child that survive SIGTERM, and keep writing how long ago they have received it.
STUBBORN = """
import os, signal, time
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
name = b"parent" if os.fork() else b"child"
os.write(1, b"ready\\n")
signal.sigwait([signal.SIGTERM])
since = time.monotonic()
while True:
    os.write(1, b"%s %f\\n" % (name, time.monotonic() - since))
    time.sleep(0.1)
"""

with subtest("a stop sends SIGTERM to every process, or only to the first, and SIGKILL after the grace period"):
    stops = {"/all": ({}, {"parent", "child"}, 10), "/first": ({"taskKillGracePeriodSeconds": 3, **unit(KillMode="mixed")}, {"parent"}, 3)}
    start("slow", "exec sleep infinity", {"maxCompletionTime": 2})
    for app, (more, _, _) in stops.items():
        deploy(sleeper(app, 1, cmd=f"exec {python(STUBBORN)}", mem=32, **more))
        eventually("both processes run", lambda: app_journal(app) == ["ready"] * 2)
        ask("DELETE", f"/v2/apps{app}?force=true")
    for app, (_, signalled, grace) in stops.items():
        eventually("it is killed", lambda: not tasks_of(app))
        lived = {line.split()[0]: float(line.split()[1]) for line in app_journal(app)[2:]}
        assert set(lived) == signalled and grace - 2.5 < lived["parent"] < grace + 4, (app, lived)

with subtest("a job is stopped at its maxCompletionTime"):
    assert end_of("slow")["result"] == "failed" and "2 s" in end_of("slow")["message"], end_of("slow")

with subtest("systemd accepts each kind of value"):
    values = """KeyringMode=private Nice=5 OOMScoreAdjust=100 UMask=0027 LimitMEMLOCK=64K LimitNOFILE=1000:2000 ProcSubset=pid ReadOnlyPaths=-/srv
        InaccessiblePaths=-/media ExecPaths=/ NoExecPaths=/srv PrivateIPC=yes PrivateMounts=yes PrivateNetwork=yes RestrictAddressFamilies=AF_UNIX
        MemoryDenyWriteExecute=yes SystemCallFilter=~@reboot SystemCallArchitectures=native StandardError=null SyslogIdentifier=me LogLevelMax=info
        LogRateLimitIntervalSec=5s LogRateLimitBurst=100 CPUQuota=150% MemoryHigh=20M TasksMax=100 IOWeight=50 DevicePolicy=closed
        KillSignal=SIGINT SendSIGHUP=yes SuccessExitStatus=75 TimeoutStartSec=30s"""
    expect({"kinds": (unit(**dict(value.partition("=")[::2] for value in values.split())), "nice; umask; exit 75", "5 0027")})
    assert end_of("kinds")["result"] == "finished", end_of("kinds")
