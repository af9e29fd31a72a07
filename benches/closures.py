"""A part of `systems`: the time until a closure is on a node, compared with `nix copy` between the same machines.

The closure has random data. `nix copy` reads it from an uncompressed binary cache on the master, over HTTP without TLS, which is the fastest
way that Nix has. drover's time lasts from the request for the app until the unit of its task starts.
"""

import json
import statistics
import time
from typing import Any

import cluster
import machine
from report import Ratio, Report, Table, beside, number, spread

TARGET = 1.3
NIX = "nix --extra-experimental-features nix-command"

# As in real closures, a few paths have most of the bytes. Each has ten files.
CLOSURE = """
{ paths, kilobytes }: let
  make = name: command: builtins.derivation {
    inherit name;
    system = builtins.currentSystem;
    builder = "/bin/sh";
    args = [ "-c" command ];
    PATH = "/usr/bin:/bin";
  };
  weight = at: 1.0 / (at + 1);
  total = builtins.foldl' builtins.add 0 (builtins.genList weight paths);
  part = at: make "part-${toString at}"
    "mkdir $out; for file in 0 1 2 3 4 5 6 7 8 9; do head -c ${toString (builtins.ceil (kilobytes * weight at / total / 10))}K /dev/urandom > $out/$file; done";
in make "closure" "echo ${toString (builtins.genList part paths)} > $out"
"""

# The defaults of Python's server would delay small responses and parallel connections, and copy each byte.
SERVER = """
import http.server
class Handler(http.server.SimpleHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    def copyfile(self, source, _): self.connection.sendfile(source)
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer.request_queue_size = 128
http.server.ThreadingHTTPServer(("", 8080), Handler).serve_forever()
"""


def compare_closures(nodes: cluster.Cluster, report: Report, rounds: int, paths: int, megabytes: int) -> None:
    """Adds its results to `report`. The cluster has one master and one agent, with Nix."""
    [master], [agent] = nodes.masters, nodes.agents
    for node in (master, agent):
        nodes.story.write_file(node, "/etc/nix/nix.conf", "sandbox = false\nsubstituters =\n")
    agent.succeed("sed -i '/^\\[agent\\]/a trust_closures = true' /etc/drover/drover.toml", "systemctl restart nix-daemon droverd-agent")
    nodes.story.write_file(master, "/root/closure.nix", CLOSURE)
    with machine.host.step("making the closure"):
        sizes = f"--arg paths {paths} --arg kilobytes {megabytes << 10}"
        path = master.succeed(f"nix-build --max-jobs 4 --no-out-link {sizes} /root/closure.nix 2> /dev/null").strip()
    app = {"id": "/closure", "cmd": f"exec sleep infinity # {path}", "cpus": 0.5, "mem": 32, "portDefinitions": []}
    nodes.story.write_file(master, "/root/closure.json", json.dumps(app))
    push = seconds_of(master, "drover closures push -f /root/closure.json")
    to_cache = seconds_of(master, f"{NIX} copy --to 'file:///srv/cache?compression=none' {path} && sync")
    nodes.story.write_file(master, "/root/server.py", SERVER)
    master.succeed("systemd-run --unit=cache --working-directory=/srv/cache python3 /root/server.py")
    master.wait_for_open_port(8080)
    ours, theirs = [], []
    for _ in range(rounds):
        remove(nodes, path)
        asked_at = time.monotonic()
        nodes.ask("POST", "/v2/apps", app)
        [task] = nodes.wait("the app runs", lambda: nodes.running("/closure"), 600)
        ours.append(int(agent.get_unit_property(task["unit"], "InactiveExitTimestampMonotonic")) / 1e6 - asked_at)
        remove(nodes, path)
        theirs.append(seconds_of(agent, f"NIX_REMOTE=daemon {NIX} copy --no-check-sigs --from http://{master.name}:8080 {path}"))
        machine.host.say(f"  a closure: {number(ours[-1])} s, nix copy {number(theirs[-1])} s")
    each = [one / other for one, other in zip(ours, theirs)]
    title = f"Seconds for a closure of {paths + 1} paths and {megabytes} MiB: median of the rounds (minimum–maximum)"
    table = Table(title, ["step", "drover", "nix copy", "ratio"])
    table.add("into the master's cache, once", push, to_cache, push / to_cache)
    table.add("from there to a node", spread(ours), spread(theirs), spread(each))
    report.tables.append(table)
    meaning = f"time until a node has a closure from the master, divided by that of `nix copy`; rounds {number(min(each))}–{number(max(each))}"
    report.ratios.append(Ratio("closures-fetch", statistics.median(each), TARGET, meaning, at_most=True, result=beside(ours, "s", "nix copy", theirs)))
    meaning = "time of a push, divided by that of `nix copy` into a local cache"
    report.ratios.append(Ratio("closures-push", push / to_cache, None, meaning, at_most=True, result=beside([push], "s", "nix copy", [to_cache])))
    report.machine["nix"] = agent.succeed("nix --version").split()[-1]


def remove(nodes: cluster.Cluster, path: str) -> None:
    """Deletes the app, its closure on the agent, and what Nix remembers of the cache."""
    [agent] = nodes.agents
    nodes.story.empty_cluster()
    nodes.wait("the agent has released the closure", lambda: not agent.succeed("ls /nix/var/nix/gcroots/drover").strip())
    agent.succeed("nix-store --gc 2> /dev/null", f"test ! -e {path}", "rm -rf /root/.cache/nix", "sync")


def seconds_of(node: Any, command: str) -> float:
    started_at, ended_at = node.succeed(f"date +%s.%N && {{ {command}; }} >&2 && date +%s.%N").split()
    return float(ended_at) - float(started_at)
