"""Finds the failovers and the returns of kept data in the events of the masters, and checks that the manual allows each."""

from datetime import datetime
from math import inf
from typing import Any, NamedTuple

from lineage import Rewind

Event = dict[str, Any]

# The standby of both apps. The example's times would need faults of three minutes.
EVERY_SECONDS = 15
FAILOVER_SECONDS = 30
STANDBY = {"every": f"PT{EVERY_SECONDS}S", "failover": f"PT{FAILOVER_SECONDS}S"}
# The age of a standby that may still be promoted, when the leader marks the node of its instance unreachable.
AGE_MAX = FAILOVER_SECONDS + 3 * EVERY_SECONDS

FAILOVER, AUTOMATIC, REQUESTED = "failover", "automatic return", "rollback with data"


class Notice(NamedTuple):
    """A problem `failed_over`."""

    app: str
    at: float
    left: str
    moment: float


class Request(NamedTuple):
    """A rollback with data that may have been applied. Without a response, `end` is infinite."""

    begin: float
    end: float
    # The time of the kept data, according to the dry run.
    moment: float


def seconds_of(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def find(events: list[Event], app: str, notices: list[Notice], requests: list[Request] | None) -> tuple[list[Rewind], list[str]]:
    """Returns the rewinds of the app's volume in their order, and the violations. With `requests`, its data may only return on request.
    Without them, it may only return by itself."""
    rewinds: list[Rewind] = []
    faults: list[str] = []
    unused = sorted(requests or [])
    for position, event in enumerate(events):
        if not is_change(event, app, "promoted", "adopted"):
            continue
        before, after = events[:position], events[position:]
        at, resumed = seconds_of(event["at"]), next((seconds_of(each["at"]) for each in after if is_launch(each, app)), inf)
        if event["state"] == "promoted":
            rewind, fault = failover(before, at, resumed, [notice for notice in notices if notice.app == app])
        elif requests is None:
            rewind, fault = automatic(before, app, at, resumed)
        else:
            rewind, fault = requested(before, app, at, resumed, unused)
        rewinds += [rewind] if rewind else []
        faults += [f"{fault}: {event}"] if fault else []
    return rewinds, faults + [f"a confirmed rollback has returned no data: {request}" for request in unused if request.end < inf]


def failover(before: list[Event], at: float, resumed: float, notices: list[Notice]) -> tuple[Rewind | None, str]:
    notice = next((notice for notice in notices if abs(notice.at - at) < 1), None)
    if notice is None:
        return None, "no problem `failed_over` reports this promotion"
    rewind = Rewind(FAILOVER, at, notice.moment, at, resumed, notice.left)
    marked = inf
    for event in before:
        if event["type"] == "node-changed" and event["node"] == notice.left:
            marked = min(marked, seconds_of(event["at"])) if event["state"] in ("unreachable", "down") else inf
    if at - marked < FAILOVER_SECONDS:
        return rewind, f"{notice.left} has not been unreachable for {FAILOVER_SECONDS} s, so its lease may still last"
    if marked - notice.moment > AGE_MAX:
        return rewind, f"the standby was {marked - notice.moment:.1f} s old when its node was lost, and the limit is {AGE_MAX} s"
    return rewind, ""


def automatic(before: list[Event], app: str, at: float, resumed: float) -> tuple[Rewind | None, str]:
    """The copy was completed between two instances, so its content is known exactly."""
    copies = [position for position, event in enumerate(before) if is_change(event, app, "kept")]
    if not copies:
        return None, "data returns that was never kept"
    moment = seconds_of(before[copies[-1]]["at"])
    rewind = Rewind(AUTOMATIC, at, moment, moment, resumed)
    for event in before[copies[-1] :]:
        is_ready = (event["type"], event.get("app"), event.get("state")) == ("health-changed", app, "healthy")
        if is_ready or is_change(event, app, "promoted", "adopted"):
            return rewind, f"the data returns by itself after {event}"
    return rewind, ""


def requested(before: list[Event], app: str, at: float, resumed: float, unused: list[Request]) -> tuple[Rewind | None, str]:
    """Removes its request from `unused`. The copy was made while the app wrote: between its stated time and its event."""
    # Events have whole milliseconds.
    possible = [request for request in unused if request.begin - 0.001 <= at <= request.end]
    if not possible:
        return None, "the data returns without a request"
    request = possible[-1]
    unused.remove(request)
    kept = (seconds_of(event["at"]) for event in before if is_change(event, app, "kept"))
    latest = next((time for time in kept if time >= request.moment), None)
    if latest is None:
        return None, "data returns that was never kept"
    return Rewind(REQUESTED, at, request.moment, latest, resumed), ""


def is_change(event: Event, app: str, *states: str) -> bool:
    return event["type"] == "volume-changed" and event.get("app") == app and event["state"] in states


def is_launch(event: Event, app: str) -> bool:
    is_instance = event["type"] == "task-changed" and event.get("app") == app and not event.get("oneOff")
    return is_instance and event["state"] == "staging" and not event.get("ending")
