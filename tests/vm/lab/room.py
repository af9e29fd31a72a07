"""Decides how many labs run, from the load of the processors. Called by the runner.

A cluster needs processor time for each second that it exists: heartbeats, jobs and clients do not slow down with the machine. So too many
clusters do not only take longer: none of them makes progress.

The load is the number of runnable threads per processor. Work with the lowest priority, like the lints of `./check`, adds about one, which
is below both limits. `/proc/pressure/cpu` would be near its maximum for as long as such work waits.
"""

import os
import time
from collections import deque
from pathlib import Path

# Below this load the processors are sometimes idle, so another lab starts.
LOW_LOAD = 3
# Above this load a lab stops after its scenario. The gap is wide because new machines cost seconds.
HIGH_LOAD = 8
# The load is the mean of this many seconds.
WINDOW_SECONDS = 10
# The load shows the effect of a change after this time.
SETTLING_SECONDS = 5
SAMPLE_SECONDS = 0.5


def change(labs: int, load: float, seconds_since_change: float) -> int:
    """1 if another lab may start, -1 if one should stop, otherwise 0. One lab always runs."""
    if labs == 0:
        return 1
    if seconds_since_change < SETTLING_SECONDS:
        return 0
    if load > HIGH_LOAD and labs > 1:
        return -1
    return 1 if load < LOW_LOAD else 0


class Room:
    """Applies `change` to this machine. Each call of it takes a sample, so the caller repeats it after `SAMPLE_SECONDS`."""

    def __init__(self) -> None:
        self._samples: deque[tuple[float, int]] = deque()
        self._changed_at = time.monotonic()

    def change(self, labs: int) -> int:
        now = time.monotonic()
        # The fourth field is `runnable/all`, and includes this thread.
        self._samples.append((now, int(Path("/proc/loadavg").read_text().split()[3].split("/")[0]) - 1))
        while self._samples[0][0] < now - WINDOW_SECONDS:
            self._samples.popleft()
        load = sum(runnable for _, runnable in self._samples) / len(self._samples) / (os.cpu_count() or 1)
        return change(labs, load, now - self._changed_at)

    def note_change(self) -> None:
        self._changed_at = time.monotonic()
