"""Checks the recorded history. Each reported violation contains the records that contradict each other.

The input consists of lists and dictionaries, so that tests can create histories.
"""

import math
import re
from collections import Counter, defaultdict

import linear
from history import clock
from work import HEALTH_MIN, Job

TERMINAL = {"finished", "failed", "killed", "error", "lost", "dropped", "gone", "gone-by-operator", "unknown"}

# Maximum age of the state on which a decision is based, compared with the time in its command. All masters share one clock.
DECISION_SECONDS = 30


# Registers and the set.


def registers(operations: list[dict]) -> list[str]:
    """Checks that each register is linearizable."""
    histories = defaultdict(list)
    for op in operations:
        if op["key"].startswith(("app ", "job ")) and op["outcome"] != "fail":
            histories[op["key"]].append(op)
    faults = []
    for key, ops in sorted(histories.items()):
        verdict = linear.check([as_op(op) for op in ops])
        if not verdict.good:
            faults.append(unexplained(key, ops, verdict))
    return faults


def as_op(op: dict) -> linear.Op:
    known = op["outcome"] == "ok"
    return linear.Op(
        op["begin"],
        op["end"] if known else None,
        op["op"],
        op.get("value"),
        op.get("did", True) if known else None,
        tell(op),
    )


def unexplained(key: str, ops: list[dict], verdict: linear.Verdict) -> str:
    stuck = verdict.stuck
    near = [op for op in ops if op["begin"] <= stuck.end and (op["end"] >= stuck.begin - 15 or op["outcome"] == "info")]
    lines = "\n".join(f"      {tell(op)}" for op in sorted(near, key=lambda op: op["begin"]))
    return (
        f"register {key} is not linearizable: no order of operations explains\n      {stuck.line}\n"
        f"    possible values: {', '.join(verdict.values)}; operations around it:\n{lines}"
    )


def tell(op: dict) -> str:
    what = f"{op['op']} {op.get('value')!r}" + (f" did={op['did']}" if "did" in op else "")
    said = f" ({op['said']})" if op.get("said") else ""
    return f"{clock(op['begin'])} – {clock(op['end'])} {op['client']} via {op.get('through')}: {what} → {op['outcome']}{said}"


def the_set(operations: list[dict]) -> list[str]:
    """Checks that each later list contains the acknowledged elements, and no deleted ones."""
    ops = [op for op in operations if op["key"] == "set"]
    adds = {op["value"]: op for op in ops if op["op"] == "add"}
    removes = {op["value"]: op for op in ops if op["op"] == "remove"}
    faults = []
    for op in ops:
        if op["op"] == "remove" and op.get("absent") and adds[op["value"]]["outcome"] == "ok":
            faults.append(
                f"an acknowledged element did not exist when it was removed:\n      {tell(adds[op['value']])}\n      {tell(op)}"
            )
        if op["op"] != "list" or op["outcome"] != "ok":
            continue
        listed = set(op["value"])
        shown = tell(op | {"value": f"{len(listed)} elements"})
        for element, add in adds.items():
            remove = removes.get(element)
            must = (
                add["outcome"] == "ok"
                and add["end"] < op["begin"]
                and (remove is None or remove["begin"] > op["end"] or remove["outcome"] == "fail")
            )
            removed = remove is not None and remove["outcome"] == "ok" and remove["end"] < op["begin"]
            may = add["outcome"] != "fail" and add["begin"] < op["end"] and not removed
            if must and element not in listed:
                faults.append(f"an acknowledged element is missing:\n      {tell(add)}\n      {shown}")
            if element in listed and not may:
                reason = tell(remove) if removed else tell(add)
                faults.append(f"an element exists that must not exist:\n      {reason}\n      {shown}")
        for element in listed - adds.keys():
            faults.append(f"{element} exists, but no client added it:\n      {shown}")
    return faults


# Jobs.

RUN = re.compile(r"(?P<job>[^@]+)@(?P<ms>\d+)")
RESTART = "it has exited, and the masters are away"
TASK = re.compile(r"ct:(?P<ms>\d+):(?P<attempt>\d+):(?P<job>[^:]+):")


def slots(entries: dict[int, list[dict]], job: Job, first_slot: int) -> list[str]:
    """Checks that each slot, from the first one to the newest, starts exactly one run; that runs of a job without concurrency do not
    overlap; and that each run succeeds."""
    faults = []
    live: set[str] = set()
    started: dict[str, int] = {}
    done: dict[str, str] = {}
    for index in sorted(entries):
        for event in entries[index]:
            if event["type"] != "run-changed" or event.get("job") != job.name:
                continue
            run, state = event["run"], event["state"]
            if run in done:
                faults.append(f"run {run} had finished ({done[run]}) and continues at index {index}: {event}")
            if run not in started:
                if state != "queued":
                    faults.append(f"run {run} does not start as queued at index {index}: {event}")
                if live and not job.concurrent:
                    faults.append(
                        f"run {run} of a job without concurrency starts at index {index} and overlaps with {sorted(live)}"
                    )
            started.setdefault(run, index)
            live.add(run)
            if state not in ("queued", "active", "ending"):
                done[run] = state
                live.discard(run)
                if state != "finished":
                    faults.append(f"run {run} finished as {state} at index {index}: {event}")
    if job.parents or not started:
        return faults
    slots = sorted(int(RUN.fullmatch(run)["ms"]) for run in started)
    step = job.seconds * 1000
    off = [slot for slot in slots if (slot - first_slot * 1000) % step]
    if off:
        faults.append(f"job {job.name} has runs whose times are not slots: {off}")
    missing = sorted(set(range(first_slot * 1000, slots[-1] + 1, step)) - set(slots))
    if missing:
        faults.append(f"job {job.name}: slots that never started a run: {missing} of {first_slot * 1000}…{slots[-1]}")
    return faults


def attempts(entries: dict[int, list[dict]], books: dict[str, list[tuple[str, float]]], jobs: list[Job], journals: dict[str, str]) -> list[str]:
    """Checks that no task was executed twice, except for an instance that its node has restarted without masters, as the node's journal
    says; that an attempt follows only a failed one; that each successful task was executed on the node that the masters recorded; and
    that no task was executed without being launched."""
    faults = []
    executed = Counter(task for lines in books.values() for task, _ in lines)
    where = {task: node for node, lines in books.items() for task, _ in lines}
    for task, count in executed.items():
        if count == 1:
            continue
        places = [(node, at) for node, lines in books.items() for each, at in lines if each == task]
        may_restart = not TASK.fullmatch(task) and all(node == where[task] for node, _ in places)
        restarts = journals.get(where[task], "").count(f"starting {task}: {RESTART}") if may_restart else 0
        if count > 1 + restarts:
            faults.append(f"task {task} was executed {count} times: {', '.join(f'{node} at {at}' for node, at in places)}")
    ended: dict[str, str] = {}
    launched: set[str] = set()
    wanted = {job.name: job for job in jobs}
    for index in sorted(entries):
        for event in entries[index]:
            if event["type"] != "task-changed":
                continue
            task, state = event["task"], event["state"]
            is_new = task not in launched
            launched.add(task)
            if task in ended:
                faults.append(f"task {task} had terminated ({ended[task]}) and continues at index {index}: {event}")
            if state in TERMINAL:
                ended[task] = state
            found = TASK.fullmatch(task)
            if not found or found["job"] not in wanted:
                continue
            attempt, job = int(found["attempt"]), wanted[found["job"]]
            if is_new and attempt > 0:
                previous = f"ct:{found['ms']}:{attempt - 1}:{found['job']}:"
                if previous in launched and ended.get(previous) in (None, "finished", "killed"):
                    faults.append(
                        f"task {task} is launched at index {index}, but the previous attempt is {ended.get(previous) or 'still active'}"
                    )
            if state == "finished":
                if attempt < job.good_attempt:
                    faults.append(f"task {task} is reported as successful, but its program fails in that attempt: {event}")
                if task not in executed:
                    faults.append(f"task {task} is reported as successful, but no node executed it: index {index}: {event}")
                elif where[task] != event["node"]:
                    faults.append(f"task {task} succeeded on {event['node']}, but {where[task]} executed it")
    for task in executed.keys() - launched:
        faults.append(f"task {task} was executed on {where[task]}, but never launched")
    return faults


def dependents(entries: dict[int, list[dict]], job: Job) -> list[str]:
    """Checks that a dependent job starts exactly when all its parents have succeeded since its last start."""
    faults = []
    counts = dict.fromkeys(job.parents, 0)
    started, live = set(), set()
    last = 0
    for index in sorted(entries):
        for event in entries[index]:
            if event["type"] != "run-changed":
                continue
            if event["job"] in counts and event["state"] == "finished":
                counts[event["job"]] += 1
                last = index
            if event["job"] != job.name:
                continue
            if event["run"] not in started:
                started.add(event["run"])
                if not all(counts.values()):
                    faults.append(
                        f"run {event['run']} starts at index {index}, but since the last start "
                        f"its parents succeeded {counts} times"
                    )
                counts = dict.fromkeys(job.parents, 0)
            live.add(event["run"])
            if event["state"] not in ("queued", "active", "ending"):
                live.discard(event["run"])
    if all(counts.values()) and not live:
        faults.append(f"job {job.name} did not start after its parents had succeeded {counts} times, most recently at index {last}")
    return faults


# Apps.

WANTED = re.compile(r"version (\S+), (\d+) instances? wanted")
REPLACED = "told to end: a new version replaces it"


class AppState:
    """The tasks of an app according to the events up to an index."""

    def __init__(self):
        self.instances = 0
        # Task -> state, of the active tasks.
        self.tasks: dict[str, str] = {}
        self.ending: set[str] = set()
        # The tasks that were launched with the current configuration.
        self.current: set[str] = set()

    def running(self) -> set[str]:
        return {task for task, state in self.tasks.items() if state == "running"}

    def copy(self) -> "AppState":
        other = AppState()
        other.instances, other.tasks = self.instances, dict(self.tasks)
        other.ending, other.current = set(self.ending), set(self.current)
        return other


def health(entries: dict[int, list[dict]], app: str, seconds_of) -> list[str]:
    """Checks that a deployment never kills a running instance that the app's minimum needs, and that drover never launches an instance
    too many. Instances may be missing because of operators, crashes and unreachable nodes. So a decision is compared with the committed
    states of the last DECISION_SECONDS before its command, without the instances that drover had already decided to kill."""
    faults = []
    now, version = AppState(), None
    # Time of each entry, and the app's state after it.
    past: list[tuple[float, AppState]] = []
    for index in sorted(entries):
        events = [event for event in entries[index] if event.get("app") == app]
        if not events:
            continue
        before = now.copy()
        replaced: dict[float, set[str]] = defaultdict(set)
        for event in events:
            if event["type"] == "app-changed" and (found := WANTED.fullmatch(event.get("message", ""))):
                if now.instances == int(found[2]):
                    # The shepherd changes either the number of instances or the configuration.
                    now.current.clear()
                version, now.instances = found[1], int(found[2])
            if event["type"] != "task-changed":
                continue
            task, state = event["task"], event["state"]
            if state == "staging" and task not in now.tasks:
                # Until a new instance is up, a lost one is replaced by the old version. Earlier releases neither do nor report that.
                is_current = event.get("appVersion", version) == version
                faults += beyond(now, task, is_current, app, index)
                if is_current:
                    now.current.add(task)
            if state in TERMINAL:
                now.tasks.pop(task, None)
                now.ending.discard(task)
                continue
            now.tasks[task] = state
            if event.get("message", "").startswith("told to end: ") and task not in now.ending:
                now.ending.add(task)
                if event["message"] == REPLACED:
                    replaced[seconds_of(event["at"])].add(task)
        for at, victims in replaced.items():
            candidates = [state for time, state in past if time >= at - DECISION_SECONDS] + past_last(past, at)
            candidates.append(before)
            if not any(allows(state, victims, before.ending) for state in candidates):
                faults.append(
                    f"{app}: at index {index} drover kills {sorted(victims)} for a new version, which leaves less than "
                    f"{HEALTH_MIN:.0%} of {before.instances}: running {sorted(before.running())}, being killed {sorted(before.ending)}"
                )
        newest = max(seconds_of(event["at"]) for event in events)
        past.append((newest, now.copy()))
    return faults


def past_last(past, at: float) -> list[AppState]:
    """The newest state before the window. It was current at the start of the window."""
    older = [state for time, state in past if time < at - DECISION_SECONDS]
    return older[-1:]


def allows(state: AppState, victims: set[str], ending: set[str]) -> bool:
    """Whether the victims could be killed in that state. `ending`: the instances that were already being killed."""
    healthy = state.running() - ending
    remaining = healthy - victims
    return remaining == healthy or len(remaining) >= math.ceil(state.instances * HEALTH_MIN)


def beyond(now: AppState, task: str, is_current: bool, app: str, index: int) -> list[str]:
    """Reports a new or an old instance that is one too many of its kind, as two simultaneous leaders could cause."""
    same = now.current if is_current else now.tasks.keys() - now.current
    active = {each for each in same - now.ending if now.tasks.get(each) in ("staging", "starting", "running")}
    if len(active) < now.instances:
        return []
    return [f"{app}: at index {index} {task} is launched in addition to {sorted(active)}, but the app needs {now.instances} instances"]
