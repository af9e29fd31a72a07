# nodes: masters=1 agents=1 vm=false alone=true long=true timeout=900
"""The client of 0.2.0 and the current one have the same exit codes and the same JSON, with masters of 0.2.0 and with the current ones."""

FAILS = "echo no such table; exit 3"
CANARY = {"canary": 1}
ROLLBACK = {"deadline": "2min", "rollback": True, "canary": 1}


def apply_of(*apps):
    write_file(n1, "/root/apps.json", json.dumps(apps))
    return "apply -f /root/apps.json"


def play(client):
    """Creates, changes and deletes apps. Returns what the commands that change them have printed."""
    printed = []

    def run(words, code):
        status, output = n1.execute(f"{client} -o json {words} 2> /root/errors")
        errors = n1.succeed("cat /root/errors")
        assert status == code, f"{client} {words}: exit {status}, not {code}\n{output}\n{errors}"
        found = json.loads(output or "{}")
        printed.append((words, {key: key in ("deployment", "elapsedMs") or value for key, value in found.items()}))
        return errors

    def read(words, code):
        """Both clients read the same state."""

        def agree():
            old, current = (n1.execute(f"{each} -o json {words}") for each in (OLD_CLIENT, CURRENT_CLIENT))
            t.assertEqual((current[0], json.loads(current[1])), (old[0], json.loads(old[1])))
            return old[0] == code

        eventually(f"both clients print the same for {words}", agree)

    run(apply_of(sleeper("/web", 2, rollout=CANARY)), 0)
    read("status /web", 0)

    # A canary waits for its promotion. Meanwhile a scaling changes the number of old instances.
    assert "drover apps promote /web" in run(apply_of(sleeper("/web", 2, rollout=CANARY, env={"V": "2"})), 124)
    read("status /web", 0)
    run("apps scale /web=3", 0)
    run("apps promote /web", 0)
    read("apps history /web", 0)

    # A rollout fails, and stops that of an app that depends on it.
    first = sleeper("/api", 1, dependencies=["/web"])
    run(apply_of(first), 0)
    errors = run(apply_of(sleeper("/web", 3, rollout=ROLLBACK, cmd=FAILS, settlingSeconds=5), {**first, "env": {"V": "2"}}), 6)
    assert errors.index("because: /web: ") < errors.index("because: /api: ") and "try: drover why /web" in errors, errors
    run("apps rollback /web", 0)

    # Without a policy the client gives up by itself.
    assert "/sick keeps failing" in run(apply_of(sleeper("/sick", 1, cmd=FAILS, settlingSeconds=5)), 6)
    run(apply_of(sleeper("/once", 1, cmd="true", restart="on-failure", settlingSeconds=5)), 0)
    read("status /once", 0)

    run("apps stop /web", 0)
    read("status /web", 3)
    read("apps show /web", 0)
    if client == CURRENT_CLIENT:
        for words in ("apps list", "apps show /web", "status"):
            assert "suspended" in n1.succeed(f"{client} {words}"), words

    run(apply_of(sleeper("/slow", 1, settlingSeconds=600)) + " --timeout 2s", 124)
    read("status /slow", 3)
    run(apply_of(sleeper("/large", 1, cpus=500)) + " --timeout 2s", 5)

    # So many apps are read together.
    run(apply_of(*(sleeper(f"/many/a{number}", 1) for number in range(9))), 0)
    run("apps delete /many/ --yes", 0)
    run("apps delete /web --yes", 0)
    run("apps show /web", 4)
    empty_cluster()
    return printed


start_all()
n1.succeed(f"cp /usr/bin/drover {CURRENT_CLIENT}")
for machine in machines:
    machine.install_release("27dba061")
n1.succeed(f"cp /usr/bin/drover {OLD_CLIENT}")
bring_up_cluster()

with subtest("with masters of 0.2.0"):
    expected = play(OLD_CLIENT)
    t.assertEqual(play(CURRENT_CLIENT), expected)

with subtest("with the current masters"):
    for machine in machines:
        machine.install_release(None)
    wait_whole()
    n1.wait_until_succeeds("drover cluster raise-version --yes", timeout=SOON)
    t.assertEqual(play(OLD_CLIENT), expected)
    t.assertEqual(play(CURRENT_CLIENT), expected)
