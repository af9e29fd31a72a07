"""Runs scenarios in several labs in parallel, and repeats those that have failed."""

import os
import selectors
import signal
import time
from dataclasses import replace

from . import scenarios, turns
from .host import say
from .room import SAMPLE_SECONDS, Room
from .stage import Options, StageProcess
from .turns import Queue, Result


class Runner:
    """Gives the scenarios of a queue to parallel labs, and collects the results."""

    def __init__(self, options: Options, open_lab=StageProcess, room: Room | None = None):
        self.interrupted = False
        self._options = options
        self._open_lab = open_lab
        self._room = room or Room()
        self._labs: list[StageProcess] = []
        signal.signal(signal.SIGINT, self._interrupt)
        signal.signal(signal.SIGTERM, self._interrupt)

    def _interrupt(self, number: int, _) -> None:
        self.interrupted = True
        # The labs receive SIGINT from the terminal themselves.
        if number == signal.SIGTERM:
            for lab in self._labs:
                os.kill(lab.pid, signal.SIGTERM)

    def play(self, queue: Queue, versions: list[str], again: bool = False, limit: int | None = None) -> list[Result]:
        """Runs the scenarios of the queue in at most one lab for each item of `versions`; a version may occur more than once. The labs start
        in this order, as the load and `limit` allow. Scenarios that remain in the queue could not run."""
        results = []
        # The labs that may start: the version, and the prefix of the output.
        spare = [(version, f"{version}{chr(ord('a') + number)} " if len(versions) > 1 else "") for number, version in enumerate(versions)]
        with selectors.DefaultSelector() as selector:
            while True:
                spare = [(version, prefix) for version, prefix in spare if queue.count_for(version) and not self.interrupted]
                while self._room.change(len(self._labs)) > 0 and spare and len(self._labs) != limit:
                    version, prefix = spare.pop(0)
                    lab = self._open_lab(version, replace(self._options, prefix=prefix, again=again))
                    self._labs.append(lab)
                    selector.register(lab, selectors.EVENT_READ)
                    self._room.note_change()
                if not self._labs:
                    return results
                for key, _ in selector.select(SAMPLE_SECONDS):
                    lab = key.fileobj
                    free = lab.read()
                    if free:
                        if free["result"]:
                            results.append(Result(**free["result"]))
                        if free["result"] and self._room.change(len(self._labs)) < 0:
                            say(f"{lab.options.prefix}  this lab pauses: the processors are overloaded")
                            lab.play(None)
                            spare.insert(0, (lab.systemd, lab.options.prefix))
                            self._room.note_change()
                        else:
                            lab.play(None if self.interrupted else queue.take(lab.systemd, free["shape"]))
                        continue
                    selector.unregister(lab)
                    self._labs.remove(lab)
                    lab.end()
                    if lab.scenario and not self.interrupted:
                        say(f"the lab with systemd {lab.systemd} stopped while it ran {lab.scenario.name}")
                        results.append(Result(lab.scenario.name, lab.systemd, False, time.monotonic() - lab.since))
                        spare.insert(0, (lab.systemd, lab.options.prefix))

    def play_again(self, results: list[Result]) -> list[Result]:
        """Repeats the failed scenarios, one after the other, with nothing in parallel."""
        second: list[Result] = []
        for failed in [result for result in results if not result.passed]:
            if self.interrupted or not turns.is_worth_trying(second):
                break
            say(f"\n{failed.name} failed on systemd {failed.systemd}; repeating it alone:")
            second += self.play(Queue([scenarios.named(failed.name)], [failed.systemd]), [failed.systemd], again=True)
        return second
