# nodes: masters=1 agents=2 vm=false
"""A canary that crashes is rolled back, and no old instance stops. One that works waits for `drover apps promote`. A version that fits on
no node fails at its deadline. `drover apply` reports each outcome with its exit code."""

bring_up_cluster()


def drover(arguments, code=0):
    return "".join(drover_on(masters[0], arguments, code))


def apply_web(code, rollback=True, **members):
    rollout = {"deadline": "8s", "canary": 1, "rollback": rollback}
    app = sleeper("/web", 2, rollout=rollout, settlingSeconds=1, backoffSeconds=0.2, **members)
    masters[0].succeed(f"echo '{json.dumps({'apps': [app]})}' > /tmp/web.json")
    return drover("apply -f /tmp/web.json", code)


def task_ids():
    return {task["id"] for task in ask("GET", "/v2/apps/web")["app"]["tasks"]}


def wait_until_only(ids):
    eventually("only these tasks are left, and no deployment", lambda: task_ids() == ids and not ask("GET", "/v2/deployments"))


apply_web(0)
first = task_ids()

with subtest("a canary that crashes is rolled back"):
    output = apply_web(6, cmd="echo no such table; exit 3")
    assert "rolled back" in output and "no such table" in output, output
    wait_until_only(first)
    assert "exit 3" not in ask("GET", "/v2/apps/web")["app"]["cmd"]
    apply_web(0)

with subtest("a good canary waits for its promotion"):
    assert "drover apps promote /web" in apply_web(124, env={"VERSION": "2"})
    assert len(task_ids() - first) == 1 and first <= task_ids(), task_ids()
    drover("apps pause /web")
    assert "paused" in drover("why /web", code=3)
    drover("apps resume /web", code=124)
    drover("apps promote /web")
    second = task_ids()
    assert len(second) == 2 and not second & first, second

with subtest("a rollback passes over a canary that was never promoted"):
    apply_web(124, env={"VERSION": "rejected"})
    ask("PATCH", "/v2/apps/web?force=true", {"env": {"VERSION": "no better"}})
    drover("apps rollback /web")
    assert ask("GET", "/v2/apps/web")["app"]["env"] == {"VERSION": "2"}
    wait_until_only(second)

with subtest("a version that fits nowhere fails at its deadline"):
    output = apply_web(6, rollback=False, env={"VERSION": "3"}, constraints=[["hostname", "IS", "nowhere"]])
    assert "no progress for 8 s" in output, output
    wait_until_only(second)
    assert ask("GET", "/drover/v1/apps/web")["rolloutStatus"]["state"] == "failed"
