"""Tests that each check accepts a good history, and rejects it after one change."""

import unittest

import checks
import mover
from calm import tasks_of_ledger
from events import RESYNC, Frames, Segment, merged
from web import outcome
from work import Job

EVERY = Job("every", 5)
TWICE = Job("twice", 5, good_attempt=1)
ALONE = Job("alone", 5, concurrent=False)
AFTER = Job("after", 0, parents=("every", "alone"))
START = 1_000


def log(*events):
    """Log entries with one event each, starting at index 1."""
    return {index: [event | {"index": index}] for index, event in enumerate(events, 1)}


def run(job, slot, state, **more):
    return {"type": "run-changed", "job": job, "run": f"{job}@{slot}", "state": state, **more}


def whole(job, slot, end="finished"):
    return [run(job, slot, "queued"), run(job, slot, "active"), run(job, slot, end)]


def task(name, state, node="n4", **more):
    return {"type": "task-changed", "task": name, "state": state, "node": node, **more}


class Slots(unittest.TestCase):
    good = [*whole("every", 1_000_000), *whole("every", 1_005_000), *whole("every", 1_010_000)]

    def check(self, events, job=EVERY):
        return checks.slots(log(*events), job, START)

    def test_each_slot_once(self):
        self.assertEqual(self.check(self.good), [])
        retried = [run("every", 1_000_000, state) for state in ("queued", "active", "ending", "queued", "active", "finished")]
        self.assertEqual(self.check(retried), [])

    def test_violations_are_reported(self):
        for name, events, word in [
            ("a slot is missing", self.good[:3] + self.good[6:], "never started"),
            ("the first slot is missing", self.good[3:], "never started"),
            ("a slot fires again", self.good + whole("every", 1_005_000), "continues"),
            ("a second run for a slot has another id", self.good + whole("every", 1_005_001), "not slots"),
            ("a run fails", [*self.good, *whole("every", 1_015_000, "failed")], "finished as failed"),
            ("a run is active without being queued", [*self.good, run("every", 1_015_000, "active")], "does not start as queued"),
        ]:
            with self.subTest(name):
                self.assertIn(word, " ".join(self.check(events)))

    def test_runs_without_concurrency_do_not_overlap(self):
        overlapping = [run("alone", 1_000_000, "queued"), run("alone", 1_005_000, "queued")]
        self.assertIn("overlap", " ".join(self.check(overlapping, ALONE)))
        overlapping = [event | {"job": "every", "run": event["run"].replace("alone", "every")} for event in overlapping]
        self.assertEqual(self.check(overlapping, EVERY), [])


class Attempts(unittest.TestCase):
    first, second = "ct:1000000:0:twice:", "ct:1000000:1:twice:"
    good = [
        task(first, "staging"),
        task(first, "running"),
        task(first, "failed"),
        task(second, "staging"),
        task(second, "finished"),
    ]
    books = {"n4": [(first, 1.0), (second, 2.0)], "n5": []}

    def check(self, events, books):
        return checks.attempts(log(*events), books, [TWICE], {})

    def test_only_an_instance_is_restarted_and_only_as_often_as_its_node_says(self):
        for name, nodes, said_on, is_good in [
            ("web.1", ["n4", "n4"], "n4", True),
            ("web.1", ["n4", "n4", "n4"], "n4", False),
            ("web.1", ["n4", "n4"], "n5", False),
            ("web.1", ["n4", "n5"], "n5", False),
            (self.first, ["n4", "n4"], "n4", False),
        ]:
            books = {node: [(name, 1.0)] * nodes.count(node) for node in nodes}
            faults = checks.attempts(log(task(name, "staging")), books, [], {said_on: f"starting {name}: {checks.RESTART}"})
            self.assertEqual(not faults, is_good, (name, nodes, said_on))

    def test_each_executed_once(self):
        self.assertEqual(self.check(self.good, self.books), [])

    def test_violations_are_reported(self):
        first, second = self.first, self.second
        for name, events, books, word in [
            ("executed twice on a node", self.good, {"n4": [(first, 1.0), (first, 1.5), (second, 2.0)]}, "executed 2 times"),
            ("executed on two nodes", self.good, {**self.books, "n5": [(second, 3.0)]}, "executed 2 times"),
            ("a success that no node executed", self.good, {"n4": [(first, 1.0)]}, "no node executed"),
            ("a success on another node", self.good, {"n4": [(first, 1.0)], "n5": [(second, 2.0)]}, "n5 executed it"),
            ("executed and never launched", self.good[:3], self.books, "never launched"),
            ("retried while still active", [*self.good[:2], *self.good[3:]], self.books, "still active"),
            (
                "retried after a success",
                [*self.good[:2], task(first, "finished"), *self.good[3:]],
                self.books,
                "is finished",
            ),
            ("active after a terminal state", [*self.good, task(second, "running")], self.books, "continues"),
            (
                "a failure reported as a success",
                [*self.good[:2], task(first, "finished")],
                {"n4": [(first, 1.0)]},
                "fails in that attempt",
            ),
        ]:
            with self.subTest(name):
                self.assertIn(word, " ".join(self.check(events, books)))


class Dependents(unittest.TestCase):
    both = [*whole("every", 1), *whole("alone", 2)]

    def test_after_both_and_only_then(self):
        child = whole("after", 3)
        self.assertEqual(checks.dependents(log(*self.both, *child), AFTER), [])
        self.assertIn("its parents succeeded", checks.dependents(log(*self.both[:3], *child, *self.both[3:]), AFTER)[0])
        self.assertIn("its parents succeeded", checks.dependents(log(*self.both, *child, *whole("after", 4)), AFTER)[0])
        self.assertIn("did not start", checks.dependents(log(*self.both), AFTER)[0])


class Health(unittest.TestCase):
    @staticmethod
    def app(instances):
        return {"type": "app-changed", "app": "/a", "at": 0.0, "message": f"version 2026, {instances} instances wanted"}

    @staticmethod
    def change(name, state, at, message=""):
        return task(name, state, app="/a", at=at, message=message)

    def running(self, *names):
        return [self.change(name, state, 1.0) for name in names for state in ("staging", "running")]

    def check(self, *events):
        return checks.health(log(*events), "/a", lambda at: at)

    def test_the_minimum_stays_up(self):
        four = [self.app(4), *self.running("a", "b", "c", "d")]
        end = [self.change(name, "running", 100.0, checks.REPLACED) for name in "abc"]
        self.assertEqual(self.check(*four, *end[:2]), [])
        self.assertIn("less than", self.check(*four, *end)[0])
        # An instance may fail at the same time as the decision.
        lost = self.change("d", "failed", 99.9)
        self.assertEqual(self.check(*four, lost, *end[:2]), [])
        # The decision must consider an earlier failure.
        lost = self.change("d", "failed", 10.0)
        self.assertIn("less than", self.check(*four, lost, *end[:2])[0])
        # An operator may kill any instance.
        gone = [self.change(name, "killed", 50.0) for name in "abcd"]
        self.assertEqual(self.check(*four, *gone), [])
        # A leader must consider the instances that it, or an earlier leader, has decided to kill.
        later = self.change("c", "running", 100.5, checks.REPLACED)
        self.assertIn("less than", self.check(*four, *end[:2], later)[0])

    def test_no_instance_too_many(self):
        two = [self.app(2), *self.running("a", "b")]
        self.assertEqual(self.check(*two), [])
        self.assertIn("needs 2 instances", self.check(*two, self.change("c", "staging", 2.0))[0])
        self.assertEqual(self.check(*two, self.change("b", "unreachable", 2.0), self.change("c", "staging", 2.0)), [])
        self.assertEqual(self.check(*two, self.app(2), self.change("c", "staging", 2.0)), [])

    def test_only_a_lost_old_instance_is_replaced_by_the_old_version(self):
        both = [self.app(1), *self.running("old"), self.app(1), self.change("new", "staging", 2.0)]
        lost = self.change("old", "failed", 3.0)
        old, new = ({**self.change("c", "staging", 4.0), "appVersion": version} for version in ("2025", "2026"))
        self.assertEqual(self.check(*both, lost, old), [])
        self.assertIn("in addition to ['old']", self.check(*both, old)[0])
        self.assertIn("in addition to ['new']", self.check(*both, lost, new)[0])


def op(begin, end, op, value=None, outcome="ok", key="set", **more):
    return {"begin": begin, "end": end, "op": op, "value": value, "outcome": outcome, "key": key, "client": "c", **more}


class Sets(unittest.TestCase):
    def test_acknowledged_elements_exist_and_removed_ones_do_not(self):
        good = [
            op(0, 1, "add", "x"),
            op(0, 9, "add", "y", "info"),
            op(2, 3, "list", ["x"]),
            op(4, 5, "remove", "x"),
            op(6, 7, "list", ["y"]),
        ]
        self.assertEqual(checks.the_set(good), [])
        for name, bad, word in [
            ("lost", [good[0], op(2, 3, "list", [])], "missing"),
            ("exists again after its removal", [*good[:4], op(6, 7, "list", ["x"])], "must not exist"),
            ("never added", [op(0, 1, "list", ["z"])], "no client added"),
            ("rejected, but exists", [op(0, 1, "add", "x", "fail"), op(2, 3, "list", ["x"])], "must not exist"),
            ("exists before it was added", [op(0, 1, "list", ["x"]), op(2, 3, "add", "x")], "must not exist"),
            ("missing when it was removed", [good[0], op(2, 3, "remove", "x", "fail", absent=True)], "did not exist when it was removed"),
            ("deleted by a removal that failed", [good[0], op(2, 3, "remove", "x", "fail"), op(4, 5, "list", [])], "missing"),
        ]:
            with self.subTest(name):
                self.assertIn(word, " ".join(checks.the_set(bad)))


class Registers(unittest.TestCase):
    def test_a_failed_operation_has_no_effect(self):
        key = "app a-0"
        good = [op(0, 1, "write", "x", key=key), op(2, 3, "write", "y", "fail", key=key), op(4, 5, "read", "x", key=key)]
        self.assertEqual(checks.registers(good), [])
        self.assertIn("not linearizable", checks.registers([*good, op(6, 7, "read", "y", key=key)])[0])
        lost = op(2, 3, "write", "y", "info", key=key)
        self.assertEqual(checks.registers([good[0], lost, op(6, 7, "read", "y", key=key)]), [])


class Streams(unittest.TestCase):
    def segment(self, follower, after, *indexes):
        segment = Segment(follower, after)
        segment.entries = [(index, [{"index": index, "type": "x"}]) for index in indexes]
        return segment

    def test_all_subscribers_receive_the_same(self):
        entries, faults, unseen = merged([self.segment("a", 0, 1, 3, 4, 6), self.segment("b", 2, 3, 4)])
        self.assertEqual((sorted(entries), faults, unseen), ([1, 3, 4, 6], [], []))
        for name, segments, word in [
            ("a gap", [self.segment("a", 0, 1, 3, 4), self.segment("b", 0, 1, 4)], "did not receive index 3"),
            ("twice", [self.segment("a", 0, 1, 1)], "after index 1"),
            ("backwards", [self.segment("a", 0, 3, 1)], "after index 3"),
            ("repeated after resuming", [self.segment("a", 5, 5)], "after index 5"),
        ]:
            with self.subTest(name):
                self.assertIn(word, " ".join(merged(segments)[1]))
        other = self.segment("b", 0, 1)
        other.entries[0][1][0]["type"] = "y"
        self.assertIn("b received", merged([self.segment("a", 0, 1), other])[1][0])
        self.assertEqual(merged([self.segment("a", 0, 1, 3), self.segment("a", 8, 9)])[2], [(3, 8)])

    def test_frames_belong_to_the_next_id(self):
        frames, taken = Frames(), []
        lines = [
            ": hello",
            "",
            "event: x",
            'data: {"a": 1}',
            "",
            "id: 7",
            "event: y",
            'data: {"b": 2}',
            "",
            "id: 9",
            "event: resync",
            "data: {}",
            "",
        ]
        for line in lines:
            taken.append(frames.take(line))
        self.assertEqual([entry for entry in taken if entry], [(7, [{"a": 1}, {"b": 2}]), (9, [RESYNC])])


class Small(unittest.TestCase):
    def test_outcomes(self):
        for status, answer, expected in [
            (200, {}, "ok"),
            (409, {"message": "locked"}, "fail"),
            (503, {"message": "Could not determine the current leader"}, "fail"),
            (503, {"error": "no master leads at the moment: a majority of the masters must be up"}, "fail"),
            (504, {"message": "it is unknown whether it took effect"}, "info"),
            (502, {"message": "the leader does not answer"}, "info"),
            (500, "?", "info"),
        ]:
            self.assertEqual(outcome(status, answer), expected, answer)

    def test_a_ledger_is_parsed(self):
        lines = [
            '{"record": "opened", "format": 1, "agent": "a"}',
            '{"record": "assigned", "generation": 3, "full": true, "tasks": [{"id": "t1"}, {"id": "t2"}], "removed": []}',
            '{"record": "forgotten", "task": "t1", "at": 1}',
            '{"record": "task", "id": "t3", "task": {}}',
        ]
        self.assertEqual(tasks_of_ledger("\n".join(lines)), ["t2", "t3"])


class Volume(unittest.TestCase):
    def test_lengths_rise_and_tasks_follow_each_other(self):
        def faults(text, *events):
            written = [mover.Write(at, word[0], int(word[1:])) for at, word in enumerate(text.split())]
            return [fault.split(":")[0] for fault in mover.check(written, list(events))]

        self.assertEqual(faults("a1 a2 b4 c5", {"state": "moved"}), [])
        self.assertEqual(faults("a1 a2 b1"), ["data is lost"])
        self.assertEqual(faults("a1 b2 a3"), ["two writers"])
        self.assertEqual(faults("a1", {"state": "deleted"}), ["the volume was deleted"])


if __name__ == "__main__":
    unittest.main()
