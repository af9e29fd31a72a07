//! Constraints: decides which agents may run one more task of an app or a job, considering where its other tasks run.

use crate::model::apps::app::{Constraint, Failures, Operator};
use crate::model::cluster::agent::Agent;
use crate::model::ids::AgentId;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A constraint with its regular expression compiled.
#[derive(Debug, Clone)]
pub struct CompiledConstraint {
    constraint: Constraint,
    pattern: Option<regex::Regex>,
}

impl CompiledConstraint {
    /// Compiles a constraint. An invalid expression, which the API rejects, matches nothing.
    pub fn new(constraint: &Constraint) -> Self {
        let pattern = match constraint.operator {
            Operator::Like | Operator::Unlike => compile_whole(constraint.value.as_deref().unwrap_or_default()).ok(),
            _ => None,
        };
        Self { constraint: constraint.clone(), pattern }
    }

    /// Whether it depends on where the other tasks run.
    pub fn counts_tasks(&self) -> bool {
        self.constraint.operator.counts_tasks()
    }

    /// Whether it allows `agent` while there are no other tasks.
    pub fn allows_first_task(&self, agent: &Agent) -> bool {
        check(self, None, &TaskCounts::default(), agent).is_ok()
    }

    /// Whether it limits the number of tasks for each value.
    fn is_limit(&self) -> bool {
        matches!(self.constraint.operator, Operator::Unique | Operator::MaxPer)
    }

    /// Whether it is `GROUP_BY`.
    pub fn is_group_by(&self) -> bool {
        self.constraint.operator == Operator::GroupBy
    }
}

impl PartialEq for CompiledConstraint {
    fn eq(&self, other: &Self) -> bool {
        self.constraint == other.constraint
    }
}

impl Eq for CompiledConstraint {}

/// Formats it like in a definition: `rack MAX_PER 2`.
impl fmt::Display for CompiledConstraint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Constraint { field, operator, value } = &self.constraint;
        write!(f, "{field} {}", operator.as_str())?;
        value.as_deref().map_or(Ok(()), |value| write!(f, " {value}"))
    }
}

/// Compiles the regular expression of `LIKE` and `UNLIKE`, which must match a whole value.
///
/// # Errors
/// The expression is invalid or too large.
pub fn compile(expression: &str) -> Result<regex::Regex, regex::Error> {
    // It must be valid alone: `a)|(?:b` is only valid inside the group.
    build(expression)?;
    compile_whole(expression)
}

/// As [`compile`], for an expression in a definition, which was checked when it was written.
fn compile_whole(expression: &str) -> Result<regex::Regex, regex::Error> {
    // With `(?x)`, the expression may end in a comment, which would include the `)`. Then the first pattern is invalid.
    build(&format!("^(?:{expression})$")).or_else(|_| build(&format!("^(?:{expression}\n)$")))
}

fn build(pattern: &str) -> Result<regex::Regex, regex::Error> {
    regex::RegexBuilder::new(pattern).size_limit(1 << 20).build()
}

/// Number of tasks by attribute and value, for each attribute whose tasks a constraint counts.
type ByValue = BTreeMap<String, BTreeMap<String, u32>>;

fn count_values(by_value: &mut ByValue, agent: &Agent) {
    for (field, counts) in by_value {
        let Some(value) = agent.attribute(field) else { continue };
        match counts.get_mut(value) {
            Some(count) => *count += 1,
            None => _ = counts.insert(value.to_owned(), 1),
        }
    }
}

fn count_of(by_value: &ByValue, field: &str, value: &str) -> u32 {
    by_value.get(field).and_then(|counts| counts.get(value)).copied().unwrap_or(0)
}

/// The tasks of one app or job by attribute, and its recent failures by agent.
#[derive(Debug, Default, Clone)]
pub struct TaskCounts<'a> {
    /// The tasks that stay, for `CLUSTER` and `GROUP_BY`.
    by_value: ByValue,
    /// These and the tasks that leave, for `UNIQUE` and `MAX_PER`: a task holds its place until it has terminated.
    held: ByValue,
    failures_by_agent: BTreeMap<AgentId, Failures>,
    /// Agents that could run one more task if no constraint depended on the other tasks. Only set if there is a `GROUP_BY`.
    open: Vec<&'a Agent>,
    /// The values of the attribute on these agents, if one `GROUP_BY` is the only constraint that depends on other tasks.
    open_values: BTreeSet<&'a str>,
    /// For each constraint that is a `GROUP_BY`: the smallest number of tasks of a value that can get one more. 0 while fewer
    /// values have tasks than it expects.
    least: Vec<Option<u32>>,
}

impl<'a> TaskCounts<'a> {
    /// Creates it from the agents of the tasks, each with whether the task stays, and the recent failures. `find` returns an agent.
    pub fn new<'b>(
        constraints: &[CompiledConstraint],
        placed: &mut dyn Iterator<Item = (&'b AgentId, bool)>,
        find: &dyn Fn(&AgentId) -> Option<&'a Agent>,
        failures_by_agent: BTreeMap<AgentId, Failures>,
    ) -> Self {
        let fields = |is_limit: bool| -> ByValue {
            let counting = constraints.iter().filter(|compiled| compiled.counts_tasks() && compiled.is_limit() == is_limit);
            counting.map(|compiled| (compiled.constraint.field.clone(), BTreeMap::new())).collect::<BTreeMap<_, _>>()
        };
        let mut counts = Self { by_value: fields(false), held: fields(true), failures_by_agent, ..Self::default() };
        // Most apps have no such constraints.
        if !counts.by_value.is_empty() || !counts.held.is_empty() {
            for (agent, stays) in placed.filter_map(|(id, stays)| Some((find(id)?, stays))) {
                count_values(&mut counts.held, agent);
                if stays {
                    count_values(&mut counts.by_value, agent);
                }
            }
        }
        counts
    }

    /// Sets the agents that `GROUP_BY` considers: those that could run one more task if no constraint depended on the other
    /// tasks. Agents with repeated failures are left out if there are others, so that they do not block the distribution.
    pub fn set_open(&mut self, constraints: &[CompiledConstraint], open: Vec<&'a Agent>) {
        let (reliable, unreliable): (Vec<&Agent>, Vec<&Agent>) =
            open.into_iter().partition(|agent| self.repeated_failures(&agent.info.id) == 0);
        self.open = if reliable.is_empty() { unreliable } else { reliable };
        let mut counting = constraints.iter().filter(|compiled| compiled.counts_tasks());
        if let (Some(only), None) = (counting.next().filter(|compiled| compiled.is_group_by()), counting.next()) {
            self.open_values = self.open.iter().filter_map(|agent| agent.attribute(&only.constraint.field)).collect();
        }
        self.find_least(constraints);
    }

    /// Adds a task on `agent`. Returns whether `GROUP_BY` may now allow additional agents.
    pub fn add(&mut self, constraints: &[CompiledConstraint], agent: &Agent) -> bool {
        let before = self.least.clone();
        count_values(&mut self.by_value, agent);
        count_values(&mut self.held, agent);
        self.find_least(constraints);
        self.least != before
    }

    /// Computes `least`. Each `GROUP_BY` only considers agents that satisfy the other constraints and each `GROUP_BY` before
    /// it. So at least one agent satisfies all of them, if any agent can run the task. The exception is `GROUP_BY N`: until N
    /// values have tasks, it only allows agents with another value, and there may be none.
    fn find_least(&mut self, constraints: &[CompiledConstraint]) {
        if self.open.is_empty() {
            return;
        }
        let (group_bys, others): (Vec<_>, Vec<_>) =
            constraints.iter().enumerate().partition(|(_, compiled)| compiled.is_group_by());
        let mut least = vec![None; constraints.len()];
        if let ([(index, only)], false) = (&group_bys[..], self.open_values.is_empty()) {
            least[*index] = self.least_of(only, self.open_values.iter().copied());
            self.least = least;
            return;
        }
        let mut open = self.open.clone();
        open.retain(|agent| {
            let counting = others.iter().filter(|(_, compiled)| compiled.counts_tasks());
            counting.into_iter().all(|(_, compiled)| check(compiled, None, self, agent).is_ok())
        });
        for (index, compiled) in group_bys {
            let values = open.iter().filter_map(|agent| agent.attribute(&compiled.constraint.field));
            least[index] = self.least_of(compiled, values);
            open.retain(|agent| check(compiled, least[index], self, agent).is_ok());
        }
        self.least = least;
    }

    /// The smallest number of tasks of one of these values. 0 if the `GROUP_BY` expects more values than have tasks.
    fn least_of<'b>(&self, group_by: &CompiledConstraint, values: impl Iterator<Item = &'b str>) -> Option<u32> {
        let (used, expected) = self.used_and_expected(group_by);
        match used < expected {
            true => Some(0),
            false => values.map(|value| self.with_value(&group_by.constraint.field, value)).min(),
        }
    }

    /// The number of values that have tasks, and the number that a `GROUP_BY` expects.
    fn used_and_expected(&self, group_by: &CompiledConstraint) -> (usize, usize) {
        let Constraint { field, value, .. } = &group_by.constraint;
        let expected = value.as_deref().and_then(|n| n.parse().ok()).unwrap_or(0);
        (self.by_value.get(field).map_or(0, BTreeMap::len), expected)
    }

    fn with_value(&self, field: &str, value: &str) -> u32 {
        count_of(&self.by_value, field, value)
    }

    /// Number of recent failures on this agent.
    pub fn failures(&self, agent: &AgentId) -> u32 {
        self.failures_by_agent.get(agent).map_or(0, |failures| failures.count)
    }

    /// Like [`TaskCounts::failures`], but 0 for a single failure, which does not indicate a problem of the agent.
    pub fn repeated_failures(&self, agent: &AgentId) -> u32 {
        Some(self.failures(agent)).filter(|count| *count > 1).unwrap_or(0)
    }

    /// Checks the constraint with this index.
    ///
    /// # Errors
    /// The constraint does not allow one more task on `agent`.
    pub fn check<'b>(&'b self, index: usize, compiled: &'b CompiledConstraint, agent: &'b Agent) -> Result<(), Violation<'b>> {
        check(compiled, self.least.get(index).copied().flatten(), self, agent)
    }

    /// Checks a constraint without regard to other tasks. One that depends on them then only requires the attribute.
    pub fn allows_if_none_counted(&self, compiled: &CompiledConstraint, agent: &Agent) -> bool {
        match compiled.counts_tasks() {
            true => agent.attribute(&compiled.constraint.field).is_some(),
            false => check(compiled, None, self, agent).is_ok(),
        }
    }
}

/// Why a constraint does not allow one more task on an agent. It is only formatted when it is displayed.
#[derive(Debug, Clone, Copy)]
pub struct Violation<'a> {
    field: &'a str,
    value: &'a str,
    cause: Cause,
}

#[derive(Debug, Clone, Copy)]
enum Cause {
    NoAttribute,
    OtherValue,
    NotUnique,
    TooMany { here: u32 },
    MoreThanOthers { here: u32, least: u32 },
    ValuesUnused { here: u32, used: usize, expected: usize },
}

impl Violation<'_> {
    /// Whether the cause is what the agent is, not how many tasks it has.
    pub fn excludes_agent(&self) -> bool {
        matches!(self.cause, Cause::NoAttribute | Cause::OtherValue)
    }
}

impl fmt::Display for Violation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { field, value, cause } = self;
        match cause {
            Cause::NoAttribute => write!(f, "the node has no attribute {field}"),
            Cause::OtherValue => write!(f, "{field} is {value}"),
            Cause::NotUnique => write!(f, "an instance with {field} {value} exists"),
            Cause::TooMany { here } => write!(f, "{field} {value} has {here} instances already"),
            Cause::MoreThanOthers { here, least } => {
                write!(f, "{field} {value} has {here} instances already, others have {least}")
            }
            Cause::ValuesUnused { here, used, expected } => {
                write!(f, "{field} {value} has {here} already, and {used} of {expected} are in use")
            }
        }
    }
}

/// `least`: the number that a `GROUP_BY` compares with; `None` if no agent could run the task anyway.
fn check<'b>(
    compiled: &'b CompiledConstraint,
    least: Option<u32>,
    counts: &'b TaskCounts<'_>,
    agent: &'b Agent,
) -> Result<(), Violation<'b>> {
    let Constraint { field, operator, value: wanted } = &compiled.constraint;
    let Some(value) = agent.attribute(field) else {
        return match operator {
            Operator::Unlike => Ok(()),
            _ => Err(Violation { field, value: "", cause: Cause::NoAttribute }),
        };
    };
    let unless = |is_allowed: bool, cause: Cause| if is_allowed { Ok(()) } else { Err(Violation { field, value, cause }) };
    let matches = || compiled.pattern.as_ref().is_some_and(|pattern| agent.has(field, |value| pattern.is_match(value)));
    match operator {
        Operator::Unique => unless(count_of(&counts.held, field, value) == 0, Cause::NotUnique),
        Operator::Cluster => {
            let chosen = match wanted {
                Some(wanted) => Some(wanted.as_str()),
                None => counts.by_value.get(field).and_then(|counts| counts.keys().next()).map(String::as_str),
            };
            unless(chosen.is_none_or(|chosen| agent.has(field, |value| value == chosen)), Cause::OtherValue)
        }
        Operator::GroupBy => {
            let here = counts.with_value(field, value);
            // If more values are expected than have tasks, the missing ones count as values without tasks.
            let (used, expected) = counts.used_and_expected(compiled);
            match least {
                _ if here == 0 => Ok(()),
                _ if used < expected => unless(false, Cause::ValuesUnused { here, used, expected }),
                Some(least) => unless(here <= least, Cause::MoreThanOthers { here, least }),
                None => Ok(()),
            }
        }
        Operator::MaxPer => {
            let most = wanted.as_deref().and_then(|n| n.parse::<u32>().ok()).unwrap_or(0);
            let here = count_of(&counts.held, field, value);
            unless(here < most, Cause::TooMany { here })
        }
        Operator::Like => unless(matches(), Cause::OtherValue),
        Operator::Unlike => unless(!matches(), Cause::OtherValue),
        Operator::Is => {
            let same = |wanted: &str, value: &str| match (wanted.parse::<f64>(), value.parse::<f64>()) {
                // `nan` is compared as text, because NaN does not equal itself.
                (Ok(a), Ok(b)) if !a.is_nan() => (a * 1000.0).round() == (b * 1000.0).round(),
                _ => wanted == value,
            };
            let is_same = |wanted: &str| agent.has(field, |value| same(wanted, value));
            unless(wanted.as_deref().is_some_and(is_same), Cause::OtherValue)
        }
    }
}
