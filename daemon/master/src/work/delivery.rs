//! Delivers the [outbox](drover_core::decide::outbox) while this master leads, to webhooks, mail servers and watchdogs.
//!
//! ```text
//! outbox::due ─▶ queue: a task for each recipient ─▶ compose ─▶ reduce ─▶ sender ─▶ webhook, mail ─▶ AcknowledgeNotices
//! ```
//! A notice leaves the outbox only after its receiver has accepted it or the report of its loss, so the next leader
//! repeats what this one has not finished.

mod compose;
mod mail;
mod mask;
mod outcome;
mod queue;
mod reduce;
mod sender;
mod text;
mod webhook;

pub(crate) use compose::{Details, LOG_LINES};
pub(crate) use outcome::root_cause;
pub(crate) use queue::{Deliveries, Explain};
pub(crate) use webhook::{client_builder, retry_after};
