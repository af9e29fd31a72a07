"""Tests that Debian's Prometheus, with the configuration in docs/reference/api.md, finds the instances of an app, also after it was scaled and after a
node was lost.

    ./try up --masters 1 --agents 2
    python tests/clients/prometheus_server.py http://127.0.0.1:7070 TOKEN_FILE

Prometheus runs on the first node of the cluster, because the machine itself cannot reach the instances. The token needs the role `viewer`."""

import json
import pathlib
import re
import subprocess
import sys
import time

TOKEN = pathlib.Path(sys.argv[2])
TREE = pathlib.Path(__file__).parents[2]
# tests/clients/run unpacks it there.
PROGRAM = TREE / "target/prometheus/usr/bin/prometheus"
TIMEOUT = 60
HOME = "/etc/prometheus"
NODES = {"n2": "10.77.0.2", "n3": "10.77.0.3"}
APP = {
    "id": "/watched",
    "cmd": "cd $(mktemp -d) && echo answers 1 > metrics && exec python3 -m http.server $PORT0",
    "instances": 2,
    "cpus": 0.1,
    "mem": 32,
    "settlingSeconds": 0,
    "portDefinitions": [{"port": 0, "name": "metrics"}],
    "constraints": [["hostname", "GROUP_BY"]],
    "unreachableStrategy": {"inactiveAfterSeconds": 1, "expungeAfterSeconds": 2},
}


def on_node(command, data=b""):
    done = subprocess.run([TREE / "try", "shell", "n1", "sh", "-ec", command], input=data, stdout=subprocess.PIPE, check=True)
    return done.stdout


def configuration():
    """The configuration in the document, changed for this cluster and with shorter intervals."""
    shown = re.search(r"```yaml\n(scrape_configs:\n.*?)```", (TREE / "docs/reference/api.md").read_text(), re.S)[1]
    shown = shown.replace("https://m1:", "http://n1:")
    shown = re.sub(r"^ +tls_config: .*\n", "", shown, flags=re.M)
    shown, services = re.subn(r"^( +)- (url|servers): .*$", r"\g<0>\n\1  refresh_interval: 1s", shown, flags=re.M)
    assert services == 2, shown
    return f"global: {{ scrape_interval: 1s }}\n{shown}"


def targets():
    """For each kind of service discovery: task -> its address and health."""
    active = json.loads(on_node("curl --silent --fail 'http://127.0.0.1:9090/api/v1/targets?state=active'"))["data"]["activeTargets"]
    found = {"apps": {}, "marathon": {}}
    for target in active:
        labels = target["discoveredLabels"]
        kind = {"apps": "drover", "marathon": "marathon"}[target["scrapePool"]]
        assert labels[f"__meta_{kind}_app"] == APP["id"], labels
        place = target["labels"]["instance"].split(":")[0]
        found[target["scrapePool"]][labels[f"__meta_{kind}_task"]] = (place, target["health"])
    return found


def wait_for(what, count, nodes):
    """Waits until both kinds find the same `count` instances on exactly these nodes, and all of them respond."""
    started_at = time.monotonic()
    while True:
        try:
            found = targets()
        except subprocess.CalledProcessError as error:
            found = {"": error}
        else:
            apps, marathon = found["apps"], found["marathon"]
            places = [{place for place, _ in each.values()} for each in (apps, marathon)]
            are_up = all(health == "up" for each in (apps, marathon) for _, health in each.values())
            if len(apps) == count and apps.keys() == marathon.keys() and are_up and places == [nodes, nodes]:
                break
        assert time.monotonic() < started_at + TIMEOUT, f"{what}: not within {TIMEOUT} s: {found}"
        time.sleep(0.25)
    print(f"ok: {what}: {count} targets, {time.monotonic() - started_at:.1f} s", flush=True)


on_node(f"mkdir -p {HOME} && cat > {HOME}/prometheus && chmod +x {HOME}/prometheus", PROGRAM.read_bytes())
on_node(f"cat > {HOME}/drover.token", TOKEN.read_bytes())
on_node(f"cat > {HOME}/prometheus.yml", configuration().encode())
start = f"{HOME}/prometheus --config.file={HOME}/prometheus.yml --storage.tsdb.path=/var/lib/prometheus"
on_node(f"systemd-run --quiet --unit=prometheus {start}")
on_node("cat > /root/watched.json && drover apply -f /root/watched.json", json.dumps({"apps": [APP]}).encode())
wait_for("a new app", 2, set(NODES.values()))
on_node("drover apps scale /watched=4")
wait_for("a scaled app", 4, set(NODES.values()))
subprocess.run([TREE / "try", "crash", "n3"], check=True)
wait_for("a lost node", 4, {NODES["n2"]})
