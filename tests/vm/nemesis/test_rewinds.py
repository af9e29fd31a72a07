import unittest
from datetime import UTC, datetime
from math import inf

import rewinds
from lineage import Rewind
from rewinds import Notice, Request

APP = "/db"


def event(at, kind, state, **more):
    return {"at": datetime.fromtimestamp(at, UTC).isoformat(), "type": f"{kind}-changed", "state": state, "app": APP, "node": "n4"} | more


class Case(unittest.TestCase):
    def check(self, events, fault, notices=(), requests=None):
        found, faults = rewinds.find(events, APP, list(notices), requests)
        self.assertEqual([fault in text for text in faults], [True] if fault else [], faults)
        return found


class Failovers(Case):
    EVENTS = [event(100, "node", "unreachable"), event(150, "volume", "promoted", node="n5")]

    def test_the_data_is_that_of_the_problem_and_the_next_instance_writes_it(self):
        others = [event(151, "task", "staging", oneOff="prefetch"), event(152, "task", "staging", app="/web"), event(153, "task", "killed")]
        found = self.check([*self.EVENTS, *others, event(154, "task", "staging")], None, [Notice(APP, 150, "n4", 90)])
        self.assertEqual(found, [Rewind(rewinds.FAILOVER, 150, 90, 150, 154, "n4")])

    def test_a_failover_is_reported(self):
        self.check(self.EVENTS, "no problem", [Notice("/other", 150, "n4", 90), Notice(APP, 50, "n4", 10)])

    def test_an_old_standby_is_not_promoted(self):
        self.check(self.EVENTS, None, [Notice(APP, 150, "n4", 100 - rewinds.AGE_MAX)])
        self.check(self.EVENTS, "the limit", [Notice(APP, 150, "n4", 99 - rewinds.AGE_MAX)])

    def test_the_leader_waits_for_the_lease_again_after_the_node_was_up(self):
        events = [self.EVENTS[0], event(110, "node", "up"), event(130, "node", "unreachable"), self.EVENTS[1]]
        self.check(events, "its lease may still last", [Notice(APP, 150, "n4", 90)])


class AutomaticReturns(Case):
    def test_the_last_copy_returns(self):
        events = [event(5, "volume", "kept"), event(6, "health", "healthy"), event(10, "volume", "kept"), event(30, "volume", "adopted")]
        self.assertEqual(self.check(events, None), [Rewind(rewinds.AUTOMATIC, 30, 10, 10)])

    def test_nothing_returns_after_a_ready_instance_or_without_a_copy(self):
        self.check([event(10, "volume", "kept"), event(12, "health", "healthy"), event(30, "volume", "adopted")], "by itself after")
        self.check([event(30, "volume", "adopted")], "never kept")

    def test_nothing_returns_after_a_failover(self):
        events = [event(10, "volume", "kept"), *Failovers.EVENTS, event(160, "volume", "adopted")]
        self.check(events, "by itself after", [Notice(APP, 150, "n4", 90)])


class RequestedReturns(Case):
    EVENTS = [event(5, "volume", "kept"), event(11, "volume", "kept"), event(20, "volume", "kept"), event(30, "volume", "adopted")]

    def test_the_requested_copy_returns_also_without_a_response(self):
        for end in 31, inf:
            self.assertEqual(self.check(self.EVENTS, None, requests=[Request(29, end, 10)]), [Rewind(rewinds.REQUESTED, 30, 10, 11)])

    def test_each_return_needs_a_request(self):
        self.check(self.EVENTS, "without a request", requests=[Request(31, inf, 10)])
        self.check([*self.EVENTS, event(40, "volume", "adopted")], "without a request", requests=[Request(29, inf, 10)])

    def test_a_confirmed_request_returns_data(self):
        self.check([], "has returned no data", requests=[Request(29, 31, 10)])
