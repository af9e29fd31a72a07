//! Merges the lines of several nodes in the order of their times. Without I/O and clock: the caller passes in lines and the current time.
//!
//! The lines of one node stay in the order in which it sent them. The merger buffers at most one batch of each node and requests the next one
//! when it has returned the last line, so a node that is ahead of others does not fill the memory.

use drover_api::agent::{LogLine, LogNote};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// How long a new line waits for older lines of other nodes.
const REORDER_TIMEOUT: Duration = Duration::from_millis(250);

/// Buffers lines and returns them in order.
#[derive(Debug, Default)]
pub(super) struct LineMerger {
    nodes: BTreeMap<usize, Node>,
    /// The time of the first buffered line of each node.
    first_lines: BTreeSet<(LineTime, usize)>,
    /// Nodes without a buffered line, whose next batch has to be read.
    to_read: Vec<usize>,
    /// Whether any node has no buffered line.
    is_any_empty: bool,
    /// Whether any of these nodes has not sent all of its old lines.
    is_any_behind: bool,
    /// Number of old lines at the start of the stream; `None`: all.
    old_lines_wanted: Option<u64>,
    /// Number of old lines to skip, because each node sends `old_lines_wanted` lines. `None` until every node has started.
    surplus: Option<u64>,
}

/// Milliseconds, and the microseconds within.
type LineTime = (i64, u32);

#[derive(Debug, Default)]
struct Node {
    lines: VecDeque<LogLine>,
    /// When the last batch arrived, by the monotonic clock.
    received_at: Duration,
    /// It has not sent all lines that its journal had at the start. Other nodes wait for these, however long it takes.
    is_behind: bool,
    /// How many old lines it sends, if the number is limited.
    old_lines: Option<u64>,
}

/// What the caller has to do next.
#[derive(Debug, PartialEq)]
pub(super) enum Next {
    /// Send this line.
    Line(Box<LogLine>),
    /// Read the next batch of this node.
    Read(usize),
    /// Wait for a batch, or until this time of the monotonic clock.
    Wait(Option<Duration>),
}

impl LineMerger {
    /// For a stream that begins with the given number of old lines, or with all of them.
    pub(super) fn new(old_lines_wanted: Option<u64>) -> Self {
        Self { old_lines_wanted, ..Self::default() }
    }

    /// Adds a node. The others wait until it has sent its old lines.
    pub(super) fn add_node(&mut self, node: usize) {
        self.nodes.insert(node, Node { is_behind: true, ..Node::default() });
        self.to_read.push(node);
        self.update_flags();
    }

    /// Adds the batch that was read from a node.
    pub(super) fn add_lines(&mut self, node: usize, lines: Vec<LogLine>, now: Duration) {
        let Some(state) = self.nodes.get_mut(&node) else { return };
        state.received_at = now;
        for line in lines {
            match line.note {
                Some(LogNote::Begins(old_lines)) => state.old_lines = old_lines,
                Some(LogNote::Opens) => {}
                Some(LogNote::CaughtUp) => state.is_behind = false,
                _ => state.lines.push_back(line),
            }
        }
        match state.lines.front() {
            Some(first) => _ = self.first_lines.insert((time_of(first), node)),
            None => self.to_read.push(node),
        }
        self.update_flags();
    }

    /// Prepares for another attempt to read from a node, after its connection broke. With `is_behind` the others wait for the lines that it has
    /// not sent; otherwise they continue without it.
    pub(super) fn reset_node(&mut self, node: usize, is_behind: bool) {
        if let Some(state) = self.nodes.get_mut(&node) {
            state.is_behind = is_behind;
            if !is_behind {
                // Its old lines will not come, so they do not count towards the surplus.
                state.old_lines = None;
            }
            self.to_read.push(node);
            self.update_flags();
        }
    }

    /// Removes a node that will send no more lines.
    pub(super) fn remove_node(&mut self, node: usize) {
        self.nodes.remove(&node);
        self.update_flags();
    }

    /// Whether all nodes have sent their last line.
    pub(super) fn is_complete(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Whether every node has sent its old lines.
    pub(super) fn has_caught_up(&self) -> bool {
        self.nodes.values().all(|node| !node.is_behind)
    }

    /// What to do next. `time` is the time of day in milliseconds, `now` that of the monotonic clock.
    pub(super) fn next(&mut self, time: i64, now: Duration) -> Next {
        loop {
            if let Some(node) = self.to_read.pop() {
                return Next::Read(node);
            }
            let Some(&(line_time, node)) = self.first_lines.first() else { return Next::Wait(None) };
            if self.is_any_behind {
                return Next::Wait(None);
            }
            let surplus = self.surplus();
            let state = self.nodes.get_mut(&node).expect("first_lines has known nodes only");
            let due = state.received_at + REORDER_TIMEOUT;
            let is_old = i128::from(time) - i128::from(line_time.0) >= REORDER_TIMEOUT.as_millis().cast_signed();
            if self.is_any_empty && !is_old && now < due {
                return Next::Wait(Some(due));
            }
            let line = state.lines.pop_front().expect("a node in first_lines has a line");
            self.first_lines.pop_first();
            match state.lines.front() {
                Some(next) => _ = self.first_lines.insert((time_of(next), node)),
                None => {
                    self.to_read.push(node);
                    self.update_flags();
                }
            }
            if surplus == 0 {
                return Next::Line(Box::new(line));
            }
            self.surplus = Some(surplus - u64::from(line.note.is_none()));
        }
    }

    /// The number of lines to skip.
    fn surplus(&mut self) -> u64 {
        let total = || self.nodes.values().filter_map(|node| node.old_lines).sum::<u64>();
        *self.surplus.get_or_insert_with(|| self.old_lines_wanted.map_or(0, |wanted| total().saturating_sub(wanted)))
    }

    fn update_flags(&mut self) {
        let empty = || self.nodes.values().filter(|node| node.lines.is_empty());
        (self.is_any_empty, self.is_any_behind) = (empty().next().is_some(), empty().any(|node| node.is_behind));
    }
}

fn time_of(line: &LogLine) -> LineTime {
    (line.at_ms, line.at_us)
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG_AGO: i64 = 1_000;
    const NOW: i64 = 1_000_000;

    fn line(at_ms: i64, message: &str) -> LogLine {
        LogLine { at_ms, message: message.into(), ..LogLine::default() }
    }

    fn note(note: LogNote) -> LogLine {
        LogLine { note: Some(note), ..LogLine::default() }
    }

    /// The lines that can be sent now, the nodes to read from, and how long to wait.
    fn out(merger: &mut LineMerger, now: Duration) -> (Vec<String>, Vec<usize>, Option<Duration>) {
        let (mut lines, mut asked) = (Vec::new(), Vec::new());
        loop {
            match merger.next(NOW, now) {
                Next::Line(line) => lines.push(line.message),
                Next::Read(node) => asked.push(node),
                Next::Wait(until) => return (lines, asked, until),
            }
        }
    }

    fn texts(lines: &[&str]) -> Vec<String> {
        lines.iter().map(|line| (*line).to_owned()).collect()
    }

    #[test]
    fn old_lines_are_in_order_however_late_a_node_is() {
        let mut merger = LineMerger::new(None);
        merger.add_node(0);
        merger.add_node(1);
        assert_eq!(out(&mut merger, Duration::ZERO), (vec![], vec![1, 0], None));
        merger.add_lines(0, vec![line(LONG_AGO, "a"), line(LONG_AGO + 2, "c"), line(LONG_AGO + 4, "e")], Duration::ZERO);
        assert_eq!(out(&mut merger, Duration::from_secs(3600)), (vec![], vec![], None), "node 1 may have older ones");
        merger.add_lines(1, vec![line(LONG_AGO + 1, "b"), line(LONG_AGO + 3, "d")], Duration::from_secs(3600));
        assert_eq!(out(&mut merger, Duration::from_secs(3600)), (texts(&["a", "b", "c", "d"]), vec![1], None));
        merger.remove_node(1);
        assert_eq!(out(&mut merger, Duration::from_secs(3600)), (texts(&["e"]), vec![0], None));
        assert!(!merger.is_complete());
        merger.remove_node(0);
        assert!(merger.is_complete());
    }

    #[test]
    fn a_nodes_lines_keep_their_order_when_its_clock_is_set_back() {
        let mut merger = LineMerger::new(None);
        merger.add_node(0);
        merger.add_lines(0, vec![line(50, "x"), line(50, "x"), line(20, "y"), line(50, "x")], Duration::ZERO);
        assert_eq!(out(&mut merger, Duration::ZERO).0, texts(&["x", "x", "y", "x"]));
    }

    #[test]
    fn a_new_line_waits_a_moment_for_nodes_without_lines() {
        let mut merger = LineMerger::new(None);
        for node in [0, 1] {
            merger.add_node(node);
            merger.add_lines(node, vec![note(LogNote::Opens)], Duration::ZERO);
            assert!(!merger.has_caught_up());
            merger.add_lines(node, vec![note(LogNote::Begins(None)), note(LogNote::CaughtUp)], Duration::ZERO);
        }
        assert!(merger.has_caught_up());
        let received_at = Duration::from_secs(1);
        merger.add_lines(0, vec![line(LONG_AGO, "old"), line(NOW, "new")], received_at);
        let (lines, _, until) = out(&mut merger, received_at);
        assert_eq!((lines, until), (texts(&["old"]), Some(received_at + REORDER_TIMEOUT)));
        merger.add_lines(1, vec![line(NOW - 1, "older")], received_at);
        assert_eq!(out(&mut merger, received_at + REORDER_TIMEOUT).0, texts(&["older", "new"]));
    }

    #[test]
    fn the_newest_lines_are_those_of_all_nodes_together() {
        let mut merger = LineMerger::new(Some(2));
        for node in [0, 1, 2] {
            merger.add_node(node);
        }
        merger.add_lines(0, vec![note(LogNote::Begins(Some(2))), line(1, "a"), line(4, "d")], Duration::ZERO);
        merger.add_lines(1, vec![note(LogNote::Begins(Some(2))), line(2, "b"), line(3, "c")], Duration::ZERO);
        assert_eq!(out(&mut merger, Duration::ZERO).0, texts(&[]), "node 2 has not started");
        merger.reset_node(2, false);
        assert_eq!(out(&mut merger, Duration::ZERO).0, texts(&["c"]));
        merger.add_lines(1, vec![note(LogNote::CaughtUp)], Duration::ZERO);
        assert_eq!(out(&mut merger, Duration::ZERO).0, texts(&["d"]));
    }

    #[test]
    fn lines_that_never_come_replace_no_others() {
        let mut merger = LineMerger::new(Some(2));
        for node in [0, 1] {
            merger.add_node(node);
        }
        merger.add_lines(0, vec![note(LogNote::Begins(Some(2)))], Duration::ZERO);
        merger.add_lines(1, vec![note(LogNote::Begins(Some(2))), line(1, "a"), line(2, "b")], Duration::ZERO);
        assert_eq!(out(&mut merger, Duration::ZERO).0, texts(&[]), "node 0 has not sent its lines");
        merger.reset_node(0, false);
        assert_eq!(out(&mut merger, Duration::ZERO).0, texts(&["a", "b"]));
    }
}
