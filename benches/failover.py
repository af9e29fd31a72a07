"""Time from the loss of the leader to the next committed write, with three masters and default settings.

The leader's process is killed (SIGKILL), or its node loses its power, so that no connection is closed. From that moment, one client for each
remaining master writes until a write is acknowledged. The report also contains the lower bound: the election timeout of the followers.

For a planned stop, these clients write all the time. Its result is the longest time between two acknowledgements.
"""

import http.client
import itertools
import statistics
import threading
import time

import cluster
from lab import host
from report import Ratio, Report, Table, number, spread

# Default `election_timeout`, seconds.
ELECTION_TIMEOUT = 1.0
TARGET = 2.0
STOP_TARGET = 0.3
KILLS = CUTS = STOPS = 7
JOBS = 2000


def prepare() -> list:
    return cluster.hold_roots()


def measure(enclosure) -> Report:
    nodes = cluster.Cluster(enclosure, 3, 1)
    report = Report("failover")
    table = Table("Seconds to the next committed write: median (minimum–maximum)", ["leader", "jobs in the state", "times", "seconds"])
    killed = [after(nodes, kill) for _ in range(KILLS)]
    table.add("killed", "0", str(KILLS), spread(killed))
    cut = [after(nodes, power_cut) for _ in range(CUTS)]
    table.add("power cut", "0", str(CUTS), spread(cut))
    pauses, failures = zip(*(planned_stop(nodes) for _ in range(STOPS)))
    table.add("stopped", "0", str(STOPS), spread(pauses))
    for each in range(JOBS):
        nodes.ask("POST", "/v1/scheduler/iso8601", cluster.disabled_job(f"job-{each}"))
    more = [after(nodes, kill) for _ in range(3)]
    table.add("killed", str(JOBS), "3", spread(more))
    report.tables.append(table)
    for name, seconds in (("failover-kill", killed), ("failover-cut", cut)):
        median = statistics.median(seconds)
        meaning = "time to the next committed write, divided by the election timeout"
        report.ratios.append(Ratio(name, median / ELECTION_TIMEOUT, TARGET, meaning, True, f"{number(median)} s"))
    meaning = "longest pause of writes when the leader is stopped, divided by the election timeout"
    pause = statistics.median(pauses)
    report.ratios.append(Ratio("failover-stop", pause / ELECTION_TIMEOUT, STOP_TARGET, meaning, True, f"{number(pause)} s"))
    report.notes.append(f"{sum(failures)} writes have failed during the planned stops.")
    report.notes.append(f"Lower bound: followers start an election {ELECTION_TIMEOUT:g} to {ELECTION_TIMEOUT * 4 / 3:.2g} s after the last heartbeat.")
    return report


def kill(nodes, leader) -> None:
    leader.succeed("kill -9 $(systemctl show --property=MainPID --value droverd-master)")


def power_cut(nodes, leader) -> None:
    nodes.story.cut_power(leader)


def all_follow(nodes) -> bool:
    """Whether both followers are connected to the leader and have its complete log. Others cannot become the leader immediately."""
    masters = nodes.ask("GET", "/drover/v1/masters")["masters"]
    followers = [master for master in masters if master["role"] == "follower"]
    current = [master for master in followers if master.get("lag") == 0 and master.get("seenAgoMs", 9999) < 500]
    return len(current) == 2


def planned_stop(nodes: cluster.Cluster) -> tuple[float, int]:
    """Stops the leader's unit during writes. Returns their longest pause and the number of those that failed. Then restores the cluster."""
    nodes.story.wait_whole()
    nodes.wait("all masters have the complete log", lambda: all_follow(nodes))
    leader = nodes.leader()
    is_over = threading.Event()
    results: list[tuple[float, int]] = []

    def write(address: str) -> None:
        while not is_over.wait(0.005):
            status, _ = cluster.request(address, "POST", "/v1/scheduler/iso8601", {**cluster.disabled_job(f"at-{address}"), "description": str(len(results))})
            results.append((time.monotonic(), status))

    def wait_for_writes() -> None:
        count = len(results)
        nodes.wait("writes are acknowledged", lambda: sum(status == 204 for _, status in results[count:]) >= 10)

    writers = [threading.Thread(target=write, args=(master.address,), daemon=True) for master in nodes.masters if master is not leader]
    for writer in writers:
        writer.start()
    wait_for_writes()
    leader.succeed("systemctl stop droverd-master")
    wait_for_writes()
    is_over.set()
    for writer in writers:
        writer.join(40)
    leader.succeed("systemctl start droverd-master")
    times = sorted(at for at, status in results if status == 204)
    return max(later - earlier for earlier, later in itertools.pairwise(times)), len(results) - len(times)


def after(nodes, stop) -> float:
    """Stops the leader with `stop`, and returns the seconds until a write is acknowledged. Then restores the cluster."""
    nodes.story.wait_whole()
    nodes.wait("all masters have the complete log", lambda: all_follow(nodes))
    leader = nodes.leader()
    survivors = [master for master in nodes.masters if master is not leader]
    committed = threading.Event()
    times = []
    # Start the measurement after this call, because running a command on the node takes a moment.
    stop(nodes, leader)
    started_at = time.monotonic()

    def write(master) -> None:
        while not committed.is_set() and time.monotonic() < started_at + 30:
            try:
                status, _ = cluster.request(master.address, "POST", "/v1/scheduler/iso8601", cluster.disabled_job("probe"))
            except (OSError, http.client.HTTPException):
                status = 0
            if status == 204:
                times.append(time.monotonic() - started_at)
                committed.set()
            else:
                # Masters reject writes immediately. Retrying without a pause would only increase their load.
                committed.wait(0.01)

    writers = [threading.Thread(target=write, args=(master,), daemon=True) for master in survivors]
    for writer in writers:
        writer.start()
    if not committed.wait(30):
        raise host.LabError("no write was committed within 30 s after the loss of the leader")
    if stop is power_cut:
        nodes.story.power_on(leader)
    for writer in writers:
        writer.join(40)
    return times[0]
