//! The fields of a request's log lines. Most requests log nothing, and a span would take a fortieth of the time of a write. So the span is
//! made only for a log line, or for another task. Use [`request_span`] for that: `in_current_span` finds none.

use drover_api::request_id::RequestId;
use std::cell::OnceCell;
use tracing::{Span, info_span};

struct Fields {
    id: RequestId,
    principal: OnceCell<String>,
}

tokio::task_local! {
    static FIELDS: Fields;
}

/// Runs `work` as the handler of a request.
pub(crate) fn in_request<F: Future>(id: RequestId, work: F) -> impl Future<Output = F::Output> {
    FIELDS.scope(Fields { id, principal: OnceCell::new() }, work)
}

/// Names the authenticated caller of the current request.
pub(crate) fn set_principal(name: &str) {
    _ = FIELDS.try_with(|fields| fields.principal.set(name.to_owned()));
}

/// The current span, or else a new one for the request that this task handles, if any.
pub fn request_span() -> Span {
    let current = Span::current();
    let new = |fields: &Fields| info_span!("request", request_id = %fields.id, principal = fields.principal.get());
    if current.is_none() { FIELDS.try_with(new).unwrap_or(current) } else { current }
}
