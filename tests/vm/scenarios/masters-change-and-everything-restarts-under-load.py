# nodes: masters=3 agents=3 vm=false timeout=420 long=true
"""Masters are removed and added, including the leader, and all daemons are restarted one after the other, while a client writes, a job runs
every second and an app runs. No acknowledged write is lost, each slot fires once, and no task is restarted.
Guarantees 1, 2, 4 and 5."""

bring_up_cluster()
deploy(web_app(instances=6))
tasks = invocations(wait_running("/web", 6))
clerk = Clerk(agents[0])
start = start_ticking()
wait_ticking()


def remove(machine):
    other = [master for master in masters if master is not machine][0]

    def is_removed():
        known = {master["name"]: master["role"] for master in api(other, "GET", "/drover/v1/masters")["masters"]}
        if machine.name in known:
            # It fails while there is no leader.
            other.execute(f"drover masters remove {machine.name} --yes")
        return machine.name not in known and "leader" in known.values()

    eventually(f"{machine.name} is removed, and another master is the leader", is_removed)


for who, choose in {"a follower": lambda: [each for each in masters if each is not leader()][0], "the leader": leader}.items():
    with subtest(f"{who} is removed, and the two others continue"):
        machine = choose()
        remove(machine)
        eventually("it logs its removal", lambda machine=machine: "not a member of its cluster any more" in daemon_journal(machine, "master"))
        code, said = machine.execute("drover cluster recover --yes 2>&1")
        assert code == 1 and "this master was removed" in said, said
        code, said = machine.execute("drover node join --token-file /root/deleted --master n1 --role master 2>&1")
        assert code == 1 and "this master was removed" in said and "is master of" not in said, said
        clerk.wait_for_writes()
        wait_ticking()

    with subtest("it joins again, and has the current state"):
        machine.succeed("systemctl stop droverd-master", f"rm -r {STATE}/master")
        join(machine, "master")
        wait_whole()
        clerk.wait_for_writes()

with subtest("every master is restarted, one after the other"):
    for machine in masters:
        machine.succeed("systemctl restart droverd-master")
        wait_whole()
    clerk.wait_for_writes()

with subtest("every agent is restarted, one after the other"):
    for machine in agents:
        machine.succeed("systemctl restart droverd-agent")
        wait_whole()
    clerk.wait_for_writes()
    wait_ticking()

with subtest("each slot fired once, no write was lost, and no task was restarted"):
    unchanged(invocations(wait_running("/web", 6)), tasks)
    stop_ticking(start)
    clerk.stop()
