"""Injects faults into the cluster, several at the same time, each for a limited time.

A round consists of a storm of faults and the recovery after it. The seed determines the kinds, times and durations of the faults.
The affected node also depends on the current leader.
"""

import heapq
import random
import time
from collections.abc import Iterator
from contextlib import contextmanager

from faults import FAULTS, Fault
from lab.host import LabError

STORM_SECONDS = (60, 110)
# Time between the starts of two faults.
PAUSE_SECONDS = (1, 9)
AT_ONCE_MAX = 3
# Time limit for undoing a fault, on a busy machine.
HEAL_SECONDS = 300


class Nemesis:
    def __init__(self, cluster, history, seed: int, only: list[str] | None = None):
        self.cluster = cluster
        self.history = history
        self._chance = random.Random(f"{seed} nemesis")
        self._kinds = [name for name in only or FAULTS if name != "upgrade-agent" and (name != "release" or cluster.release)]
        # Time to undo it, unique number, kind, fault.
        self._open: list[tuple[float, int, str, Fault]] = []
        self._count = 0
        # The nodes of a fault that outlasts the storms.
        self._reserved: set[str] = set()

    def storm(self, until: float, kinds: list[str] | None = None) -> None:
        """Injects faults until that time of the history, and then undoes all of them. `kinds`: others than those of the run."""
        kinds = self._kinds if kinds is None else kinds
        while self.history.now() < until:
            self._heal_what_is_due()
            if kinds and len(self._open) < AT_ONCE_MAX:
                self._inject(kinds)
            wait = self.history.now() + self._chance.uniform(*PAUSE_SECONDS)
            while self.history.now() < min(wait, until):
                self._heal_what_is_due()
                time.sleep(0.1)
        self.heal_all()

    @contextmanager
    def lasting(self, kind: str, fault: Fault) -> Iterator[None]:
        """Injects a fault until the end of the block. Storms in the block do not undo it."""
        number = self._begin(kind, fault, 0)
        self._reserved = set(fault.holds)
        try:
            yield
        finally:
            self._reserved = set()
            self._heal((0, number, kind, fault))

    def storm_seconds(self) -> float:
        return self._chance.uniform(*STORM_SECONDS)

    def heal_all(self) -> None:
        while self._open:
            self._heal(heapq.heappop(self._open))

    def _inject(self, kinds: list[str]) -> None:
        kind = self._chance.choices(kinds, [FAULTS[name][1] for name in kinds])[0]
        fault = FAULTS[kind][0](self.cluster, self._chance)
        reserved = self._reserved | {name for *_, other in self._open for name in other.holds}
        if fault is None or reserved & set(fault.holds):
            return
        started_at = self.history.now()
        seconds = self._chance.uniform(*fault.seconds) if fault.heal else 0
        number = self._begin(kind, fault, seconds)
        if fault.heal:
            heapq.heappush(self._open, (started_at + seconds, number, kind, fault))

    def _begin(self, kind: str, fault: Fault, seconds: float) -> int:
        """Returns the number of the fault."""
        self._count += 1
        self.history.add(
            "fault",
            number=self._count,
            name=kind,
            victim=fault.victim,
            seconds=round(seconds, 1),
            hits_leader=fault.hits_leader,
        )
        self.cluster.log(f"nemesis: {kind}: {fault.victim}, {seconds:.0f} s")
        try:
            result = fault.begin()
        except (LabError, AssertionError, TimeoutError, OSError) as error:
            # An earlier fault still affects the node. The completed part of this one must be undone too.
            result = f"incomplete: {error}"
        failure = result if isinstance(result, str) else ""
        facts = {"victim": fault.victim, "hits_leader": fault.hits_leader and not failure, "said": failure}
        self.history.add("begun", number=self._count, name=kind, **facts)
        return self._count

    def _heal_what_is_due(self) -> None:
        while self._open and self._open[0][0] <= self.history.now():
            self._heal(heapq.heappop(self._open))

    def _heal(self, due: tuple[float, int, str, Fault]) -> None:
        _, number, kind, fault = due
        deadline = time.monotonic() + HEAL_SECONDS
        while True:
            try:
                fault.heal()
                break
            except Exception as error:
                # A master that joins needs a leader, which other faults may prevent. Undo these first.
                if self._open:
                    self._heal(heapq.heappop(self._open))
                elif time.monotonic() > deadline:
                    raise RuntimeError(f"{kind} of {fault.victim} cannot be undone: {error}") from error
                time.sleep(0.5)
        self.history.add("healed", number=number, name=kind, victim=fault.victim)
        self.cluster.log(f"nemesis: {kind}: {fault.victim} healed")
