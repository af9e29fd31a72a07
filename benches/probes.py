"""The cost of health checks for an agent: 1,500 tasks with an HTTP check every second.

The agent's code for health checks runs alone, with a server in the same process. The lower bound is a thread that only connects, sends the same
request and reads the response.
"""

import json
import subprocess
from statistics import median

import machine
from lab import host
from report import Ratio, Report, Table, spread

TASKS = 1500
SECONDS = 5
ROUNDS = 5
# Share of one processor.
TARGET = 0.2


def prepare() -> list:
    return []


def measure(_enclosure) -> Report:
    host.run("ip", "link", "set", "lo", "up")
    rounds = [_round() for _ in range(ROUNDS)]
    report = Report("probes")
    table = Table("CPU time of a check, µs: median of the rounds (minimum–maximum)", ["agent", "lower bound", "ratio"])
    ratios = [each["probe"] / each["bare"] for each in rounds]
    table.add(*(spread([each[who] * 1e6 for each in rounds]) for who in ("probe", "bare")), spread(ratios))
    report.tables.append(table)
    share = median(each["probe"] for each in rounds) * TASKS
    report.ratios.append(Ratio("probes", share, TARGET, f"CPU for {TASKS} checks per second", True, unit="processors"))
    return report


def _round() -> dict:
    done = subprocess.run([str(machine.PROBES), str(TASKS), str(SECONDS)], stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode != 0:
        raise host.LabError(f"{machine.PROBES.name} failed: {done.stderr.strip()}")
    found = json.loads(done.stdout)
    if found["probes"] < 0.9 * TASKS * found["seconds"]:
        raise host.LabError(f"this machine is too busy: {found['probes']} checks in {found['seconds']:.1f} s")
    return found
