"""Which writes a volume must have, and which it must not have, after failovers and returns of kept data.

Both give an app the data of an earlier moment. So the present data consists of periods: from the last `Rewind` until now, before that
from the previous one until the moment of the last, and so on. All times are seconds of the clock that the nodes share.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from math import inf
from typing import NamedTuple


class Write(NamedTuple):
    """A confirmed write. It happened between `begin` and `end`, and its row has a time between them."""

    key: str
    begin: float
    end: float
    # The node that has confirmed it, and the task if that is known.
    node: str = ""
    task: str = ""


class Reading(NamedTuple):
    """All rows of a volume with their times, read between `begin` and `end`."""

    begin: float
    end: float
    rows: dict[str, float]


@dataclass(frozen=True)
class Rewind:
    """At the time `at`, the app has got data that has all writes before `earliest`, and none after `latest`."""

    kind: str
    at: float
    earliest: float
    latest: float
    # When the next task was launched. Until then, the old one may still write to the replaced data.
    resumed: float = inf
    # The node that a failover has left.
    left: str = ""


class Pause(NamedTuple):
    """A node was paused, with its systemd."""

    node: str
    begin: float
    end: float


def periods(rewinds: list[Rewind], until: float, moment: Callable[[Rewind], float]) -> list[tuple[float, float]]:
    """The periods whose writes are in the data at the time `until`."""
    found = []
    for rewind in reversed(rewinds):
        if rewind.at < until:
            found.append((rewind.resumed, until))
            until = moment(rewind)
    return [*found, (-inf, until)]


def is_certain(reading: Reading, rewinds: list[Rewind]) -> bool:
    """Whether it is known which data was read."""
    return not any(rewind.at <= reading.end and reading.begin <= rewind.resumed for rewind in rewinds)


def check(reading: Reading, writes: list[Write], rewinds: list[Rewind]) -> list[str]:
    """Reports confirmed writes that are lost without a rewind, and rows that a rewind should have removed."""
    required = periods(rewinds, reading.begin, lambda rewind: rewind.earliest)
    allowed = periods(rewinds, reading.end, lambda rewind: rewind.latest)
    # A key can be used again after a rewind, so only the time identifies the row.
    lost = [
        write
        for write in writes
        if any(begin < write.begin and write.end < end for begin, end in required)
        and not write.begin <= reading.rows.get(write.key, inf) <= write.end
    ]
    extra = sorted((at, key) for key, at in reading.rows.items() if not any(begin <= at <= end for begin, end in allowed))
    context = f"read at {reading.begin:.3f}, after {[rewind for rewind in rewinds if rewind.at < reading.end][-3:]}"
    faults = [f"{len(lost)} confirmed writes are lost, from {lost[0]} to {lost[-1]}; {context}"] if lost else []
    return faults + ([f"{len(extra)} rows are not from the data that has returned, from {extra[0]} to {extra[-1]}; {context}"] if extra else [])


def second_writers(writes: Iterable[Write]) -> list[str]:
    """Reports each task that has written after the first write of a later task."""
    faults: dict[str, str] = {}
    first: dict[str, Write] = {}
    for write in sorted(writes, key=lambda write: write.begin):
        first.setdefault(write.task, write)
        newest = next(reversed(first.values()))
        if write.task != newest.task:
            faults.setdefault(write.task, f"two writers: {write} follows {newest}")
    return list(faults.values())


def covered_by_lease(writes: list[Write], rewinds: list[Rewind], pauses: list[Pause], stop_seconds: float) -> list[Write]:
    """Leaves out what no lease covers, as docs/guide/failover.md says: if a node is paused during its failover, its systemd can only stop
    the instance afterwards, which takes `stop_seconds`."""
    late = [
        (pause.node, rewind.at, pause.end + stop_seconds)
        for pause in pauses
        for rewind in rewinds
        if rewind.left == pause.node and pause.begin < rewind.at < pause.end + stop_seconds
    ]
    return [write for write in writes if not any(write.node == node and at < write.end and write.begin < end for node, at, end in late)]
