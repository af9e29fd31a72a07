"""The sizes of `./bench --small`, which only shows that each benchmark still runs."""

from types import ModuleType
from typing import Any

# For each benchmark, the constants of its module that get another value.
SIZES: dict[str, dict[str, Any]] = {
    "nomad": {
        "TASKS": 6, "UPDATED": 5, "DRAINED": 5, "REBOOTED": 3, "JOBS": 64, "IDLE_SECONDS": 1,
        "ROUNDS": dict.fromkeys(["idle", "many", "update", "drain", "loss", "failover", "jobs", "reboots", "stateful"], (1, 1, 0)) | {"one": (2, 2, 0)},
    },
    "writes": {"TARGETS": {1: 1.0, 8: 1.0}, "ROUNDS": 1, "SECONDS": 1, "MORE_JOBS": 20},
    "app-writes": {"CLIENTS": [1, 8], "ROUNDS": 1, "SECONDS": 1},
    "starts": {"CASES": [(0, 4, 2), (2, 4, 1)]},
    "images": {"START_ROUNDS": 2, "PULL_ROUNDS": 1, "APPS": 3},
    "systems": {"ROUNDS": 1, "CLOSURE": (1, 60, 100)},
    "volumes": {"MOVE_ROUNDS": 1, "SIZE": {"megabytes": 16}},
    "backups": {"ROUNDS": 1, "LATER_ROUNDS": 1, "SIZE": {"megabytes": 20}},
    "standby": {"ROUNDS": 1, "SIZE": {"megabytes": 16}, "EVERY_SECONDS": 8, "SCALE": 1},
    "rehearse": {"ROUNDS": 1, "SIZE": {"megabytes": 30}},
    "network": {"TUNNEL_ROUNDS": 1, "START_ROUNDS": 1},
    "exec": {"FIRST_BYTE_ROUNDS": 2, "THROUGHPUT_ROUNDS": 1, "SIZE": {"megabytes": 4}},
    "jobs": {"AGENTS": 5, "QUERIES": 5, "SIZE": {"slots": 10, "seconds": 3, "runs": 3000}},
    "idle": {"CASES": [(0, 1), (5, 1)]},
    "failover": {"KILLS": 1, "CUTS": 1, "STOPS": 1, "JOBS": 20},
    "nodeloss": {"CASES": [(3, 1), (6, 1)]},
    "outage": {"ROUNDS": 1},
    "idletraffic": {"CASES": [(1, 3), (2, 3)], "AGENTS": 2},
    "logs": {"LINES": 2000, "ROUNDS": 1},
    "growth": {"SIZES": [100, 1000], "ROUNDS": 1},
    "decide": {"SIZES": [100]},
    "allocate": {"SIZES": [50, 100], "AGENTS": 20, "WARM_UP_SECONDS": 0.5, "SECONDS": 1},
    "probes": {"TASKS": 50, "ROUNDS": 1},
    "edge": {"ROUNDS": 1, "APPS": 20, "CHANGES": 10},
    "agents": {"CASES": [(20, "cluster"), (20, "host")], "INSTANCES": 50, "GROUPS": 5, "IDLE_SECONDS": 1},
    "peers": {"SIZES": (3, 10), "TASKS": 4, "ROUNDS": 1, "HANDSHAKE_SECONDS": 0},
    "full-node": {"TASKS": 4, "ROUNDS": 1},
    "podman": {"ROUNDS": 1},
    "page": {"SIZE": {"agents": 20, "tasks": 200}, "PAGES": [0, 2], "ROUNDS": 1, "SECONDS": 2, "OPEN_SECONDS": 1},
}  # fmt: skip


def shrink(benchmark: ModuleType) -> None:
    for constant, value in SIZES[benchmark.__name__].items():
        if not hasattr(benchmark, constant):
            raise AttributeError(f"benches/small.py sets {constant}, which the benchmark {benchmark.__name__} does not have")
        setattr(benchmark, constant, value)
