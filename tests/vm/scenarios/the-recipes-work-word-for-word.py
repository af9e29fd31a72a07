# nodes: masters=3 agents=1 vm=false images=true postgres=true alone=true long=true timeout=1800
"""The files of examples/recipes run with the commands of docs/guide/recipes.md and Debian's programs. Apps start from an image that was
pushed to a registry in the cluster. A job scales an app up and down, with a token that changes nothing else. After a node is destroyed,
its last lines can be read, and Prometheus fires an alert."""

from lab.roots import LAYERS
from tutorial.reader import blocks

deploy_registry, push_tools = blocks("recipes.md", "A registry")
grants, deploy_logs, read_logs = blocks("recipes.md", "Logs that outlive a node")
ports, deploy_prometheus, read_alerts = blocks("recipes.md", "Prometheus")
[deploy_autoscale] = blocks("recipes.md", "Scaling by load")

# It counts in its log, and is busy while its node has /etc/load.
LOADED = """
import itertools, os, time
for number in itertools.count():
    print(os.environ["MESOS_TASK_ID"], number, flush=True)
    until = time.process_time() + 0.1 * os.path.exists("/etc/load")
    while time.process_time() < until:
        pass
    time.sleep(0.5)
"""


def run(script):
    master = [master for master in masters if master.name not in powered_off][0]
    return master.succeed(f"cd /root/examples/recipes && bash -eo pipefail -c {shlex.quote(script)}")


def instances():
    return ask("GET", "/v2/apps/shop/web")["app"]["instances"]


def wait_stored(task, lines):
    """Waits until each store that runs has these lines of an instance."""
    stores = [store for store in running("/ops/logs") if store["node"] not in powered_off]
    assert lines and stores

    def has_all(store):
        stored = run(f"drover exec {store['id']} -- sh -c 'grep -h /shop/web: /logs/{task['node']}/*.log'")
        missing = set(lines) - {line.partition(" /shop/web: ")[2] for line in stored.splitlines()}
        assert not missing, sorted(missing)[:5]
        return True

    eventually("the stores have the lines", lambda: all(map(has_all, stores)))


def lines_of(task):
    return journal(machine_of(task), f"DROVER_TASK={task['id']}")


for node in masters:
    # The root of a node is an overlay, on which a container does not see the owners of files.
    node.give_disk("/var/log/journal", 256)
    node.give_disk("/var/lib/log-shipper", 64)
    node.copy_from_host(str(REPO / "examples/recipes"), "/root/examples/recipes")
    node.copy_from_host(str(REPO / "docs/alerts.yml"), "/root/docs/alerts.yml")
n1.install_program("mkpasswd")
internet = bring_up_company(ports + grants, has_hub=False)
internet.point("registry.example.org", n1)

with subtest("the registry takes an image, but only with the password"):
    for node in masters:
        node.succeed("systemctl disable --now docker-registry")
    run(deploy_registry)
    run(f"grep 'recommends {' '.join(LAYERS['tools'])}$' Containerfile")
    n1.copy_layer("tools", "/root/layer.tar")
    run("umoci init --layout oci; umoci new --image oci:1; umoci raw add-layer --image oci:1 /root/layer.tar; tar -C oci -cf tools.tar .")
    n4.wait_until_succeeds("curl --silent https://registry.example.org/v2/ | grep UNAUTHORIZED", timeout=SOON)
    run(push_tools)

with subtest("rsyslog and Prometheus run from that image"):
    run(deploy_logs)
    run(deploy_prometheus)
    targets = read_alerts.replace('ALERTS{alertstate="firing"}', "sum(up)")
    eventually("it scrapes three masters and three agents", lambda: "=> 6 @" in run(targets))
    assert "DroverNodesAreUnreachable" not in run(read_alerts)

with subtest("the job scales an app up to its maximum, and down to its minimum"):
    deploy(sleeper("/shop/web", 2, cmd=f"exec python3 -c {shlex.quote(LOADED)}", mem=32))
    deploy(sleeper("/shop/db", 1))
    for node in masters:
        node.succeed("touch /etc/load")
    # The machines of a test have few CPUs to spare.
    run(f"{deploy_autoscale.strip()} --var cpus=0.02 --var max=3")
    eventually("it is scaled up", lambda: instances() == 3, timeout=300)
    wait_running("/shop/web", 3)
    for node in masters:
        node.succeed("rm /etc/load")
    eventually("it is scaled down", lambda: instances() == 2, timeout=300)
    wait_running("/shop/web", 2)
    run("drover jobs run shop-web-autoscale --wait")
    assert instances() == 2

with subtest("it starts no stopped app, and its token scales no other"):
    run("drover apps stop /shop/web; drover jobs run shop-web-autoscale --wait")
    assert instances() == 0
    run("sed 's/${var.app}-autoscale-token/web-autoscale-token/' autoscale.toml > other.toml; drover apply -f other.toml --var app=db")
    run("drover jobs run shop-db-autoscale")
    eventually("the masters reject it", lambda: any("PATCH /v2/apps/shop/db: 403" in line for line in job_journal("shop-db-autoscale")))
    wait_running("/shop/db", 1)
    run("drover jobs delete shop-db-autoscale --yes; drover jobs delete shop-web-autoscale --yes")

with subtest("no line is lost while the stores are stopped, or when the shippers restart"):
    change("/shop/web", {"instances": 3, "constraints": [["hostname", "UNIQUE"]]})
    web = wait_running("/shop/web", 3)
    run("drover apps stop /ops/logs")
    for command in ("scale /ops/logs=2", "restart /ops/log-shipper"):
        count = len(lines_of(web[0]))
        eventually("it logs on", lambda: len(lines_of(web[0])) > count + 5)
        run(f"drover apps {command}")
        for task in web:
            wait_stored(task, lines_of(task))

with subtest("the last lines of a destroyed node can be read, although it had a store"):
    name = min({task["node"] for task in running("/ops/logs")} - {running("/ops/prometheus")[0]["node"]})
    [task] = [task for task in web if task["node"] == name]
    lines = lines_of(task)
    # The lines of the last second may be on their way.
    eventually("it logs on", lambda: len(lines_of(task)) > len(lines) + 2)
    machine_of(task).replace()
    powered_off.add(name)
    wait_node(machine_of(task), "unreachable")
    wait_stored(task, lines)
    assert int(run(read_logs.replace("n3", name)).split()[-1]) >= int(lines[-1].split()[-1])
    for other in web:
        if other is not task:
            wait_stored(other, lines_of(other))

with subtest("Prometheus fires an alert"):
    eventually("it fires", lambda: "DroverNodesAreUnreachable" in run(read_alerts))
