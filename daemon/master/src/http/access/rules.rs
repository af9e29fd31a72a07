//! Every route of the API with the access that it requires. A request without a rule reaches no handler.
//!
//! For writes, a rule only says whether apps or jobs are written. Which ones follows from the commands that the request leads to.

use super::rejection::Rejection;
use crate::http::request::segments;
use drover_core::access::{Object, Verb};
use hyper::Method;

/// The access that a route requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    /// What the request does.
    pub verb: Verb,
    /// What it applies to.
    pub object: Object<'static>,
}

const fn rule(verb: Verb, object: Object<'static>) -> Rule {
    Rule { verb, object }
}

const READ: Rule = rule(Verb::Read, Object::State);
const READ_SECRETS: Rule = rule(Verb::Read, Object::Environments);
const WRITE_APPS: Rule = rule(Verb::Write, Object::AnyApp);
const WRITE_JOBS: Rule = rule(Verb::Write, Object::AnyJob);
const WRITE_FRAMEWORKS: Rule = rule(Verb::Write, Object::Frameworks);
const READ_CLUSTER: Rule = rule(Verb::Read, Object::Cluster);
const WRITE_CLUSTER: Rule = rule(Verb::Write, Object::Cluster);

/// Methods, path, rule. `*` is one segment, `**` at the end one or more. `HEAD` is `GET`. `/scheduler` is also `/v1/scheduler`.
/// `GET /ping`, `GET /version`, the web page below `/ui/` and `/drover/v1/session`, where it signs in and out, need no rule.
pub const ROUTES: &[(&str, &str, Rule)] = &[
    ("GET", "/metrics", READ),
    // Marathon.
    ("GET", "/v2/apps", READ),
    ("POST PUT PATCH", "/v2/apps", WRITE_APPS),
    ("GET", "/v2/apps/**", READ),
    ("POST PUT PATCH DELETE", "/v2/apps/**", WRITE_APPS),
    ("GET", "/v2/tasks", READ),
    ("POST", "/v2/tasks/delete", WRITE_APPS),
    ("GET", "/v2/deployments", READ),
    ("GET", "/v2/deployments/*", READ),
    ("DELETE", "/v2/deployments/*", WRITE_APPS),
    ("GET", "/v2/queue", READ),
    ("DELETE", "/v2/queue/**", WRITE_APPS),
    ("GET", "/v2/groups", READ),
    ("POST PUT PATCH DELETE", "/v2/groups", WRITE_APPS),
    ("GET", "/v2/groups/**", READ),
    ("POST PUT PATCH DELETE", "/v2/groups/**", WRITE_APPS),
    ("GET", "/v2/info", READ),
    ("GET", "/v2/plugins", READ),
    ("GET", "/v2/leader", READ),
    ("GET", "/v2/events", READ),
    // Chronos.
    ("POST PUT", "/scheduler/iso8601", WRITE_JOBS),
    ("POST PUT", "/scheduler/dependency", WRITE_JOBS),
    ("GET", "/scheduler/jobs", READ),
    ("GET", "/scheduler/jobs/search", READ),
    ("GET", "/scheduler/jobs/summary", READ),
    ("GET", "/scheduler/job/*", READ),
    ("PUT DELETE", "/scheduler/job/*", WRITE_JOBS),
    ("GET", "/scheduler/job/stat/*", READ),
    ("PUT", "/scheduler/job/success/*", WRITE_JOBS),
    ("DELETE", "/scheduler/task/kill/*", WRITE_JOBS),
    ("GET", "/scheduler/stats/*", READ),
    ("GET", "/scheduler/graph/dot", READ),
    ("GET", "/scheduler/graph/csv", READ),
    ("GET", "/scheduler/leader", READ),
    // Mesos.
    ("POST", "/api/v1/scheduler", WRITE_FRAMEWORKS),
    ("POST", "/master/api/v1/scheduler", WRITE_FRAMEWORKS),
    // Calls that change something need `WRITE_CLUSTER`, too. All other paths below `/api/v1` have the same meaning.
    ("POST", "/api/v1", READ),
    ("POST", "/master/api/v1", READ),
    ("POST", "/api/v1/**", READ),
    ("POST", "/master/api/v1/**", READ),
    // Mesos, for tools.
    ("GET", "/state", READ),
    ("GET", "/master/state", READ),
    ("GET", "/state.json", READ),
    ("GET", "/master/state.json", READ),
    ("GET", "/state-summary", READ),
    ("GET", "/master/state-summary", READ),
    ("GET", "/frameworks", READ),
    ("GET", "/master/frameworks", READ),
    ("GET", "/slaves", READ),
    ("GET", "/master/slaves", READ),
    ("GET", "/tasks", READ),
    ("GET", "/master/tasks", READ),
    ("GET", "/roles", READ),
    ("GET", "/master/roles", READ),
    ("GET", "/weights", READ),
    ("GET", "/master/weights", READ),
    ("PUT", "/weights", WRITE_CLUSTER),
    ("PUT", "/master/weights", WRITE_CLUSTER),
    ("GET", "/quota", READ),
    ("GET", "/master/quota", READ),
    ("POST", "/quota", WRITE_CLUSTER),
    ("POST", "/master/quota", WRITE_CLUSTER),
    ("DELETE", "/quota/**", WRITE_CLUSTER),
    ("DELETE", "/master/quota/**", WRITE_CLUSTER),
    ("GET", "/flags", READ),
    ("GET", "/master/flags", READ),
    ("GET", "/health", READ),
    ("GET", "/master/health", READ),
    ("GET", "/redirect", READ),
    ("GET", "/master/redirect", READ),
    ("GET", "/master/version", READ),
    ("GET", "/metrics/snapshot", READ),
    ("POST", "/teardown", WRITE_CLUSTER),
    ("POST", "/master/teardown", WRITE_CLUSTER),
    ("POST", "/reserve", WRITE_CLUSTER),
    ("POST", "/master/reserve", WRITE_CLUSTER),
    ("POST", "/unreserve", WRITE_CLUSTER),
    ("POST", "/master/unreserve", WRITE_CLUSTER),
    ("POST", "/create-volumes", WRITE_CLUSTER),
    ("POST", "/master/create-volumes", WRITE_CLUSTER),
    ("POST", "/destroy-volumes", WRITE_CLUSTER),
    ("POST", "/master/destroy-volumes", WRITE_CLUSTER),
    ("GET", "/maintenance/status", READ),
    ("GET", "/master/maintenance/status", READ),
    ("GET", "/maintenance/schedule", READ),
    ("GET", "/master/maintenance/schedule", READ),
    // drover has nothing that these refer to, and responds with what to use instead.
    ("POST", "/maintenance/schedule", WRITE_CLUSTER),
    ("POST", "/master/maintenance/schedule", WRITE_CLUSTER),
    ("POST", "/machine/*", WRITE_CLUSTER),
    ("POST", "/master/machine/*", WRITE_CLUSTER),
    ("POST", "/logging/toggle", WRITE_CLUSTER),
    ("GET", "/monitor/statistics", READ),
    ("GET", "/monitor/statistics.json", READ),
    // The caller must also be allowed to write what the task belongs to.
    ("GET", "/files/browse", READ_SECRETS),
    ("GET", "/files/browse.json", READ_SECRETS),
    ("GET", "/files/read", READ_SECRETS),
    ("GET", "/files/read.json", READ_SECRETS),
    ("GET", "/files/download", READ_SECRETS),
    ("GET", "/files/download.json", READ_SECRETS),
    // drover.
    ("GET", "/drover/v1/status", READ),
    ("GET", "/drover/v1/apps", READ),
    ("GET", "/drover/v1/apps/**", READ),
    ("GET", "/drover/v1/nodes", READ),
    ("GET", "/drover/v1/tasks", READ),
    // Includes the arguments of processes if the caller may read environments.
    ("GET", "/drover/v1/tasks/*", READ),
    ("GET", "/drover/v1/usage", READ),
    ("POST", "/drover/v1/tasks/*/stop", WRITE_APPS),
    ("POST", "/drover/v1/apply", WRITE_APPS),
    // Writes nothing, but reveals whether a guessed value is that of an environment variable.
    ("POST", "/drover/v1/plan", WRITE_APPS),
    ("GET", "/drover/v1/jobs", READ),
    ("GET", "/drover/v1/jobs/*", READ),
    ("POST", "/drover/v1/jobs/*/run", WRITE_JOBS),
    ("GET", "/drover/v1/schedule", READ),
    ("GET", "/drover/v1/runs", READ),
    ("GET", "/drover/v1/graph", READ),
    ("GET", "/drover/v1/frameworks", READ),
    ("GET", "/drover/v1/offers", READ),
    ("GET", "/drover/v1/roles", READ),
    ("POST", "/drover/v1/roles", WRITE_CLUSTER),
    ("GET", "/drover/v1/edges", READ),
    ("GET", "/drover/v1/services", READ),
    ("GET", "/drover/v1/discovery/prometheus", READ),
    ("GET", "/drover/v1/masters", READ),
    ("GET", "/drover/v1/state", READ),
    // Contains the secrets in the environments of apps, and the hashes of tokens.
    ("GET", "/drover/v1/snapshot", READ_CLUSTER),
    ("POST", "/drover/v1/masters/*/remove", WRITE_CLUSTER),
    ("POST", "/drover/v1/nodes/*/remove", WRITE_CLUSTER),
    ("POST", "/drover/v1/nodes/*/cordon", WRITE_CLUSTER),
    ("GET", "/drover/v1/nodes/*/drain", READ_CLUSTER),
    ("POST", "/drover/v1/nodes/*/drain", WRITE_CLUSTER),
    ("POST", "/drover/v1/nodes/*/resume", WRITE_CLUSTER),
    ("GET", "/drover/v1/nodes/*/images", READ),
    ("POST", "/drover/v1/nodes/*/images/pull", WRITE_CLUSTER),
    ("POST", "/drover/v1/nodes/*/images/prune", WRITE_CLUSTER),
    ("GET", "/drover/v1/nodes/*/images/operations/*", READ_CLUSTER),
    ("POST", "/drover/v1/frameworks/*/remove", WRITE_CLUSTER),
    ("POST", "/drover/v1/version/raise", WRITE_CLUSTER),
    ("GET", "/drover/v1/why/apps/**", READ),
    ("GET", "/drover/v1/why/jobs/*", READ),
    ("GET", "/drover/v1/why/tasks/*", READ),
    ("GET", "/drover/v1/why/frameworks/*", READ),
    ("GET", "/drover/v1/tokens", READ_CLUSTER),
    ("POST", "/drover/v1/tokens", WRITE_CLUSTER),
    ("DELETE", "/drover/v1/tokens/*", WRITE_CLUSTER),
    // With POST, the body has the positions up to which the client has read.
    ("GET POST", "/drover/v1/logs", READ),
    ("GET", "/drover/v1/events", READ),
    ("GET", "/drover/v1/whoami", READ),
    ("POST", "/drover/v1/session/links", READ),
    ("POST", "/drover/v1/session/links/redeem", READ),
    ("GET", "/drover/v1/access", READ_CLUSTER),
    ("POST", "/drover/v1/access", WRITE_CLUSTER),
    ("DELETE", "/drover/v1/access/*", WRITE_CLUSTER),
];

/// The rule for a request. Splits the path with the same function as the handlers, so that both see the same one.
///
/// # Errors
/// The path does not exist, or does not support the method.
pub(in crate::http) fn find(method: &Method, path: &str) -> Result<Rule, Rejection> {
    let mut path = segments(path);
    if path.len() > 1 && path[0] == "v1" && path[1] == "scheduler" {
        path.remove(0);
    }
    let method = if *method == Method::HEAD { &Method::GET } else { method };
    let rows = ROUTES.iter().filter(|(_, pattern, _)| matches(pattern, &path));
    let mut allowed = Vec::new();
    for (methods, _, rule) in rows {
        if methods.split(' ').any(|known| known == method.as_str()) {
            return Ok(*rule);
        }
        allowed.extend(methods.split(' '));
    }
    Err(if allowed.is_empty() { Rejection::NoRoute } else { Rejection::MethodNotAllowed(allowed.join(", ")) })
}

fn matches(pattern: &str, path: &[String]) -> bool {
    let mut pattern = pattern.split('/').skip(1).peekable();
    let mut path = path.iter().peekable();
    loop {
        match (pattern.next(), path.next()) {
            (None, None) | (Some("**"), Some(_)) => return true,
            (Some("*"), Some(_)) => {}
            (Some(wanted), Some(segment)) if wanted == segment => {}
            _ => return false,
        }
    }
}
