//! What a row of the table says about its route.

use drover_core::requests::access::{Object, Verb};

/// The access that a route requires. For writes, it only says whether apps or jobs are written: which ones follows from the commands
/// that the request leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    /// None, not even a token.
    Open,
    /// To read the state without the environments.
    Read,
    /// To read the environments.
    ReadSecrets,
    /// To write some app.
    WriteApps,
    /// To write some job.
    WriteJobs,
    /// To open streams into some task.
    Exec,
    /// To register frameworks.
    WriteFrameworks,
    /// To read what only administrators see.
    ReadCluster,
    /// To change the cluster.
    WriteCluster,
}

impl Rule {
    /// What the grant of the caller must allow.
    pub fn requires(self) -> Option<(Verb, Object<'static>)> {
        Some(match self {
            Self::Open => return None,
            Self::Read => (Verb::Read, Object::State),
            Self::ReadSecrets => (Verb::Read, Object::Environments),
            Self::WriteApps => (Verb::Write, Object::AnyApp),
            Self::WriteJobs => (Verb::Write, Object::AnyJob),
            Self::Exec => (Verb::Write, Object::Exec),
            Self::WriteFrameworks => (Verb::Write, Object::Frameworks),
            Self::ReadCluster => (Verb::Read, Object::Cluster),
            Self::WriteCluster => (Verb::Write, Object::Cluster),
        })
    }
}

/// How a route is served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The leader responds.
    Plain,
    /// Clients that wait at the same time share one response, whatever their query is.
    Shared,
    /// Clients that wait at the same time with the same query share one response, if the query has a `limit`.
    SharedList,
    /// The master that receives the request responds.
    Local,
    /// The leader streams the response. A client may read it slowly, so it is forwarded over a connection of its own.
    Stream,
    /// The leader reads the body while it arrives. It has no limit, and is forwarded over a connection of its own.
    Upload,
    /// The handler only explains why the request is wrong.
    Rejecting,
}

/// The key of `[master.limits]` that limits the body of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyLimit {
    /// `body`.
    Body,
    /// `proposal`: the request may be as large as a change of the state.
    Proposal,
}

/// A parameter of the query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parameter {
    /// Its name.
    pub name: &'static str,
    /// Its meaning, in one line.
    pub summary: &'static str,
    /// The values that it accepts.
    pub value: ValueType,
    /// Whether it may be given several times.
    pub is_repeated: bool,
}

/// The values of a [`Parameter`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueType {
    /// Any text.
    Text,
    /// A whole number from 0.
    Number,
    /// `true` or `false`.
    Flag,
    /// One of these words.
    OneOf(&'static [&'static str]),
}

pub(super) const fn one(name: &'static str, value: ValueType, summary: &'static str) -> Parameter {
    Parameter { name, summary, value, is_repeated: false }
}

pub(super) const fn many(name: &'static str, summary: &'static str) -> Parameter {
    Parameter { name, summary, value: ValueType::Text, is_repeated: true }
}
