# nodes: masters=1 agents=2 vm=false alone=true
"""`beforeDeploy` runs once for each new version, and one that fails replaces nothing. `drover apps run` prints the output of a command
with the app's definition, and repairs the volume of a stopped app."""

allow_mapped_volumes(megabytes=16)
bring_up_cluster()


def drover(arguments, code=0):
    return "".join(drover_on(masters[0], arguments, code))


def apply(app, code=0):
    masters[0].succeed(f"cat > /tmp/app.json <<'END'\n{json.dumps({'apps': [app]})}\nEND")
    return drover("apply -f /tmp/app.json", code)


def web(version):
    migrate = {"cmd": 'echo "migrating to $VERSION"; test "$VERSION" != 2'}
    return sleeper("/web", 2, settlingSeconds=0, env={"VERSION": version}, beforeDeploy=migrate)


def task_ids():
    return {task["id"] for task in ask("GET", "/v2/apps/web")["app"]["tasks"]}


with subtest("a migration that fails replaces nothing"):
    apply(web("1"))
    first = task_ids()
    output = apply(web("2"), 6)
    assert "migrating to 2" in output and "beforeDeploy has failed" in output, output
    drover("apps rollback /web")
    assert task_ids() == first and len(first) == 2, task_ids()
    drover("apps restart /web")
    assert "rolled back already" in drover("apps rollback /web")
    assert "failed: " in drover("apps history /web") and "/web was rolled back" in drover("status")
    assert ask("GET", "/v2/apps/web")["app"]["env"] == {"VERSION": "1"}
    first = task_ids()

with subtest("each new version has one, and a scaling or a rollback has none"):
    apply(web("3"))
    assert not task_ids() & first
    drover("apps scale /web=1")
    drover("apps rollback /web")
    lines = drover("logs /web --raw -n all").splitlines()
    assert [line for line in lines if line.startswith("migrating")] == [f"migrating to {n}" for n in "123"], lines

with subtest("a requested command is stopped on request, and at its timeout"):
    task = drover_on(masters[0], "apps run /web --no-block -- sleep 1000", 0)[0].strip()
    masters[0].wait_until_succeeds(f"drover --addr {ADDRESSES} exec {task} -- true")
    drover(f"tasks stop {task}")
    masters[0].wait_until_succeeds(f"drover --addr {ADDRESSES} apps show /web | grep -q killed")
    drover("apps run /web --timeout 1s -- sleep 1000", 143)

with subtest("a requested command only writes the volume of a stopped app"):
    volumes = [{"name": "data", "path": "data"}]
    apply(sleeper("/db", 1, settlingSeconds=1, cmd="echo started >> data/log; exec sleep 1000", volumes=volumes))
    output = drover("apps run /db -- sh -c 'cat data/log; echo early >> data/log || exit 7'", 7)
    assert "started" in output and "Read-only" in output, output
    drover("apps stop /db")
    drover("apps run /db -- sh -c 'echo repaired >> data/log'")
    drover("apps scale /db=1")
    assert drover("exec /db -- cat data/log").split() == ["started", "repaired", "started"]
