"""What the daemons use after each recovery, and whether that is flat in the second half of a run.

Many faults restart a daemon or a machine, and hide what it has leaked. `--only` with the other faults makes this check stricter.
"""

from statistics import median

from cluster import Cluster

PROCESSES = "$(systemctl show --property=MainPID --value 'droverd-*.service' | grep '^[1-9]')"
SUM = "awk '{ sum += $1 } END { print sum + 0 }'"
# Each command prints a number for its node. Volumes are the users' data.
MEASURES = {
    "KiB of memory": f"for pid in {PROCESSES}; do sed -n 's/^RssAnon://p' /proc/$pid/status; done | {SUM}",
    "descriptors": f"for pid in {PROCESSES}; do ls /proc/$pid/fd; done | wc -l",
    "mounts": "wc -l < /proc/1/mountinfo",
    "words of rules": "{ nft list ruleset; nsenter --net=/run/drover-network/router nft list ruleset; } | wc -w",
    "KiB on disk": f"du -skx --exclude=/var/lib/droverd/volumes /var/lib/droverd /var/lib/drover/images /run/drover | {SUM}",
}
# The number of tasks varies, and so does the log between two snapshots.
GROWTH_MAX = 1.2
# The same if it has also grown so much in the quarter before.
STEADY_GROWTH_MAX = 1.1
# Three for each quarter.
SAMPLES_MIN = 12


def sample(cluster: Cluster) -> dict[str, int]:
    """The sums of all machines."""
    return {
        name: sum(int(cluster.on(machine, f"set +e; ({command}) 2> /dev/null")[1]) for machine in cluster.machines)
        for name, command in MEASURES.items()
    }


def check(samples: list[dict[str, int]]) -> tuple[list[str], str]:
    """Compares the medians of the last three quarters. Returns those that grow or were not measured, and all."""
    size = len(samples) // 4
    quarters = [samples[-count * size :][:size] for count in (3, 2, 1)]
    faults, texts = [], []
    for name in MEASURES:
        second, third, last = (median(each[name] for each in quarter) for quarter in quarters)
        texts.append(f"{third:.0f} and then {last:.0f} {name}")
        if not 0 < last <= third * (STEADY_GROWTH_MAX if third > second * STEADY_GROWTH_MAX else GROWTH_MAX):
            faults.append(texts[-1])
    return faults, ", ".join(texts)
