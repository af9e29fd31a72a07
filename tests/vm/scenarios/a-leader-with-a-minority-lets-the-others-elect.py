# nodes: masters=5 agents=0 vm=false long=true
"""One of five masters is down, and the leader reaches only one other. That one and the remaining two elect a leader, and accept writes."""

bring_up_cluster()
old = leader()
down, bridge, *far = [master for master in masters if master is not old]
down.succeed("systemctl stop droverd-master")
for master in far:
    cut(old, master)
    cut(master, old)
eventually("the majority has another leader", lambda: all(leader_by(master) not in (None, old.name) for master in [bridge, *far]))
api(bridge, "POST", "/v2/apps", sleeper("/written", 0))

heal()
down.succeed("systemctl start droverd-master")
wait_whole()
eventually("the former leader has the write", lambda: api(old, "GET", "/v2/apps/written"))
