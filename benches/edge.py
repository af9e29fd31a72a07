"""Requests through an edge, compared with a manually configured HAProxy, and the cost of a change with 10,000 endpoints.

The manual configuration has the same features as an edge: it adds the X-Forwarded headers, and retries failed requests on another instance.
A second one has neither, which shows their cost. Another HAProxy simulates the instances. The health checks of the edge are part of the
result.
"""

import json
import re
import socket
import subprocess
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median

import machine
from lab import host
from report import Ratio, Report, Table, beside, spread

INSTANCES = [21000 + at for at in range(4)]
MANUAL, BARE = 20999, 20998
# Many short rounds, so that a disturbance affects only one of them, or both sides.
ROUNDS = 15
SECONDS = 1
CONNECTIONS = 64
APPS, INSTANCES_EACH, CHANGES = 2000, 5, 500

DEFAULTS = """
global
    log stdout format raw daemon notice
defaults
    mode http
    timeout connect 1s
    timeout client 30s
    timeout server 30s
    timeout http-request 15s
"""

# The same options as an edge has for every app.
SAME_FEATURES = """
    option forwardfor
    http-request set-header X-Forwarded-Port %[dst_port]
    http-request set-header X-Forwarded-Proto https if { ssl_fc }
    retry-on conn-failure empty-response
    http-request disable-l7-retry unless { method GET HEAD OPTIONS }
"""


def prepare() -> list:
    host.require_tools({"haproxy": "haproxy", "wrk": "wrk"})
    return []


def measure(_enclosure) -> Report:
    host.run("ip", "link", "set", "lo", "up")
    report = Report("edge")
    with ExitStack() as ends:
        answers = "".join(f"    bind 127.0.0.1:{port}\n" for port in INSTANCES)
        # Addresses in 127.1.0.0/16 simulate other nodes.
        answers += f"    bind 0.0.0.0:{INSTANCES[0] + 100}\n    http-request return status 200 content-type text/plain string hello\n"
        ends.enter_context(_haproxy("frontend instances\n" + answers, INSTANCES[0]))
        servers = "".join(f"    server s{port} 127.0.0.1:{port}\n" for port in INSTANCES)
        for port, more in [(MANUAL, SAME_FEATURES), (BARE, "")]:
            web = f"frontend web\n    bind 127.0.0.1:{port}\n    default_backend web\nbackend web\n    balance roundrobin\n{more}{servers}"
            ends.enter_context(_haproxy(web, port))
        with _edge(0, 0, 0, INSTANCES) as edge:
            ports = {"edge": edge["port"], "manual": MANUAL, "manual, without features": BARE}
            rounds = [{who: _load(port) for who, port in ports.items()} for _ in range(ROUNDS)]
        with _edge(APPS, INSTANCES_EACH, CHANGES, [INSTANCES[0] + 100]) as many:
            pass
    table = Table("Median of the rounds (minimum–maximum)", ["through", "requests/s", "p99 ms"])
    for who in ports:
        table.add(who, spread([each[who]["rate"] for each in rounds]), spread([each[who]["p99"] for each in rounds]))
    report.tables.append(table)
    rates = [each["edge"]["rate"] / each["manual"]["rate"] for each in rounds]
    meaning = "requests per second through an edge, divided by those through a manually configured HAProxy with the same features"
    ours, theirs = ([each[who]["rate"] for each in rounds] for who in ("edge", "manual"))
    report.ratios.append(Ratio("edge", median(rates), None, f"{meaning}; rounds {spread(rates)}", result=beside(ours, "requests/s", "manual", theirs)))
    table = Table(f"{APPS} apps with {APPS * INSTANCES_EACH} endpoints", ["", "edge", "HAProxy"])
    table.add("idle CPU, of one processor", *many["idle"])
    table.add("additional CPU for a change, ms", *(cpu / CHANGES * 1e3 for cpu in many["cpu"]))
    report.tables.append(table)
    report.notes.append(f"A change reaches HAProxy in {many['seconds'] / CHANGES * 1e3:.1f} ms, and has {many['bytes'] / CHANGES:.0f} bytes.")
    return report


@contextmanager
def _haproxy(config: str, port: int):
    with tempfile.NamedTemporaryFile("w", suffix=".cfg") as file:
        file.write(f"{DEFAULTS}\n{config}")
        file.flush()
        process = subprocess.Popen(["haproxy", "-db", "-f", file.name], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        try:
            _wait_open(port, process)
            yield
        finally:
            process.terminate()
            process.wait()


def _wait_open(port: int, process) -> None:
    for _ in range(500):
        if process.poll() is not None:
            break
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.02)
    raise host.LabError(f"nothing listens on port {port}")


@contextmanager
def _edge(apps: int, instances: int, changes: int, ports: list[int]):
    argv = [str(machine.EDGE), *map(str, [apps, instances, changes, *ports])]
    process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    try:
        line = process.stdout.readline()
        if not line:
            raise host.LabError(f"{Path(argv[0]).name} failed")
        yield json.loads(line)
    finally:
        process.stdin.close()
        process.wait()


def _load(port: int) -> dict:
    argv = ["wrk", "--threads", "1", "--connections", str(CONNECTIONS), "--duration", f"{SECONDS}s", "--latency", f"http://127.0.0.1:{port}/"]
    output = host.run(*argv)
    if "Non-2xx" in output or "Socket errors" in output:
        raise host.LabError(f"requests failed: {output}")
    latency = re.search(r"99%\s+([\d.]+)(us|ms|s)", output)
    return {
        "rate": float(re.search(r"Requests/sec:\s+([\d.]+)", output).group(1)),
        "p99": float(latency.group(1)) * {"us": 1e-3, "ms": 1, "s": 1e3}[latency.group(2)],
    }
