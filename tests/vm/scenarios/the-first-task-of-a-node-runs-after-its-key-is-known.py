# nodes: masters=1 agents=3 vm=false alone=true long=true
"""The first app on the cluster network makes each node create its key of WireGuard. The leader has that key when the node's task runs,
because edges and other tasks cannot reach it before."""

bring_up_cluster()
ask("POST", "/drover/v1/apply", {"apps": [sleeper("/first", 3, network="cluster", constraints=[["hostname", "UNIQUE"]])]})
used = {task["node"] for task in eventually("an instance runs", lambda: running("/first"))}
nodes = ask("GET", "/drover/v1/network")["nodes"]
assert used <= {node["name"] for node in nodes if "publicKey" in node}, (used, nodes)
