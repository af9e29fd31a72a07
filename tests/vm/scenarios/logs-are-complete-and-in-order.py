# nodes: masters=3 agents=3 vm=false
"""`drover logs` prints each line of a program exactly once and in order, also if agents and nodes fail. It reports missing lines."""

bring_up_cluster()

here = masters[0]


def drover(words, code=0):
    return drover_on(here, words, code)


def follow(words, name):
    """Follows logs in the background, and writes them to /tmp/NAME."""
    client = f"drover --addr {ADDRESSES} logs --follow --raw {words} > /tmp/{name} 2> /tmp/{name}.said"
    here.succeed(f"setsid sh -c {shlex.quote(f'echo $$ > /tmp/{name}.pid; exec {client}')} < /dev/null > /dev/null 2>&1 &")


def lines_of(name):
    return here.execute(f"cat /tmp/{name}")[1].splitlines()


def unfollow(name):
    here.succeed(f"kill -INT $(cat /tmp/{name}.pid)")


def run(name, command, **more):
    """Runs a job once, and waits until it has finished."""
    job = {"name": name, "command": command, "schedule": "R/2040-01-01T00:00:00Z/P1D", "retries": 0, **more}
    ask("POST", "/v1/scheduler/iso8601", job)
    drover(f"jobs run {name} --wait")


def lost_sessions():
    """How often each agent has lost its leader since the start of the scenario."""
    journal = "journalctl --quiet --output cat --unit droverd-agent --since @" + "{} --grep 'lost the leader' | wc -l"
    return {agent.name: int(agent.execute(journal.format(started_at[agent.name]))[1]) for agent in agents}


with subtest("thousands of short lines are complete through any master, and the node does not lose its leader"):
    before = lost_sessions()
    run("numbers", "seq 1 8000")
    for master in masters:
        out = here.succeed(f"drover --addr {master.name}:7070 logs numbers --raw --lines all")
        assert out.splitlines() == [str(n) for n in range(1, 8001)], f"through {master.name}: {len(out.splitlines())} lines"
    assert lost_sessions() == before

with subtest("the last lines of a program are included even if journald is slow"):

    def asking():
        """The number of connections to journald's varlink socket on all nodes."""
        return sum(int(agent.execute("grep --count io.systemd.journal /proc/net/unix")[1]) for agent in agents)

    # journald identifies the sender when it receives the first line, so wait for that line.
    command = "echo 0; until test -e /run/go-on; do sleep 0.1; done; seq 1 3000"
    ask("POST", "/v1/scheduler/iso8601", {"name": "late", "command": command, "schedule": "R/2040-01-01T00:00:00Z/P1D"})
    drover("jobs run late")
    eventually("its first line is available", lambda: drover("logs late --raw")[0] == "0\n")
    for agent in agents:
        agent.succeed("systemctl kill --signal STOP systemd-journald; touch /run/go-on")
    before = asking()
    eventually("the run has finished", lambda: not ask("GET", "/drover/v1/tasks?job=late")["tasks"])
    here.succeed("setsid drover logs late --raw --lines all > /tmp/late 2> /tmp/late.said < /dev/null & echo $! > /tmp/late.pid")
    eventually("an agent sends a request to journald", lambda: asking() > before)
    for agent in agents:
        agent.succeed("systemctl kill --signal CONT systemd-journald")
    eventually("the client has exited", lambda: here.execute("kill -0 $(cat /tmp/late.pid)")[0] != 0)
    assert lines_of("late") == [str(n) for n in range(3001)], f"{len(lines_of('late'))} lines"

with subtest("equal lines are not merged, and a line that journald has split is complete"):
    run("rows", "printf 'row\\nrow\\nrow\\n'; head -c 120000 /dev/zero | tr '\\0' a; echo")
    assert drover("logs rows --raw")[0].splitlines() == ["row"] * 3 + ["a" * 120000]

with subtest("a line that journald stores twice, because its file has become full, is printed once"):
    small = agents[0]
    drop_in = "/run/systemd/journald.conf.d/small.conf"
    write_file(small, drop_in, "[Journal]\nSystemMaxFileSize=512K\nSystemMaxFiles=1000\n")
    small.succeed("systemctl restart systemd-journald")
    command = "seq 0 2999 | sed p"
    written = [str(n // 2) for n in range(6000)]
    for name in (f"full-{attempt}" for attempt in range(12)):
        run(name, command, constraints=[["hostname", "EQUALS", small.name]])
        assert drover(f"logs {name} --raw --lines all")[0].splitlines() == written
        stored = small.succeed(f"journalctl --output cat DROVER_JOB={name} _TRANSPORT=stdout").splitlines()
        if stored != written:
            break
    # That depends on where in an entry a file ends, so a few runs of this scenario meet no copy.
    log.log(f"journald has stored {len(stored) - len(written)} lines of {name} twice")
    assert drover(f"logs {name} --raw --lines 5999")[0].splitlines() == written[1:]
    small.succeed(f"rm {drop_in}", "systemctl restart systemd-journald")

with subtest("the newest lines are selected from all nodes together"):
    assert drover("logs numbers rows --raw --lines 3")[0].splitlines()[-1] == "a" * 120000, "its three pieces"
    assert drover("logs numbers --raw --lines 3")[0].splitlines()[-2:] == ["7999", "8000"]

with subtest("the raw output has the bytes, also of a character that journald has split"):
    run("bytes", "printf 'caf\\351\\n\\377\\376\\n'; head -c 49151 /dev/zero | tr '\\0' a; printf '\\342\\202\\254\\n'")
    written = b"caf\xe9\n\xff\xfe\n" + b"a" * 49151 + "\u20ac\n".encode()
    for master in masters:
        out = here.succeed(f"drover --addr {master.name}:7070 logs bytes --raw | od -An -v -tx1")
        assert bytes.fromhex(out) == written, out[:80] + out[-80:]
    assert "caf\ufffd" in [json.loads(line).get("message") for line in drover("logs bytes -o jsonl")[0].splitlines()]

with subtest("the output of a program with an account of the node is included"):
    for agent in agents:
        agent.succeed("id rower || useradd --uid 4711 rower")
    run("own", "id --user --name", runAsUser="rower")
    assert drover("logs own --raw")[0] == "rower\n"

with subtest("lines that journald has dropped are reported at their position"):
    limits = {"LogRateLimitIntervalSec": "1s", "LogRateLimitBurst": "10"}
    run("chatty", "seq 1 2000; sleep 3; echo end", unit=limits)
    out, _ = drover("logs chatty --lines all -o jsonl")
    items = [json.loads(line) for line in out.splitlines()]
    items = [item["missing"]["because"] if "missing" in item else item["message"] for item in items if item.get("pid") != 1]
    assert items[0] == "1" and items[-1] == "end" and "Suppressed" in items[-2], items[-5:]

with subtest("a journal that an agent cannot read is an error, a warning of the agent and a finding of the doctor"):
    blind = agents[0]
    drop_in = "/run/systemd/system/droverd-agent.service.d/blind.conf"
    # libsystemd then finds no file and reports no error, as it does if it cannot decompress the files.
    write_file(blind, drop_in, "[Service]\nInaccessiblePaths=-/var/log/journal -/run/log/journal\n")
    blind.succeed("systemctl daemon-reload", "systemctl restart droverd-agent")
    eventually("the agent warns", lambda: "cannot read the journal" in daemon_journal(blind, "agent"))
    assert "Storage=" in blind.execute("drover doctor")[1]
    wait_node(blind, "up")
    _, said = drover("logs numbers", code=1)
    assert f"{blind.name}: its journal cannot be read" in said and "Storage=" in said, said
    blind.succeed(f"rm {drop_in}", "systemctl daemon-reload", "systemctl restart droverd-agent")
    eventually("the finding is gone", lambda: "Storage=" not in blind.execute("drover doctor")[1])

with subtest("following continues after restarts of agents and nodes, and includes nodes that join later"):
    late = agents[2]
    cut_power(late)
    wait_node(late, "unreachable")
    _, said = drover("logs numbers --raw --lines all", code=1)
    assert f"{late.name}: the node is not connected" in said, said
    count = "n=0; while sleep 0.05; do n=$((n+1)); echo $MESOS_TASK_ID $n; done"
    deploy({**sleeper("/count", 2), "cmd": count, "constraints": [["hostname", "UNIQUE"]]})
    wait_running("/count", 2)
    follow("/count --lines all", "count")
    eventually("its lines arrive", lambda: len(lines_of("count")) > 20)
    first, second = agents[:2]
    first.succeed("systemctl restart droverd-agent")
    second.succeed("systemctl kill --signal KILL droverd-agent")
    power_on(late)
    wait_whole()
    change("/count", {"instances": 3})
    wait_running("/count", 3)

    def newest():
        counts = {}
        for line in lines_of("count"):
            task, number = line.rsplit(" ", 1)
            assert int(number) == counts.get(task, 0) + 1, f"{line} after {counts}"
            counts[task] = int(number)
        return counts

    seen = newest()

    def continues():
        # An agent that restarts slowly becomes unreachable, and its instance is replaced.
        current, counts = ids(running("/count")), newest()
        return len(current) == 3 and all(counts.get(task, 0) > seen.get(task, 0) + 20 for task in current)

    eventually("all three continue", continues)
    unfollow("count")

with subtest("deleted lines at the beginning are reported"):
    for agent in agents:
        agent.succeed("journalctl --rotate && journalctl --vacuum-time=1s")
    _, said = drover("logs /count --lines all")
    assert "what was written before is deleted" in said, said
    drover("apps delete /count --yes")

with subtest("an idle journal that stores only warnings is no error"):
    quiet = agents[0]
    drop_in = "/run/systemd/journald.conf.d/quiet.conf"
    write_file(quiet, drop_in, "[Journal]\nMaxLevelStore=warning\n")
    quiet.succeed("systemctl restart systemd-journald")
    since = quiet.succeed("date +%s").strip()

    def is_tested():
        drover(f"logs node:{quiet.name}")
        return "testing whether" in quiet.execute(f"journalctl --quiet --priority=err --since=@{since}")[1]

    eventually("the agent has read back an entry of its own", is_tested)
    assert "Storage=" not in quiet.execute("drover doctor")[1]
    quiet.succeed(f"rm {drop_in}", "systemctl restart systemd-journald")
