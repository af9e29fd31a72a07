"""Reads the shop's orders and the diary after each recovery, and checks at the end that drover has treated them as the manual says."""

import re
from collections import Counter
from math import inf
from typing import Any

import diary
import lineage
import rewinds
from cluster import Cluster
from history import History
from lineage import Pause, Reading, Write
from rewinds import AUTOMATIC, FAILOVER, REQUESTED, Notice, Request, seconds_of

DATABASE = "/shop/db"
# What must have happened to each app in a run.
EXPECTED = {DATABASE: (FAILOVER, REQUESTED), diary.APP: (FAILOVER, AUTOMATIC)}
# For how long an instance may still run after the end of its lease: its grace period, and some time for a busy systemd.
STOP_SECONDS = {DATABASE: 10 + 5, diary.APP: diary.GRACE_SECONDS + 5}


class Custody:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.readings: dict[str, list[Reading]] = {app: [] for app in EXPECTED}
        self.notices: set[Notice] = set()

    def tidy_up(self) -> None:
        """Does what the manual asks of an operator: reads the problems of failovers, and deletes the copies that never expire."""
        copies = self.cluster.ask("GET", "/drover/v1/volumes?copies=true&state=superseded")[1]["volumes"]
        # The deletion of a copy ends its problem, so the problems are read after the list of copies.
        warnings = self.cluster.ask("GET", "/drover/v1/status")[1]["warnings"]
        self.notices |= {notice_of(warning) for warning in warnings if warning["code"] == "failed_over"}
        for copy in copies:
            if "keptUntil" not in copy:
                status, answer = self.cluster.ask("DELETE", f"/drover/v1/volumes/{copy['reference'].replace('/', '%2F')}")
                assert status < 300 or status == 404, (copy, status, answer)

    def check(self, app: str, writes: list[Write], events: list[dict[str, Any]], history: History) -> tuple[list[str], str]:
        """Returns the violations and a summary."""
        found, faults = rewinds.find(events, app, sorted(self.notices), requests_of(history) if app == DATABASE else None)
        covered = lineage.covered_by_lease(writes, found, pauses_of(history), STOP_SECONDS[app])
        faults += lineage.second_writers(covered)
        readings = [reading for reading in self.readings[app] if lineage.is_certain(reading, found)]
        for reading in readings:
            faults += lineage.check(reading, covered, found)
        if not readings or not covered:
            faults.append(f"nothing was checked: {len(readings)} readings, {len(covered)} writes")
        counts = Counter(rewind.kind for rewind in found)
        faults += [f"the run proves too little: {app} has had no {kind}" for kind in EXPECTED[app] if not counts[kind]]
        texts = [f"{len(writes)} confirmed writes", f"{len(readings)} readings", *(f"{counts[kind]} × {kind}" for kind in EXPECTED[app])]
        if len(covered) < len(writes):
            texts.append(f"{len(writes) - len(covered)} writes of a node that was paused during its failover are not checked")
        return faults, ", ".join(texts)


def notice_of(warning: dict[str, Any]) -> Notice:
    moment = re.search(r"with the data of (\S+),", warning["because"])
    assert moment, warning
    return Notice(warning["subject"]["name"], seconds_of(warning["since"]), warning["message"].split()[-1], seconds_of(moment[1]))


def requests_of(history: History) -> list[Request]:
    start = history.started_at
    rollbacks = [op for op in history.of("op") if op["op"] == "rollback" and op["outcome"] != "fail"]
    return [Request(start + op["begin"], start + op["end"] if op["outcome"] == "ok" else inf, seconds_of(op["data"]["at"])) for op in rollbacks]


def pauses_of(history: History) -> list[Pause]:
    start, healed = history.started_at, {record["number"]: record["at"] for record in history.of("healed")}
    pauses = [fault for fault in history.of("fault") if fault["name"] == "still-node"]
    return [Pause(fault["victim"], start + fault["at"], start + healed[fault["number"]]) for fault in pauses]
