# nodes: masters=1 agents=1 vm=false nix=true alone=true
"""An app with a volume stops first, so a bad version takes it down. The failed unit says so in the lines that a switch of NixOS shows, and its
command brings the app back with its data. The plan, the rollback and its notice warn that the old code gets newer data."""

node = agents[0]
NEWER_DATA = "the old code gets whatever a newer version has written or migrated"
VISIT = f"curl --silent --show-error --fail --header 'Host: git.example.org' http://{node.name}/starts"

# A program in the store, built without nixpkgs. Each version adds its name to the file that it serves.
PROGRAM = """
{ name, last }: builtins.derivation {
  inherit name;
  text = "#!/bin/sh\\ncd data && echo ${name} >> starts && ${last}\\n";
  system = builtins.currentSystem;
  builder = "/bin/sh";
  args = [ "-c" "printf %s \\"$text\\" > $out; chmod +x $out" ];
  PATH = "/usr/bin:/bin";
}
"""


def declare(name, last=WEB):
    """Writes the files of a generation, in which the worker waits for /git. Returns the program."""
    path = n1.succeed(f"nix-build --no-out-link --argstr name {name} --argstr last {shlex.quote(last)} /root/program.nix 2> /dev/null").strip()
    git = site("git.example.org", "/git", 1, cmd=f"exec {path}", volumes=[{"name": "data", "path": "data"}], backoffFactor=1)
    worker = sleeper("/worker", 1, env={"VERSION": name}, dependencies=["/git"])
    write_file(n1, "/etc/drover/apps.d/apps.json", json.dumps([git, worker]))
    return path


def served():
    """The versions that have written to the volume."""
    return list(dict.fromkeys(n1.wait_until_succeeds(VISIT, timeout=SOON).split()))


def fail_to_switch():
    """Returns the command in the lines that switch-to-configuration prints about a failed unit."""
    n1.fail("systemctl restart droverd-apply")

    def complete():
        status = n1.execute("systemctl status --no-pager --full droverd-apply")[1]
        return "Failed to start" in status and status

    shown = eventually("the journal has the failure", complete)
    t.assertIn("/git is down", shown)
    t.assertIn(NEWER_DATA, shown)
    n1.fail(VISIT)
    return shown.rsplit("try: ", 1)[1].splitlines()[0]


start_all()
write_file(n1, "/etc/nix/nix.conf", "sandbox = false\nsubstituters =\n")
write_file(n1, "/root/program.nix", PROGRAM)
write_file(node, "/etc/nix/nix.conf", "substituters =\n")
node.succeed("systemctl restart nix-daemon.service")
write_file(node, "/etc/drover/drover.toml", config_of(node).replace("[agent]\n", "[agent]\ntrust_closures = true\n"))
bring_up_cluster()
make_edges([node])
page = {"name": "page", "parents": [], "cmd": 'echo "$DROVER_NOTICE_TEXT"', "cpus": 0.01, "mem": 8}
ask("POST", "/drover/v1/apply", {"jobs": [page], "notifiers": [{"name": "pager", "job": "page", "covers": ["/"]}]})

with subtest("the first generation serves"):
    good = declare("good")
    n1.succeed("systemctl restart droverd-apply")
    t.assertEqual(served(), ["good"])
    worker = invocations(wait_running("/worker", 1))

with subtest("the plan says that the app stops first, and what a rollback would find"):
    declare("bad", "exit 1")
    plan = drover_on(n1, "plan --owner n1 -f /etc/drover/apps.d", code=1)[0]
    git, others = plan.split("app /worker")
    for sentence in ("stops before its replacement starts", "stays down if that does not come up", NEWER_DATA):
        t.assertIn(sentence, git)
        t.assertNotIn(sentence, others)

with subtest("after two bad generations, the command still names the version that has worked"):
    command = fail_to_switch()
    declare("worse", "exit 2")
    t.assertEqual(fail_to_switch(), command)

with subtest("the command brings back the app and its data, although only the masters still have the program"):
    for machine in (n1, node):
        machine.wait_until_succeeds(f"nix-store --gc && ! test -e {good}", timeout=SOON)
    assert ask("GET", "/v2/deployments"), "the deployment is still in progress"
    output = n1.succeed(f"({command}) 2>&1")
    t.assertIn(f"warning: /git: a rollback restores the definition, not the data: {NEWER_DATA}", output)
    t.assertIn("the next apply of the owner's files undoes this change", output)
    t.assertEqual(served(), ["good", "bad", "worse"])
    unchanged(invocations(wait_running("/worker", 1)), worker)

with subtest("the notice of the rollback has the warning, for the app with the volume"):

    def warnings():
        return {line.split()[1]: NEWER_DATA in line for line in job_journal("page") if "was rolled back" in line}

    eventually("both notices have arrived", lambda: len(warnings()) == 2)
    t.assertEqual(warnings(), {"/git": True, "/worker": False})

with subtest("the next switch deploys the correction"):
    declare("fixed")
    n1.succeed("systemctl restart droverd-apply")
    t.assertEqual(served(), ["good", "bad", "worse", "fixed"])

with subtest("a switch to the older generation has the warning too"):
    declare("good")
    n1.succeed("systemctl restart droverd-apply")
    n1.wait_until_succeeds(f"journalctl --unit=droverd-apply | grep 'warning: /git: .*{NEWER_DATA}'", timeout=SOON)
