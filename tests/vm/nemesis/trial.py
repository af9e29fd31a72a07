"""A whole run: starts the cluster, clients and subscribers, alternates storms of faults and recovery, stops everything, and checks
the recorded history.
"""

import json
import threading
import time
import traceback
from pathlib import Path

import calm
import checks
import leaks
import report
import mover
import upgrade
import work
from cluster import BOOK, Cluster
from company import Shop, Shopkeeper
from diary import Diarist
from events import Follower, merged
from history import History
from lab.host import say
from nemesis import STORM_SECONDS, Nemesis
from registers import NEVER, AppRegister, JobRegister, Register, SetKeeper
from rehearser import PREFIX, Rehearser
from rewinds import seconds_of

APP_CLIENTS = 3
JOB_CLIENTS = 3


class Trial:
    def __init__(self, enclosure, arguments, place: Path):
        self.arguments = arguments
        self.place = place
        # They need cluster version 12.
        self.has_volumes = arguments.release != "b8d9ad82"
        self._log = open(place / "driver.log", "w")
        self.cluster = Cluster(enclosure, arguments.systemd, arguments.masters, arguments.agents, self.log, place, arguments.shop)
        self.history = History(place / "history.jsonl")
        self.followers: list[Follower] = []
        self.entries_seen = 0
        self.violations: list[dict] = []
        self.results: dict[str, str] = {}
        # The next slot of each scheduled job when its schedule was removed.
        self.caught_up: dict[str, float] = {}
        self.terms: set[int] = set()
        # Log index -> the first master that reported it, and the digest of its state.
        self.digests: dict[int, tuple[str, str]] = {}
        # Agent -> the lines of its journal about restarts without masters, each with its time.
        self.restarts: dict[str, set[str]] = {}

    def log(self, text: str, show: bool = False) -> None:
        print(f"{time.strftime('%H:%M:%S')} {text}", file=self._log, flush=True)
        if show:
            say(text)

    def run(self) -> int:
        try:
            self._run()
        except calm.NotRecovered as error:
            self._violate("recovery", str(error))
        except Exception:
            # A run that stops before its checks counts as failed.
            self._violate("the run itself", traceback.format_exc())
        facts = {
            "seed": self.arguments.seed,
            "systemd": self.arguments.systemd,
            "masters": self.arguments.masters,
            "agents": self.arguments.agents,
            "command": self._command(),
            "judged": self.results,
            "entries": self.entries_seen,
            "terms": f"{min(self.terms, default=0)}…{max(self.terms, default=0)}",
        }
        summary = report.summary(self.history, self.violations, facts)
        report.save(self.place, summary)
        say(report.text(summary))
        if self.violations:
            self._keep_journals()
        return 1 if self.violations else 0

    def _command(self) -> str:
        a = self.arguments
        only = f" --only {','.join(a.only)}" if a.only else ""
        release = f" --release {a.release}" if a.release else ""
        return (
            f"tests/vm/nemesis/run --minutes {a.minutes:g} --seed {a.seed} --systemd {a.systemd} "
            f"--masters {a.masters} --agents {a.agents}{only}{release}{' --shop' * a.shop}"
        )

    def _violate(self, promise: str, what: str) -> None:
        self.violations.append({"promise": promise, "what": what})
        say(f"VIOLATION ({promise}): {what}")

    def _run(self) -> None:
        say("starting the cluster")
        self.shop = Shop(self.cluster, self.arguments.seed) if self.arguments.shop else None
        self.cluster.bring_up(self.arguments.release)
        if self.shop:
            self.shop.begin()
        after = calm.holds(self.cluster)[self.cluster.leader().name]["applied"]
        self.ending, self.resting = threading.Event(), threading.Event()
        followers_end = threading.Event()
        masters = [(f"follower at {master.name}", master) for master in self.cluster.masters]
        self.followers = [
            Follower(name, self.cluster, after, followers_end, master)
            for name, master in [*masters, ("follower anywhere", None)]
        ]
        for follower in self.followers:
            follower.thread.start()
        work.begin(self.cluster, self.history)
        if self.has_volumes:
            mover.begin(self.cluster)
        if self.has_volumes and self.cluster.release:
            # With an agent of 0.1.0, a power cut before the directory is made needs an operator.
            self._wait("the volume exists on a node", lambda: mover.directories(self.cluster), bool)
        if self.cluster.release:
            upgrade.begin(self.cluster)
            self.anchors = self._wait(
                f"{upgrade.APP} runs", lambda: upgrade.invocations(self.cluster), lambda found: len(found) == len(self.cluster.agents)
            )
        changers = self._start_clients()
        nemesis = Nemesis(self.cluster, self.history, self.arguments.seed, self.arguments.only)
        self._storms(nemesis, changers)
        self._end_work()
        self._wait_for_followers()
        followers_end.set()
        self._check()

    def _start_clients(self):
        common = (self.cluster, self.history, self.ending, self.arguments.seed)
        apps, jobs = Register("apps"), Register("jobs")
        changers = [work.Shepherd("shepherd", *common), *([mover.Mover("mover", *common)] if self.has_volumes else [])]
        changers += [Shopkeeper(self.shop, "shopkeeper", *common), Diarist("diarist", *common), Rehearser("rehearser", *common)] if self.shop else []
        self.clients = [
            *(AppRegister(apps, f"a{number}", *common) for number in range(APP_CLIENTS)),
            *(JobRegister(jobs, f"j{number}", *common) for number in range(JOB_CLIENTS)),
            SetKeeper("s0", *common),
            SetKeeper("s1", *common),
            *changers,
        ]
        for client in self.clients:
            client.thread.start()
        return changers

    def _storms(self, nemesis: Nemesis, changers) -> None:
        end = self.history.now() + self.arguments.minutes * 60
        round_number = 0
        while self.history.now() < end:
            round_number += 1
            seconds = nemesis.storm_seconds()
            remaining = end - self.history.now()
            # Extend this storm if the remaining time is too short for another one.
            until = end if remaining < seconds + STORM_SECONDS[0] / 2 else self.history.now() + seconds
            if self.shop and not self.shop.is_rotated and end - until < self.arguments.minutes * 60 * 2 / 3:
                self.shop.rotate()
            is_upgrade = self.cluster.release and round_number == 1
            if is_upgrade:
                upgrade.storm(self.cluster, nemesis, until)
            elif self.shop and self.shop.is_loss_due(round_number):
                self.shop.lose_a_node(nemesis, round_number, self.arguments.only)
            else:
                nemesis.storm(until)
            if self.cluster.release:
                # Only equal releases have equal digests of a state.
                self.cluster.install(self.cluster.masters, None if round_number % 2 else self.cluster.release)
            for client in changers:
                client.rest()
            try:
                took = calm.recovered(self.cluster)
                self.history.add("recovered", seconds=took, round=round_number)
                for fault in self.shop.inspect(round_number)[:10] if self.shop else []:
                    self._violate("the shop", fault)
                self.history.add("used", **leaks.sample(self.cluster))
                faults, operations = len(self.history.of("fault")), len(self.history.of("op"))
                say(
                    f"  {self.history.now() / 60:5.1f} min  round {round_number}: {faults} faults, {operations} operations "
                    f"so far; recovered in {took:.1f} s"
                )
            finally:
                for client in changers:
                    client.go_on()
            if is_upgrade:
                found = upgrade.invocations(self.cluster)
                faults = [] if found == self.anchors else [f"the invocations were {self.anchors}, and are {found}"]
                self._record("an upgrade restarts no task", faults, f"{len(found)} instances kept their invocations")
            self._note_states()
            self._note_restarts()

    def _note_restarts(self) -> None:
        """A journal does not last a whole run: each power failure begins a new file, and journald deletes the oldest."""
        lines = f"journalctl --quiet --unit=droverd-agent --output=short-unix | grep -F '{checks.RESTART}'"
        for agent in self.cluster.agents:
            self.restarts.setdefault(agent.name, set()).update(self.cluster.on(agent, lines)[1].splitlines())

    def _note_states(self) -> None:
        """Requires that masters with the same applied index have the same state."""
        for name, state in calm.holds(self.cluster).items():
            self.terms.add(state["term"])
            other, digest = self.digests.setdefault(state["applied"], (name, state["digest"]))
            if digest != state["digest"]:
                self._violate("one state", f"{other} and {name} have different states at index {state['applied']}")

    def _end_work(self) -> None:
        """Stops the clients, waits until all due runs have finished and the schedules are removed, and until the cluster is idle."""
        self.ending.set()
        for client in self.clients:
            # A rehearsal may have just begun.
            client.thread.join(calm.RECOVERY_SECONDS if isinstance(client, Rehearser) else 60)
            if client.failure or client.thread.is_alive():
                raise RuntimeError(f"client {client.name} failed: {client.failure or 'it does not stop'}") from client.failure
        self._let_jobs_run_out()
        if self.shop:
            self.results["the shop"] = self.shop.end(self.history.of("op"))
        now = time.time()
        if self.has_volumes:
            self._wait("the volume is in use, and has no copy", lambda: mover.unsettled(self.cluster, now), lambda left: not left)
        try:
            took = calm.recovered(self.cluster, idle=True)
            self.results["idle at the end"] = (
                f"after {took:.1f} s: the desired instances, no other units, no other tasks in a ledger, one state on all masters"
            )
        except calm.NotRecovered as error:
            self._violate("idle at the end", str(error))
        self._note_states()

    def _let_jobs_run_out(self) -> None:
        """Waits until each job has started the runs of all slots so far, removes its schedule, and waits for the remaining runs.

        Each slot that was missed during the faults gets its own run. An overloaded machine may run them more slowly than new slots
        come, so later slots are not waited for.
        """
        now = time.time()
        for job in [job for job in work.JOBS if not job.parents]:
            self.caught_up[job.name] = self._wait(
                f"{job.name} has started the runs of all slots", lambda job=job: self._next_slot(job), lambda slot: slot > now - 2
            )
            status, answer = self.cluster.ask("POST", "/v1/scheduler/iso8601", job.definition(0) | {"schedule": NEVER})
            assert status < 300, (job.name, status, answer)
        self._wait("all runs have finished, also those of dependent jobs", self._unfinished, lambda unfinished: not unfinished)

    def _next_slot(self, job: work.Job) -> float:
        _, answer = self.cluster.ask("GET", f"/drover/v1/jobs/{job.name}")
        return seconds_of(answer["job"]["next"])

    def _unfinished(self) -> list[str]:
        """The runs that have not finished, and those of dependent jobs that have not started."""
        _, answer = self.cluster.ask("GET", "/drover/v1/jobs")
        entries, _, _ = merged([segment for follower in self.followers for segment in list(follower.segments)])
        late = [
            fault for job in work.JOBS if job.parents for fault in checks.dependents(entries, job) if "did not start" in fault
        ]
        return late + [f"{run['id']}, attempt {run['attempt']}" for job in answer["jobs"] for run in job.get("live") or []]

    def _wait(self, what: str, look, is_done):
        """Calls `look` until `is_done` accepts its result, and returns that. Fails when the result has not changed for too long."""
        previous = deadline = None
        end = time.monotonic() + 5 * calm.RECOVERY_SECONDS
        while True:
            seen = look()
            if is_done(seen):
                return seen
            if deadline is None or seen != previous:
                previous, deadline = seen, time.monotonic() + calm.RECOVERY_SECONDS
            if time.monotonic() > min(deadline, end):
                _, tasks = self.cluster.ask("GET", "/drover/v1/tasks")
                raise calm.NotRecovered(
                    f"no progress for {calm.RECOVERY_SECONDS} s, or not complete after five times as long: {what}; seen: {seen}; tasks: {json.dumps(tasks)}"
                )
            time.sleep(0.5)

    def _wait_for_followers(self) -> None:
        """Waits until all subscribers have received the last event."""

        def positions():
            return {follower.name: follower.position for follower in self.followers}

        try:
            what = "all subscribers of the event stream have received the last entry"
            self._wait(what, positions, lambda positions: len(set(positions.values())) == 1)
        except calm.NotRecovered as error:
            self._violate("event stream", str(error))
        for follower in self.followers:
            if follower.failure:
                raise RuntimeError(f"{follower.name} failed") from follower.failure

    def _check(self) -> None:
        say("checking the history")
        operations = self.history.of("op")
        segments = [segment for follower in self.followers for segment in follower.segments]
        entries, faults, unseen = merged(segments, has_two_releases=bool(self.arguments.release))
        self.entries_seen = len(entries)
        complete = not unseen
        note = "" if complete else f"; no subscriber received {unseen}, so checks that need all events are omitted"
        resyncs = sum(follower.resyncs for follower in self.followers)
        connections = sum(follower.connections for follower in self.followers)
        self._record("event stream", faults, f"{len(entries)} entries, {connections} connections, {resyncs} resyncs{note}")
        keys = {op["key"] for op in operations if op["key"].startswith(("app ", "job "))}
        checked = [op for op in operations if op["key"] in keys and op["outcome"] != "fail"]
        self._record("linearizable", checks.registers(operations), f"{len(keys)} registers, {len(checked)} operations")
        self._record(
            "acknowledged elements", checks.the_set(operations), f"{sum(op['key'] == 'set' for op in operations)} operations"
        )
        if self.has_volumes:
            changes = [event for events in entries.values() for event in events if event["type"] == "volume-changed"]
            changes = [event for event in changes if not event.get("app", "").startswith(PREFIX)]
            written, moved = mover.writes(self.cluster), sum(event["state"] == "moved" for event in changes)
            self._record("one volume, one writer", mover.check(written, changes), f"{len(written)} writes, {moved} moves")
        if len(used := self.history.of("used")) >= leaks.SAMPLES_MIN:
            self._record("no leak", *leaks.check(used))
        elif self.shop:
            self._violate("the run itself", f"the check for leaks needs {leaks.SAMPLES_MIN} rounds, and there were {len(used)}")
        else:
            say(f"  leaks are not checked: that needs {leaks.SAMPLES_MIN} rounds, and there were {len(used)}")
        if not complete:
            # Without the checks, the run proves nothing.
            self._violate("the run itself", f"no subscriber received the events of {unseen}")
            return
        self._check_jobs(entries)
        if self.shop:
            events = [event for index in sorted(entries) for event in entries[index]]
            (self.place / "events.jsonl").write_text("".join(f"{json.dumps(event)}\n" for event in events))
            for promise, (faults, what) in self.shop.check(events, self.history).items():
                self._record(promise, faults, what)
        for app in work.FLEETS:
            self._record(
                f"health of {app}", checks.health(entries, app, seconds_of), "every decision to kill or launch an instance"
            )

    def _check_jobs(self, entries: dict) -> None:
        first = {record["name"]: record["first_slot"] for record in self.history.of("job")}
        for job in work.JOBS:
            started = {
                event["run"]
                for events in entries.values()
                for event in events
                if event.get("job") == job.name and event.get("run")
            }
            if job.parents:
                self._record(f"runs of {job.name}", checks.dependents(entries, job), f"{len(started)} runs")
                continue
            faults = checks.slots(entries, job, first[job.name])
            last = f"{job.name}@{int((self.caught_up[job.name] - job.seconds) * 1000)}"
            if last not in started:
                faults.append(f"the next slot of job {job.name} is after {last}, but that run never started")
            self._record(f"slots of {job.name}", faults, f"{len(started)} runs, each slot once")
        books = {agent.name: book(self.cluster.on(agent, f"cat {BOOK}")[1]) for agent in self.cluster.agents}
        self._note_restarts()
        journals = {name: "\n".join(lines) for name, lines in self.restarts.items()}
        executed = sum(len(lines) for lines in books.values())
        again = sum(":0:" not in task for lines in books.values() for task, _ in lines if task.startswith("ct:"))
        self._record(
            "executed once",
            checks.attempts(entries, books, work.JOBS, journals),
            f"{executed} executions on the nodes, {again} of them retries",
        )

    def _record(self, promise: str, faults: list[str], what: str) -> None:
        self.results[promise] = what if not faults else f"{what}; {len(faults)} violations"
        for fault in faults[:10]:
            self._violate(promise, fault)

    def _keep_journals(self) -> None:
        for machine in self.cluster.machines:
            (self.place / f"{machine.name}.journal").write_text(machine.journal(200000))
        for agent in self.cluster.agents:
            (self.place / f"{agent.name}.book").write_text(self.cluster.on(agent, f"cat {BOOK}")[1])


def book(text: str) -> list[tuple[str, float]]:
    """The tasks that were executed on a node, with their times."""
    return [(line.split()[0], float(line.split()[1])) for line in text.splitlines()]
