"""Subscribers of the event stream, which resume after each fault.

The id of an event is the index of its log entry, and a subscriber can resume after any id without missing an event. So all
subscribers must receive the same events at the same indexes, at any master, except after a `resync`.
"""

import http.client
import json
import random
import threading

import web

# The masters send something at least every ten seconds.
TIMEOUT_SECONDS = 25
# The members that the last release lacks, by the type of the event.
NEW_MEMBERS = {"app-changed": ["appVersion", "instances"], "task-changed": ["ending"]}


class Segment:
    """The entries that a subscriber received without a `resync`: all after the index `after`, up to the last one in `entries`."""

    def __init__(self, follower: str, after: int):
        self.follower = follower
        self.after = after
        self.entries: list[tuple[int, list[dict]]] = []

    @property
    def upto(self) -> int:
        return self.entries[-1][0] if self.entries else self.after


class Follower:
    """A subscriber at one master, or at changing masters if `master` is None."""

    def __init__(self, name: str, cluster, after: int, stop: threading.Event, master=None):
        self.name = name
        self.segments = [Segment(name, after)]
        self.resyncs = 0
        self.connections = 0
        self._cluster = cluster
        self._stop = stop
        self._master = master
        self._chance = random.Random(name)
        self.failure: BaseException | None = None
        self.thread = threading.Thread(target=self._run, name=name, daemon=True)

    @property
    def position(self) -> int:
        return self.segments[-1].upto

    def _run(self) -> None:
        try:
            while not self._stop.is_set():
                master = self._master or self._chance.choice(self._cluster.masters)
                try:
                    self._follow(master.address)
                except (OSError, http.client.HTTPException):
                    # The connection is lost. Resume after a moment.
                    pass
                self._stop.wait(0.5)
        except BaseException as error:
            self.failure = error

    def _follow(self, address: str) -> None:
        connection = http.client.HTTPConnection(address, web.PORT, timeout=TIMEOUT_SECONDS)
        try:
            connection.request("GET", "/drover/v1/events", headers={"Last-Event-ID": str(self.position)})
            response = connection.getresponse()
            if response.status != 200:
                return
            self.connections += 1
            frames = Frames()
            while not self._stop.is_set():
                line = response.readline()
                if not line:
                    return
                entry = frames.take(line.decode().rstrip("\r\n"))
                if entry:
                    self._note(*entry)
                if self._master is None and self._chance.random() < 0.001:
                    # Sometimes change the master without a reason.
                    return
        finally:
            connection.close()

    def _note(self, index: int, events: list[dict]) -> None:
        if any(event is RESYNC for event in events):
            self.resyncs += 1
            self.segments.append(Segment(self.name, index))
        else:
            for event in events:
                # These releases do not send these fields.
                if self._cluster.release in ("b8d9ad82", "ec439aa9"):
                    event.pop("appVersion", None)
                if self._cluster.release == "b8d9ad82" and event["type"] == "deployment-failed":
                    event.pop("state", None)
            self.segments[-1].entries.append((index, events))


RESYNC: dict = {"type": "resync"}


class Frames:
    """Parses the lines of a stream. An entry consists of all frames up to the one with the id."""

    def __init__(self):
        self._events: list[dict] = []
        self._id: int | None = None
        self._kind = ""
        self._data = ""

    def take(self, line: str) -> tuple[int, list[dict]] | None:
        if line:
            name, _, value = line.partition(":")
            value = value.removeprefix(" ")
            if name == "id":
                self._id = int(value)
            elif name == "event":
                self._kind = value
            elif name == "data":
                self._data = value
            return None
        kind, data, index = self._kind, self._data, self._id
        self._kind, self._data, self._id = "", "", None
        if kind:
            self._events.append(RESYNC if kind == "resync" else json.loads(data))
        if index is None:
            return None
        events, self._events = self._events, []
        return index, events


def _as_released(events: list[dict]) -> list[dict]:
    return [{key: value for key, value in event.items() if key not in NEW_MEMBERS.get(event["type"], ())} for event in events]


def merged(segments: list[Segment], has_two_releases: bool = False) -> tuple[dict[int, list[dict]], list[str], list[tuple[int, int]]]:
    """Returns all entries by index, the violations, and the ranges of the log that no subscriber received."""
    entries: dict[int, list[dict]] = {}
    seen_by: dict[int, str] = {}
    faults = []
    for segment in segments:
        before = segment.after
        for index, events in segment.entries:
            if index <= before:
                faults.append(f"{segment.follower} received index {index} after index {before}")
            before = max(before, index)
            if any(event["index"] != index for event in events):
                faults.append(f"{segment.follower} received an event with another index in entry {index}: {events}")
            if index not in entries:
                entries[index], seen_by[index] = events, segment.follower
            elif entries[index] != events and not (has_two_releases and _as_released(entries[index]) == _as_released(events)):
                faults.append(f"index {index}: {seen_by[index]} received {entries[index]}, and {segment.follower} received {events}")
    for segment in segments:
        own = {index for index, _ in segment.entries}
        missed = [index for index in entries if segment.after < index <= segment.upto and index not in own]
        for index in sorted(missed)[:5]:
            faults.append(f"{segment.follower} did not receive index {index}, but {seen_by[index]} did: {entries[index]}")
    return entries, faults, _unseen(segments)


def _unseen(segments: list[Segment]) -> list[tuple[int, int]]:
    ranges = sorted((segment.after, segment.upto) for segment in segments if segment.entries)
    gaps, reached = [], ranges[0][0] if ranges else 0
    for after, upto in ranges:
        if after > reached:
            gaps.append((reached, after))
        reached = max(reached, upto)
    return gaps
