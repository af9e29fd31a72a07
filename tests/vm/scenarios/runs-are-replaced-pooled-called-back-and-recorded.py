# nodes: masters=3 agents=3 vm=false
"""The policies of jobs hold for real units: a replaced run has exited before the next starts, a job runs on every node, a pool of one lets
no two programs run together, and an attempt waits for its callback. The history has what a run has used."""

# Prints the times of its start and its exit. All machines have one clock.
TIMED = """start=$(date +%s.%N); trap 'echo ran $start $(date +%s.%N)' EXIT; trap 'sleep 0.3; exit 1' TERM; """


def finished(job, count):
    def enough():
        runs = [run for run in ask("GET", f"/drover/v1/jobs/{job}/history")["runs"] if run["state"] == "done"]
        return len(runs) >= count and runs

    return eventually(f"{count} runs of {job} have finished", enough)


def assert_one_at_a_time(jobs, count):
    def spans():
        lines = [line.split() for job in jobs for line in job_journal(job) if line.startswith("ran ")]
        return len(lines) >= count and sorted((float(start), float(end)) for _, start, end in lines)

    times = [at for span in eventually(f"{count} programs have exited", spans) for at in span]
    assert times == sorted(times), times


bring_up_cluster()
pool = {"cmd": TIMED + "sleep 0.5", "parents": [], "pools": {"db": 1}}
jobs = [
    {"name": "replaced", "cmd": TIMED + "sleep infinity & wait", "schedule": "R//PT3S", "overlap": "replace"},
    {"name": "everywhere", "everyNode": True, **pool},
    {"name": "beside", **pool},
    {"name": "afterwards", "cmd": "head -c 50M /dev/urandom | sha256sum", "parents": ["everywhere"]},
    {"name": "elsewhere", "cmd": "true", "parents": [], "async": True, "retries": 1, "retryDelay": "1s"},
]
ask("POST", "/drover/v1/apply", {"jobs": [{"mem": 32, **job} for job in jobs]})
for name in ("everywhere", "beside", "elsewhere"):
    ask("POST", f"/drover/v1/jobs/{name}/run")

with subtest("an attempt whose process has succeeded waits for its callback, which decides its result"):

    def waiting(attempts):
        [run] = ask("GET", "/drover/v1/jobs/elsewhere/history")["runs"]
        assert run["state"] == "active" and len(run["attempts"]) == attempts, run
        return run["attempts"][-1]["task"]

    for attempts, code in [(1, 7), (2, 0)]:
        task = eventually(f"attempt {attempts} waits", lambda: waiting(attempts))
        ask("PUT", f"/v1/scheduler/task/{task}", {"statusCode": code})
    [run] = finished("elsewhere", 1)
    assert run["result"] == "finished" and [attempt["exitCode"] for attempt in run["attempts"]] == [7, 0], run

with subtest("a job runs on every node, one program at a time in its pool, and its child follows"):
    [child] = finished("afterwards", 1)
    runs = finished("everywhere", len(agents))
    assert sorted((run["node"], run["result"]) for run in runs) == [(agent.name, "finished") for agent in agents], runs
    assert all(run["slot"] == child["slot"] and run["endedAt"] <= child["startedAt"] for run in runs), (runs, child)
    assert_one_at_a_time(["everywhere", "beside"], len(agents) + 1)

with subtest("the history has the CPU time of a run"):
    assert 20 < child["usage"]["cpuMs"] < 20_000, child
    assert ask("GET", "/drover/v1/jobs/afterwards/history")["statistics"]["cpuMs"]["max"] == child["usage"]["cpuMs"]

with subtest("a run that is replaced has exited before the next one starts, and is not retried"):
    runs = finished("replaced", 2)
    assert all(run["attempt"] == 0 and run["result"] in ("killed", "dropped") for run in runs), runs
    assert_one_at_a_time(["replaced"], 2)
    ask("DELETE", "/v1/scheduler/job/replaced")
