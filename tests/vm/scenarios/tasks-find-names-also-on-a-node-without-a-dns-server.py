# nodes: masters=1 agents=2 vm=false alone=true long=true
"""A node without a DNS server gets no services until it is on the cluster network. Then its first tasks and the runs of jobs resolve apps
without ports and numbered instances. Its resolver responds to no other node."""

left, right = agents
SERVICES = "/var/lib/droverd/agent/services.json"


def placed(machine):
    return f'constraints = [["hostname", "IS", "{machine.name}"]]\ncpus = 0.1\nmem = 32\n'


def app(name, machine, lines=""):
    return f'[[apps]]\nid = "{name}"\ncmd = "exec sleep infinity"\nsettlingSeconds = 0\n{placed(machine)}{lines}\n'


def resolved(task, name):
    return inside(task, f"dig +short +search +tries=1 +time=2 {name}")[1]


start_all()
write_file(left, "/etc/drover/drover.toml", config_of(left) + '\n[dns]\nlisten = "off"\n')
bring_up_cluster()

with subtest("without the cluster network, the node gets no services"):
    apply_file(app("/before", left, "portDefinitions = [{ port = 0 }]"))
    eventually("the other node has them", lambda: "/before" in right.succeed(f"cat {SERVICES}"))
    left.fail(f"grep --quiet /before {SERVICES}")

with subtest("a task in its network that is launched with the network's start resolves an app without ports, and its instance"):
    apply_file(app("/shop/db", right, 'network = "cluster"\nvolumes = [{ name = "data", path = "/data" }]') + app("/shop/web", left))
    [db], [web] = (wait_running(name, 1) for name in ("/shop/db", "/shop/web"))
    address = eventually("db has an address", lambda: right.succeed("dig +short -p 8653 @127.0.0.1 db.shop.drover.internal").strip())
    assert address.startswith("10.223."), address
    eventually("db has a name", lambda: resolved(web, "db") == address)
    # An unknown short name would end at the node's resolver, which on NixOS waits for LLMNR.
    instance = resolved(web, "db-0")
    assert instance.startswith("10.208.") and resolved(web, "web-0.shop.drover.internal.") == "", instance
    eventually("its address has a name", lambda: resolved(web, f"-x {instance}").endswith(".db.shop.drover.internal."))

with subtest("a run searches from the group of its job, and its first attempt succeeds"):
    apply_file(f'[[jobs]]\nname = "ask"\ngroup = "/shop"\nnetwork = "cluster"\ncmd = "getent hosts db"\n{placed(left)}')
    drover_on(masters[0], "jobs run ask")
    eventually("it prints the address", lambda: any(address in line for line in job_journal("ask")))

with subtest("Prometheus gets the address of the instance"):
    targets = ask("GET", "/drover/v1/discovery/prometheus?port=9187")
    assert [group["targets"] for group in targets] == [[f"{instance}:9187"]], targets

with subtest("a resolver only responds to its own node"):
    router = inside(web, "head -1 /etc/resolv.conf")[1].split()[1]
    question = f"dig +short +tries=1 +time=1 @{router} db.shop.drover.internal"
    assert left.succeed(question).strip() == address
    right.fail(question)
