# nodes: masters=3 agents=3 vm=false timeout=420
"""The command line client waits until its changes are complete, has the documented exit codes, follows logs even if the leader is lost, and
explains why a task does not run."""

bring_up_cluster()

# Run the client on an agent, because masters lose their power.
here = agents[0]


def drover(words, code=0):
    return drover_on(here, words, code)


def in_background(words, name):
    """Starts the client. Its output, messages, process id and exit code are in the files /tmp/NAME.{out,said,pid,code}."""
    here.succeed(f"rm -f /tmp/{name}.*")
    client = f"drover --addr {ADDRESSES} {words} > /tmp/{name}.out 2> /tmp/{name}.said"
    command = f"{client} & echo $! > /tmp/{name}.pid; wait $!; echo $? > /tmp/{name}.code"
    here.succeed(f"setsid sh -c {shlex.quote(command)} < /dev/null > /dev/null 2>&1 &")


def file_of(name):
    return here.execute(f"cat /tmp/{name} 2> /dev/null")[1]


with subtest("apply waits until all instances are up, and prints each of them"):
    write_file(
        here,
        "/tmp/shop/web.toml",
        'id = "/shop/web"\ncmd = "while sleep 0.2; do echo tick; done"\ninstances = 3\ncpus = 0.01\nmem = 8\n',
    )
    write_file(
        here,
        "/tmp/shop/jobs.json",
        json.dumps([
            {"name": "report", "parents": ["etl"], "command": "true"},
            {
                "name": "etl",
                "schedule": "R/2040-01-01T00:00:00Z/P1D",
                "command": "for n in 1 2 3 4 5 6 7 8 9 10 11 12; do echo line $n; sleep 1; done; exit 3",
                "retries": 0,
            },
        ]),
    )
    out, said = drover("apply -f /tmp/shop -o json")
    done = json.loads(out)
    assert (done["outcome"], done["apps"]) == ("settled", [{"id": "/shop/web", "instances": 3}]), done
    assert "created /shop/web, 3 instances" in said and "[3/3] shop_web." in said and "created job report" in said, said
    assert len(running("/shop/web")) == 3
    assert "unchanged /shop/web" in drover("apply -f /tmp/shop")[1]

with subtest("commands that only read accept incomplete names, and others do not"):
    assert len(json.loads(drover("tasks list --app web -o json")[0])["tasks"]) == 3
    assert "web: app /shop/web" in drover("status web")[1]
    drover("apps show /shop/wbe", code=4)
    for words in ["tasks stop shop_web", "apps stop web", "jobs run et"]:
        assert "did you mean " in drover(words, code=4)[1], words
    assert len(running("/shop/web")) == 3

with subtest("if an app does not fit, the client prints the reason for each node after the timeout"):
    here.succeed("sed 's/mem = 8/mem = 99000/' /tmp/shop/web.toml > /tmp/big.toml")
    _, said = drover("apps deploy -f /tmp/big.toml --timeout 3s", code=5)
    assert all(agent.name in said for agent in agents) and "mem: 99000 MiB needed" in said, said
    assert "mem: 99000 MiB needed" in drover("why web", code=3)[0]
    _, said = drover("apps scale /shop/web=4 --timeout 3s", code=1)
    assert "--force" in said, said
    drover("apps rollback /shop/web --force")
    assert len(running("/shop/web")) == 3

with subtest("an app with more instances than fit can be scaled down without force"):
    deploy(sleeper("/shop/wide", 1, cpus=0.5))
    wait_running("/shop/wide", 1)
    drover("apps scale /shop/wide=90 --no-block")
    drover("apps scale /shop/wide=+5 --timeout 3s", code=1)
    drover("apps scale /shop/wide=2")
    assert len(running("/shop/wide")) == 2
    drover("apps delete /shop/wide --yes")
    drover("apps scale /shop/web=5")

with subtest("fields that are not in a file are unchanged, and one error rejects all files"):
    write_file(here, "/tmp/web.toml", 'id = "/shop/web"\ncmd = "while sleep 0.2; do echo tock; done"\ncpus = 0.01\nmem = 8\n')
    out, said = drover("apply -f /tmp/web.toml --dry-run")
    assert "update app /shop/web\n    cmd " in out and "    instances " not in out, (out, said)
    many = [{"name": f"j{n}", "command": "true", "schedule": "R/2040-01-01T00:00:00Z/P1D"} for n in range(10)]
    many[4]["retires"] = "3"
    write_file(here, "/tmp/many.json", json.dumps(many))
    _, said = drover("apply -f /tmp/web.toml -f /tmp/many.json", code=2)
    assert "/tmp/many.json: job j4: retires: is unknown; did you mean 'retries'?" in said, said
    assert ask("GET", "/v2/apps//shop/web")["app"]["cmd"].count("tick") == 1
    assert not any(job["name"].startswith("j") for job in ask("GET", "/drover/v1/jobs")["jobs"])
    drover("apply -f /tmp/web.toml")
    assert len(running("/shop/web")) == 5
    # A rollback ignores the scaling in between: it restores the previous command and keeps the number of instances.
    drover("apps scale /shop/web=3")
    drover("apps rollback /shop/web")
    assert ask("GET", "/v2/apps//shop/web")["app"]["cmd"].count("tick") == 1
    assert len(running("/shop/web")) == 3

with subtest("the client stops waiting for a program that keeps failing, and prints its last output"):
    here.succeed("sed 's/while.*done/echo no such cache; exit 7/' /tmp/shop/web.toml > /tmp/broken.toml")
    _, said = drover("apps deploy -f /tmp/broken.toml --timeout 60s", code=6)
    assert "no such cache" in said and "exited with status 7" in said, said
    drover("apps rollback /shop/web --force")
    assert len(running("/shop/web")) == 3

with subtest("failing and healthy apps are reported separately, and both can be stopped"):
    write_file(
        here,
        "/tmp/two.json",
        json.dumps([
            {"id": "/two/good", "cmd": "sleep 1000", "cpus": 0.01, "mem": 8},
            {"id": "/two/bad", "cmd": "exit 3", "cpus": 0.01, "mem": 8, "backoffSeconds": 0.1},
        ]),
    )
    _, said = drover("apply -f /tmp/two.json --timeout 60s", code=6)
    assert "error: /two/bad keeps failing" in said, said
    # The bad app may have failed three times before the settling time of the good one is over.
    is_up = f"drover --addr {ADDRESSES} status /two/good"
    eventually("the good one counts as up", lambda: here.execute(is_up)[0] == 0)
    drover("status /two/bad", code=3)
    drover("apps scale /two/bad=0")
    drover("apps stop /two/good")
    drover("status /two/good", code=3)
    drover("apps delete /two/good --yes")
    drover("apps delete /two/bad --yes")

with subtest("an event stream with an unknown Last-Event-ID starts with a resync"):
    said = here.succeed(f"curl -s -H 'Last-Event-ID: 999999999' 'http://{masters[1].name}:7070/drover/v1/events?follow=0'")
    assert "event: resync" in said and "event: app-changed" in said, said

with subtest("following a run and its log continues after the loss of the leader, until the run has finished"):
    run = drover("jobs run etl -o name")[0].strip()
    in_background(f"logs -f {run} --raw", "run")
    in_background("logs -f /shop/web -o jsonl", "app")
    eventually("its first lines are available", lambda: "line 2" in file_of("run.out") and "tick" in file_of("app.out"))
    old = kill_leader()
    wait_for_leader(other_than=old)
    eventually("the run has finished", lambda: file_of("run.code").strip())
    assert file_of("run.code").strip() == "3", file_of("run.said")
    assert file_of("run.out").splitlines() == [f"line {n}" for n in range(1, 13)], file_of("run.out")
    assert "terminated: exit 3" in file_of("run.said"), file_of("run.said")
    seen = len(file_of("app.out").splitlines())
    eventually("the log of the app continues", lambda: len(file_of("app.out").splitlines()) > seen + 5)
    lines = file_of("app.out").splitlines()
    assert len(set(lines)) == len(lines), "no line is shown twice"
    here.succeed("kill -INT $(cat /tmp/app.pid)")
    eventually("Ctrl-C stops it", lambda: file_of("app.code").strip() == "130")

with subtest("a job can have a calendar schedule and arguments, and the client prints its next times"):
    job = {"name": "tick", "schedule": "OnCalendar=*:*:0/5", "command": 'test "$1" = "a;b c"', "arguments": ["a;b c"]}
    write_file(here, "/tmp/tick.json", json.dumps(job))
    drover("apply -f /tmp/tick.json")
    ended = lambda: [run for run in json.loads(drover("jobs history tick -o json")[0])["runs"] if run["state"] == "done"]
    eventually("it has run twice", lambda: len(ended()) >= 2)
    assert all(run["result"] == "finished" and int(run["slot"][17:19]) % 5 == 0 for run in ended()), ended()
    assert "every 5 seconds every day" in drover("jobs explain tick")[0]
    out, _ = drover("jobs next '0 3 * * mon-fri' --zone Europe/Berlin -n 3")
    assert out.count(" 03:00:00 CE") == 3, out
    drover("jobs delete tick --yes")

with subtest("the client waits for a run, and prints its exit code"):
    out, said = drover("jobs run etl --wait -o json", code=3)
    assert json.loads(out)["run"]["exitCode"] == 3, out
    assert "running on" in said, said

with subtest("with one of three masters there is no leader, and the client reports that"):
    other = kill_leader()
    _, said = drover("nodes list", code=69)
    assert said.startswith("error: ") and "\ntry: " in said, said
    drover("masters list --stale")
    power_on(old)
    power_on(other)
    wait_whole()

with subtest("deleting needs a confirmation"):
    drover("apps delete /shop/web", code=2)
    drover("apps delete /shop/web --yes")
    assert not tasks_of("/shop/web")
    drover("jobs delete etl --yes", code=2)
    drover("jobs delete report --yes")
    drover("jobs delete etl --yes")
    assert drover("jobs list -o name")[0] == ""
