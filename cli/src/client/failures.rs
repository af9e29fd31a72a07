//! Converts failed connections and the error responses of all three APIs to [`Failure`].

use crate::endpoint::Endpoint;
use crate::exit::{Exit, Failure};
use crate::setup::defaults::DATA_DIR;
use crate::stream::LineTooLong;
use drover_api::drover::{CODE_HEADER, PROBLEM_JSON, Problem, code};
use drover_api::earlier_releases;
use hyper::body::Incoming;
use hyper::{HeaderMap, Method, Response, StatusCode, header};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;

/// The link that enables the unit of a master.
const MASTER_ENABLED: &str = "/etc/systemd/system/multi-user.target.wants/droverd-master.service";

/// Codes of the client's own failures. Those of the masters start at D1000.
pub(crate) mod own_code {
    /// No master responds.
    pub(crate) const UNREACHABLE: &str = "D2001";
    /// An invalid response.
    pub(crate) const INVALID_RESPONSE: &str = "D2002";
    /// An invalid or unreadable file.
    pub(crate) const BAD_FILE: &str = "D2003";
    /// Several names match.
    pub(crate) const AMBIGUOUS: &str = "D2004";
    /// The command must be confirmed with `--yes`.
    pub(crate) const UNCONFIRMED: &str = "D2005";
    /// Another client has changed it since it was read.
    pub(crate) const CHANGED: &str = "D2006";
    /// Permission denied.
    pub(crate) const NOT_PERMITTED: &str = "D2007";
    /// The masters are older than the previous release.
    pub(crate) const OLD_MASTERS: &str = "D2008";
}

/// Combines the failures of all masters, at least one. The failure of a master that responded counts most.
pub(super) fn combine(mut failures: Vec<Failure>) -> Failure {
    let is_answer = |failure: &Failure| failure.code.as_deref() != Some(own_code::UNREACHABLE);
    let at = failures.iter().rposition(is_answer).unwrap_or_default();
    let mut failure = failures.remove(at);
    // If an app does not exist, it is irrelevant that another master is down.
    let belongs = |other: &Failure| {
        failure.exit == Exit::Unavailable || (failure.exit, other.exit) == (Exit::NotPermitted, Exit::NotPermitted)
    };
    let others = failures.into_iter().filter(belongs).flat_map(|other| other.because).collect::<Vec<_>>();
    failure.because.extend(others);
    failure
}

/// A response does not have the type of its route.
pub(super) fn invalid_response(path: &str, error: &serde_json::Error) -> Failure {
    Failure::new(Exit::Failed, format!("the response to {path} is invalid"))
        .caused_by(error)
        .remedy("drover --version   # and droverd --version on the master")
        .code(own_code::INVALID_RESPONSE)
}

/// The address with `https`.
pub(super) fn with_tls(endpoint: &Endpoint) -> String {
    endpoint.to_string().replacen("http://", "https://", 1)
}

pub(super) fn unreachable(endpoint: &Endpoint, error: &hyper_util::client::legacy::Error) -> Failure {
    let error: &dyn std::error::Error = error;
    let causes = || std::iter::successors(Some(error), |error| error.source());
    // The outer errors only say that a request failed; the innermost one has the reason.
    let innermost = causes().last().unwrap_or(error);
    let io_error = causes().find_map(|cause| cause.downcast_ref::<std::io::Error>());
    let failure = match (endpoint, io_error) {
        (Endpoint::Socket(_), Some(io_error)) if io_error.kind() == std::io::ErrorKind::PermissionDenied => {
            return Failure::new(Exit::NotPermitted, "only root and the group drover may use the master's socket")
                .because(format!("{endpoint}: {io_error}"))
                .remedy("sudo drover …   # or with a token: drover --api-token-file FILE …")
                .code(own_code::NOT_PERMITTED);
        }
        _ => Failure::new(Exit::Unavailable, "no master can be reached").code(own_code::UNREACHABLE),
    };
    // An I/O error does not return the error that it wraps as its source, and I/O errors may be nested.
    let tls_error = std::iter::successors(io_error, |error| error.get_ref()?.downcast_ref::<std::io::Error>())
        .last()
        .and_then(|error| error.get_ref()?.downcast_ref());
    let is_no_http = causes().filter_map(|cause| cause.downcast_ref::<hyper::Error>()).any(hyper::Error::is_parse);
    match tls_error {
        _ if is_no_http && matches!(endpoint, Endpoint::Web(_)) => failure
            .because(format!("{endpoint}: it does not accept unencrypted HTTP"))
            .remedy(format!("drover --addr {} …", with_tls(endpoint))),
        Some(rustls::Error::InvalidCertificate(_)) => failure.because(format!("{endpoint}: {innermost}")).remedy(
            "drover --ca FILE …   # the cluster's certificate authority: /var/lib/droverd/master/pki/ca.pem on a master",
        ),
        Some(rustls::Error::InvalidMessage(_)) => failure
            .because(format!("{endpoint}: it does not accept TLS"))
            .remedy(format!("drover --addr {} …", endpoint.to_string().replacen("https://", "http://", 1))),
        _ => failure.because(format!("{endpoint}: {innermost}")).remedy(listen_remedy(endpoint)),
    }
}

/// What to do if no master listens at an address.
fn listen_remedy(endpoint: &Endpoint) -> String {
    let elsewhere = "drover --addr https://MASTER:7070 --api-token-file FILE …";
    match endpoint.remote_host() {
        Some(host) => {
            format!("systemctl status droverd-master   # on {host}; other machines reach its API only with [master] api_listen")
        }
        // The data of a master may be lost, or in another directory.
        None if Path::new(DATA_DIR).join("master").exists() || Path::new(MASTER_ENABLED).is_symlink() => {
            format!("systemctl status droverd-master   # here; or use another master: {elsewhere}")
        }
        None if Path::new(DATA_DIR).join("agent").exists() => match endpoint {
            Endpoint::Socket(_) => "drover --api-token-file FILE …   # without a token, run the command on a master",
            Endpoint::Web(_) => "systemctl status droverd-agent   # it serves the API here, unless [agent] api_listen is off",
        }
        .to_owned(),
        None => format!("run the command on a master; or from here: {elsewhere}"),
    }
}

/// Redirects are not followed, so that a token is sent to no other address.
pub(super) fn redirected(endpoint: &Endpoint, response: &Response<Incoming>) -> Failure {
    let target = response.headers().get(header::LOCATION).and_then(|target| target.to_str().ok()).unwrap_or("nowhere");
    Failure::new(Exit::Failed, format!("{endpoint} redirects to another server"))
        .because(format!("drover does not follow redirects, here to {target}"))
        .remedy("run the command again with --addr and the address of a master")
        .code(own_code::INVALID_RESPONSE)
}

/// A change whose response was lost may have taken effect. A master that has lost the majority reports this with the same code.
pub(super) fn with_unknown_outcome(failure: Failure) -> Failure {
    failure.because("the change may or may not have taken effect").code(code::UNKNOWN)
}

/// A master has accepted the connection, but does not respond.
pub(super) fn timed_out(endpoint: &Endpoint, method: &Method, path: &str, timeout: Duration) -> Failure {
    Failure::new(Exit::Unavailable, format!("no response within {}s", timeout.as_secs()))
        .because(format!("{endpoint}: {method} {path}"))
        .code(own_code::UNREACHABLE)
}

/// A master has stopped in the middle of a response.
pub(super) fn stalled(master: &str, timeout: Duration) -> Failure {
    Failure::new(Exit::Unavailable, format!("the connection to {master} was lost"))
        .because(format!("no data within {}s", timeout.as_secs()))
        .code(own_code::UNREACHABLE)
}

pub(super) fn connection_lost(master: &str, error: &(dyn std::error::Error + 'static)) -> Failure {
    Failure::new(Exit::Unavailable, format!("the connection to {master} was lost")).caused_by(error).code(own_code::UNREACHABLE)
}

/// Converts an error response of any of the three APIs.
pub(super) fn failure_of(status: StatusCode, headers: &HeaderMap, body: &[u8], path: &str) -> Failure {
    let header = |name: &str| headers.get(name)?.to_str().ok();
    let is_problem = header("content-type").is_some_and(|kind| kind.starts_with(PROBLEM_JSON));
    let exit = match status.as_u16() {
        // The request is invalid. It was built from the command line or from a file.
        400 | 413 | 422 => Exit::Usage,
        401 | 403 => Exit::NotPermitted,
        404 => Exit::NotFound,
        502..=504 => Exit::Unavailable,
        _ => Exit::Failed,
    };
    // A reached limit has the status of a missing permission, but no token helps.
    let exit_of_limit = if exit == Exit::NotPermitted { Exit::Failed } else { exit };
    if is_problem && let Ok(mut problem) = serde_json::from_slice::<Problem>(body) {
        problem.reason = problem.reason.or_else(|| earlier_releases::reason_of(&problem));
        return Failure::from((if problem.code == code::LIMIT { exit_of_limit } else { exit }, problem));
    }
    let value: Value = serde_json::from_slice(body).unwrap_or(Value::Null);
    let Some(message) = value.get("message").and_then(Value::as_str) else {
        let text = String::from_utf8_lossy(body);
        let first_line =
            text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with('<')).unwrap_or_default();
        let failure = Failure::new(exit, format!("{path} returned status {status}"));
        return if first_line.is_empty() { failure } else { failure.because(first_line) };
    };
    // The formats of Marathon and Chronos have no place for a code.
    let code = header(CODE_HEADER).or_else(|| earlier_releases::code_of(message));
    let exit = if code == Some(code::LIMIT) { exit_of_limit } else { exit };
    // Only the first line: Chronos may append a stack trace.
    let mut failure = Failure::new(exit, message.lines().next().unwrap_or_default());
    if status == StatusCode::PRECONDITION_FAILED {
        failure = failure.code(own_code::CHANGED);
    }
    match value.get("details") {
        Some(Value::String(text)) => failure = failure.because(text),
        Some(Value::Array(details)) => {
            for detail in details {
                let path = detail.get("path").and_then(Value::as_str).unwrap_or("/");
                let errors = detail.get("errors").and_then(Value::as_array).into_iter().flatten();
                for error in errors.filter_map(Value::as_str) {
                    failure = failure.because(format!("{path}: {error}"));
                }
            }
        }
        _ => {}
    }
    let locks = value.get("deployments").and_then(Value::as_array).into_iter().flatten();
    let locks: Vec<&str> = locks.filter_map(|lock| lock.get("id").and_then(Value::as_str)).collect();
    if !locks.is_empty() {
        failure.error = "another deployment of these apps is in progress".to_owned();
        failure = failure
            .because(format!("deployment {}", locks.join(", ")))
            .remedy("run the command again with --force, which cancels that deployment");
    }
    failure
}

pub(super) fn too_long(master: &str, error: &LineTooLong) -> Failure {
    Failure::new(Exit::Failed, format!("the response of {master} is invalid")).caused_by(error).code(own_code::INVALID_RESPONSE)
}

pub(super) fn cut_short(master: &str) -> Failure {
    Failure::new(Exit::Unavailable, format!("the connection to {master} was lost"))
        .because("the stream ended in the middle of a line")
        .code(own_code::UNREACHABLE)
}
