//! The four HTTP APIs, and the format in which each reports errors that occur before a handler runs.

use super::problem::{self, ProblemResponse};
use super::response::{json, text};
use crate::metrics;
use drover_api::drover::{ProblemReason, code};
use drover_api::routes::{Id, Open, ROUTES};
use drover_transport::client::Body;
use hyper::header::{HeaderValue, RETRY_AFTER};
use hyper::{Response, StatusCode};

/// The API that a path belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    /// `/v2`, `/ping` and `/metrics`.
    Marathon,
    /// `/v1/scheduler` and `/scheduler`.
    Chronos,
    /// `/api/v1` and `/master/api/v1`, and the endpoints for tools.
    Mesos,
    /// `/drover/v1` and unknown paths.
    Drover,
}

impl Dialect {
    /// The dialect of the segments of a path, also of one without a route.
    pub(super) fn of(segments: &[String]) -> Self {
        let segment = |index: usize| segments.get(index).map_or("", String::as_str);
        let is_of_mesos = |first| {
            let routes = ROUTES.iter().filter(|route| matches!(route.id, Id::Mesos(_) | Id::Open(Open::Version)));
            routes.flat_map(|route| route.patterns).any(|pattern| pattern.split('/').nth(1) == Some(first))
        };
        match [segment(0), segment(1), segment(2)] {
            ["metrics", "snapshot", _] | ["api", "v1", _] | ["master", "api", "v1"] => Self::Mesos,
            ["v2" | "ping" | "metrics", ..] => Self::Marathon,
            ["v1", "scheduler", _] | ["scheduler", ..] => Self::Chronos,
            ["drover" | "api", ..] | ["master", "api" | "metrics", _] => Self::Drover,
            ["master", first, _] | [first, ..] if first != "master" && is_of_mesos(first) => Self::Mesos,
            _ => Self::Drover,
        }
    }

    /// The value of the label `dialect` in metrics.
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Marathon => "marathon",
            Self::Chronos => "chronos",
            Self::Mesos => "mesos",
            Self::Drover => "drover",
        }
    }

    /// An error response in the format of the dialect. `hint` tells the user what to do; the formats of Marathon and Chronos have no
    /// place for it.
    pub(super) fn error(self, status: StatusCode, message: &str, hint: &str) -> Response<Body> {
        let body = match self {
            Self::Marathon => serde_json::json!({ "message": message }),
            Self::Chronos => serde_json::json!({ "message": message, "status": status.canonical_reason() }),
            Self::Mesos => {
                // Clients of Mesos subscribe again after 503. Some fail after any other error of a server.
                let is_of_leader = matches!(status, StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT);
                let status = if is_of_leader { StatusCode::SERVICE_UNAVAILABLE } else { status };
                let separator = if hint.is_empty() { "" } else { ": " };
                return text(status, &format!("{message}{separator}{hint}"));
            }
            Self::Drover => return problem::from_status(status, message, hint).into(),
        };
        json(status, &body)
    }

    /// The response to a request that exceeds `[master.limits] limit`. The client may retry after a second.
    pub(super) fn limit_reached(self, limit: &'static str, message: &str) -> Response<Body> {
        metrics::LIMITS_HIT.inc([limit]);
        let hint = format!("try again in a moment, or raise [master.limits] {limit}");
        let status = StatusCode::SERVICE_UNAVAILABLE;
        let mut response = match self {
            Self::Drover => ProblemResponse::limit(status, message).remedy(&hint).into(),
            Self::Marathon | Self::Chronos | Self::Mesos => self.error(status, message, &hint),
        };
        response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
        response
    }

    /// The response to a read of this master's own state, before it has caught up.
    pub(super) fn catching_up(self) -> Response<Body> {
        let message = "this master has not caught up with the cluster since its start, so it does not know the state";
        let hint = "ask another master; this one needs a leader first: drover masters list --stale";
        self.error(StatusCode::SERVICE_UNAVAILABLE, message, hint)
    }

    /// The response to a request that needs a leader while there is none.
    pub(super) fn no_leader(self) -> Response<Body> {
        let message = match self {
            Self::Marathon => "Could not determine the current leader",
            Self::Chronos | Self::Mesos | Self::Drover => "no master leads at the moment: a majority of the masters must be up",
        };
        let hint = "drover masters list --stale   # if this lasts longer than a few seconds: which are silent; \
                    if a majority is lost for good: drover cluster recover --help";
        problem::with_code(self.error(StatusCode::SERVICE_UNAVAILABLE, message, hint), code::NO_LEADER)
    }

    /// The response of a master that was removed from the cluster.
    pub(super) fn removed(self) -> Response<Body> {
        let (message, hint) =
            ("this master was removed from the cluster", "run the command on another master; here: drover doctor");
        match self {
            Self::Drover => ProblemResponse::no_leader(message).reason(ProblemReason::Removed).remedy(hint).into(),
            Self::Marathon | Self::Chronos | Self::Mesos => self.error(StatusCode::SERVICE_UNAVAILABLE, message, hint),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http_body_util::BodyExt;

    #[test]
    fn clients_of_mesos_get_503_if_the_leader_does_not_respond() {
        for (status, expected) in [(504, 503), (502, 503), (404, 404)] {
            let response = Dialect::Mesos.error(StatusCode::from_u16(status).unwrap(), "a sentence", "");
            assert_eq!(response.status().as_u16(), expected);
            assert_eq!(response.headers()["content-type"], "text/plain; charset=utf-8");
        }
    }

    #[tokio::test]
    async fn the_text_for_clients_of_mesos_has_the_hint() {
        for (hint, expected) in [("", "this needs a token"), ("send one", "this needs a token: send one")] {
            let response = Dialect::Mesos.error(StatusCode::UNAUTHORIZED, "this needs a token", hint);
            let body = response.into_body().collect().await.unwrap().to_bytes();
            assert_eq!(body, expected);
        }
    }

    #[test]
    fn each_path_has_its_dialect() {
        for (path, dialect) in [
            ("/v2/apps", Dialect::Marathon),
            ("/v2", Dialect::Marathon),
            ("/v20", Dialect::Drover),
            ("/v1/scheduler/jobs", Dialect::Chronos),
            ("/scheduler/iso8601", Dialect::Chronos),
            ("/api/v1/scheduler", Dialect::Mesos),
            ("/master/api/v1/scheduler/", Dialect::Mesos),
            ("/api/v1", Dialect::Mesos),
            ("/api/v1/operator", Dialect::Mesos),
            ("/version", Dialect::Mesos),
            ("/master/state.json", Dialect::Mesos),
            ("/tasks/", Dialect::Mesos),
            ("/metrics/snapshot", Dialect::Mesos),
            ("/quota/eng", Dialect::Mesos),
            ("/master/machine/down", Dialect::Mesos),
            ("/master/quota/eng/web", Dialect::Mesos),
            ("/metrics", Dialect::Marathon),
            ("/drover/v1/status", Dialect::Drover),
            ("/master/files/none", Dialect::Mesos),
            ("/master/none", Dialect::Drover),
            ("/api/v2", Dialect::Drover),
            ("/nothing", Dialect::Drover),
        ] {
            let segments: Vec<String> = path.split('/').skip(1).map(str::to_owned).collect();
            assert_eq!(Dialect::of(&segments), dialect, "{path}");
        }
    }
}
