//! The HTTP API: one listener and four dialects. Clients can send any request to any master; a follower forwards it to the leader.
//!
//! ```text
//! client ─▶ api_listener ─▶ router ─▶ access ─▶ leader? ─ yes ─▶ confirm leadership (reads) ─▶ v2, chronos, mesos, drover ─▶ response
//!                                                  └─── no ──▶ forward ─▶ cluster listener of the leader ─▶ router there
//! ```
//! The router finds the row of a request in the [table of routes](drover_api::routes) once, and handlers match on its id.
//!
//! `GET /ping`, `GET /version`, the web page ([`ui`]) and signing in to it need no authentication. Each master serves `/ping`, `/version`,
//! `/metrics`, the page and the event streams itself. Clients that wait for the same status or list share one response ([`shared_responses`]).
//!
//! Each request has an id: the client's, or a new one. It is in the response and in the journal (`DROVER_REQUEST_ID`), and is forwarded
//! with the request.
//!
//! Each dialect plans changes with pure functions of the state, proposes commands and responds in its own format.

pub(crate) mod access;
pub(crate) mod api;
pub(crate) mod body;
mod caller;
mod chronos;
mod decision;
mod dialect;
pub(crate) mod drover;
mod encoded_events;
mod events;
mod exec;
pub(crate) mod forward;
mod frame_sender;
mod fuzzing;
pub(crate) mod listing;
mod mesos;
mod mesos_protocol;
mod mesos_sessions;
mod mesos_subscribers;
mod named_metrics;
mod planning;
mod preconditions;
pub(crate) mod problem;
mod propose;
mod rejection;
mod request;
mod response;
mod roles;
mod router;
mod routing;
mod shared_responses;
mod sign_in_links;
pub(crate) mod tally;
pub(crate) mod task_index;
mod token_shares;
mod ui;
mod v2;

pub(crate) use api::Api;
pub(crate) use drover::notice_details;
pub use fuzzing::{FuzzRequest, FuzzResponse, respond};
pub(crate) use request::Origin;
pub(crate) use response::{empty, json};
pub(crate) use router::KeepConnection;
