"""`drover exec` compared with OpenSSH to the same node: the time to the first byte, and the throughput of a pipe in each direction.

Both clients run on the master's machine, and make a new connection for each command. ssh has its defaults and an Ed25519 key.
"""

import shlex
import statistics
from typing import Any

import cluster
import machine
from images import ratio
from report import Ratio, Report, Table, beside, number, spread

FIRST_BYTE_TARGET, THROUGHPUT_TARGET = 1.0, 0.8
FIRST_BYTE_ROUNDS, THROUGHPUT_ROUNDS = 21, 5
SIZE = {"megabytes": 512}
PACKAGES = ("openssh-client", "openssh-server")

# Runs a command line. Prints the seconds until its first byte and until its exit, and its output.
TIMED = """
import subprocess, sys, time
started_at = time.perf_counter()
process = subprocess.Popen(["bash", "-o", "pipefail", "-c", sys.argv[1]], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
output = process.stdout.read(1)
first = time.perf_counter() - started_at
output += process.stdout.read()
assert process.wait() == 0
print(first, time.perf_counter() - started_at, output.decode())
"""


def prepare() -> list[Any]:
    return cluster.hold_roots(packages=PACKAGES)


def measure(enclosure: Any) -> Report:
    nodes = cluster.Cluster(enclosure, 1, 1, packages=PACKAGES)
    client, [node] = nodes.leader(), nodes.agents
    key = client.succeed("ssh-keygen -q -t ed25519 -N '' -f /root/key && cat /root/key.pub").strip()
    node.succeed(f"mkdir -p /root/.ssh && echo {shlex.quote(key)} > /root/.ssh/authorized_keys", "ssh-keygen -A", "systemctl restart ssh")
    nodes.deploy("/shell", 1, cpus=1, mem=128)
    nodes.wait_running("/shell", 1)
    programs = ["drover exec /shell --", f"ssh -q -i /root/key -o StrictHostKeyChecking=accept-new root@{node.address}"]

    def compare(line: str, expected: str, count: int, column: int) -> list[list[float]]:
        """The seconds of each program, without a first round."""
        seconds: list[list[float]] = [[], []]
        for each in range(1 + count):
            for at in sorted(range(2), reverse=each % 2 == 1):
                printed = client.succeed(f"python3 -c {shlex.quote(TIMED)} {shlex.quote(line.format(programs[at]))}").split()
                assert printed[2:] == [expected], printed
                seconds[at].append(float(printed[column]))
        return [times[1:] for times in seconds]

    report = Report("exec")
    table = Table("A command on another node: median of the rounds (minimum–maximum)", ["", "drover exec", "ssh", "ratio"])
    ours, theirs = ([1000 * one for one in times] for times in compare("{} echo here", "here", FIRST_BYTE_ROUNDS, 0))
    rounds = [one / other for one, other in zip(ours, theirs)]
    table.add("milliseconds to the first byte", spread(ours), spread(theirs), spread(rounds))
    report.ratios.append(ratio("exec-first-byte", rounds, FIRST_BYTE_TARGET, "time to the first byte, divided by that of ssh", beside(ours, "ms", "ssh", theirs)))
    size = SIZE["megabytes"] << 20
    for name, line in [("output", f"{{}} head -c {size} /dev/zero | wc -c"), ("input", f"head -c {size} /dev/zero | {{}} wc -c")]:
        ours, theirs = ([SIZE["megabytes"] / one for one in times] for times in compare(line, str(size), THROUGHPUT_ROUNDS, 1))
        rounds = [one / other for one, other in zip(ours, theirs)]
        table.add(f"MiB/s of {name}", spread(ours), spread(theirs), spread(rounds))
        meaning = f"throughput of {SIZE['megabytes']} MiB of {name}, divided by that of ssh; rounds {number(min(rounds))}–{number(max(rounds))}"
        report.ratios.append(Ratio(f"exec-{name}", statistics.median(rounds), THROUGHPUT_TARGET, meaning, result=beside(ours, "MiB/s", "ssh", theirs)))
    report.tables.append(table)
    report.machine["build"] = machine.host.PROFILE
    report.machine["OpenSSH"] = client.succeed("ssh -V 2>&1").split()[0]
    return report
