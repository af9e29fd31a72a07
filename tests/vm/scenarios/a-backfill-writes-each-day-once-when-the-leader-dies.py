# nodes: masters=3 agents=3 vm=false alone=true long=true
"""A chain of three jobs writes a file for each day. Its backfill stops at a day that fails, a rerun completes that day, and the backfill
continues although the leader loses its power. Each job has processed each day once, in order, with the data of its parent."""

allow_mapped_volumes(megabytes=16)
bring_up_cluster()

# Five slots have passed, and the next is half a day away.
start = int(masters[0].succeed("date +%s")) - 4 * 86400 - 43200
slots = [time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(start + day * 86400)) for day in range(5)]
days = [slot[:10] for slot in slots]
backfill = f"jobs backfill extract --from {days[0]} --to today"


def job(name, script, **more):
    """A job in the volume of `extract`. A file `NAME.DAY.broken` makes it fail, and it waits while `NAME.DAY.held` exists."""
    prepare = f'cd data; day=$(echo "$DROVER_JOB_SLOT" | cut -c1-10); me={name}.$day'
    obey = "if [ -e $me.broken ]; then echo no rows for $day; exit 3; fi; while [ -e $me.held ]; do sleep 0.1; done"
    volume = {"name": "days", "path": "data", **({} if name == "extract" else {"of": "extract"})}
    command = f"set -e; {prepare}; {obey}; {script} > $me; echo $me >> order"
    return {"name": name, "cmd": command, "cpus": 0.05, "mem": 32, "retries": 0, "volumes": [volume], **more}


def progress():
    return ask("GET", "/drover/v1/jobs/extract")["job"]["repair"]


jobs = [
    job("extract", "echo rows of $day", schedule=f"R/{slots[0]}/P1D"),
    job("load", "sed 's/^/loaded /' extract.$day", parents=["extract"]),
    job("report", "sed 's/^/report on /' load.$day", parents=["load"]),
]
client = agents[0]
write_file(client, "/root/chain.json", json.dumps({"jobs": jobs}))
drover_on(client, "apply -f /root/chain.json")

with subtest("a backfill needs a confirmation, and its preview starts nothing"):
    assert "15 runs for 5 slots" in drover_on(client, backfill, code=2)[1]
    assert "would start 15 runs" in drover_on(client, f"{backfill} --dry-run")[0]
    assert ask("GET", "/drover/v1/jobs/extract")["runs"] == []

with subtest("a slot that was missed is run"):
    drover_on(client, f"jobs rerun report --slot {days[0]} --wait")
    (volume,) = ask("GET", "/drover/v1/volumes?job=extract")["volumes"]
    node, data = machine_of(volume), f"{STATE}/volumes/{volume['directory']}"

with subtest("the backfill stops at a failure, and a rerun completes that day"):
    node.succeed(f"touch {data}/load.{days[1]}.broken")
    out, errors = drover_on(client, f"{backfill} --yes --wait", code=1)
    assert "12 runs for 4 of 5 slots" in out and "load has not succeeded" in out, out
    assert f"no rows for {days[1]}" in errors, errors
    node.succeed(f"rm {data}/load.{days[1]}.broken")
    assert "2 runs for 1 slot" in drover_on(client, "jobs rerun extract --wait")[0]

with subtest("the backfill continues, and the leader loses its power while a run is active"):
    node.succeed(f"touch {data}/load.{days[2]}.held")
    drover_on(client, f"{backfill} --yes")
    eventually("load is active", lambda: progress()["active"] == ["load"])
    assert "cancel-repair extract" in drover_on(client, "jobs rerun report", code=1)[1]
    old = kill_leader()
    node.succeed(f"rm {data}/load.{days[2]}.held")
    wait_for_leader(other_than=old)
    eventually("the backfill is complete", lambda: progress()["state"] == "succeeded")

with subtest("each job has processed each day once"):
    assert node.succeed(f"cat {data}/order").split() == [f"{job['name']}.{day}" for day in days for job in jobs]
    assert node.succeed(f"cat {data}/report.*").splitlines() == [f"report on loaded rows of {day}" for day in days]
    assert "nothing to run" in drover_on(client, backfill)[0]

with subtest("the next slot is skipped, and a million slots are refused"):
    before = ask("GET", "/drover/v1/jobs/extract")["job"]["next"]
    skipped = json.loads(drover_on(client, "jobs skip extract -o json")[0])
    assert skipped["first"] == before < skipped["next"] == ask("GET", "/drover/v1/jobs/extract")["job"]["next"], skipped
    often = {"name": "often", "command": "true", "schedule": "* * * * *", "disabled": True}
    ask("POST", "/v1/scheduler/iso8601", often)
    errors = drover_on(client, "jobs backfill often --from 2020-01-01 --to 2021-12-31 --yes", code=2)[1]
    assert "more than 1000 slots" in errors and "--to 2020-01-01T16:39:00" in errors, errors

for name in ("report", "load", "extract"):
    drover_on(client, f"jobs delete {name} --yes")
ask("DELETE", f"/drover/v1/volumes/{volume['id']}")
power_on(old)
wait_whole()
