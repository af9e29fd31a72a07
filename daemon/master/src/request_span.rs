//! The fields of a request's log lines. Most requests log nothing, and a span would take a fortieth of the time of a write. So droverd's
//! `WithRequests` makes one for each line. Give [`request_span`] to a spawned task, and as the parent to any other span.

use drover_api::request_id::RequestId;
use std::cell::OnceCell;
use tracing::{Span, error_span};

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

/// Names the authenticated caller of the current request. Only the first call counts.
pub(crate) fn set_principal(name: &str) {
    _ = FIELDS.try_with(|fields| fields.principal.set(name.to_owned()));
}

/// The current span, or else a new one for the request that this task handles, if any.
pub fn request_span() -> Span {
    let current = Span::current();
    // At this level it passes every filter that its line passes, unless the default is `off`.
    let new = |fields: &Fields| error_span!("request", request_id = %fields.id, principal = fields.principal.get());
    if current.is_none() { FIELDS.try_with(new).unwrap_or(current) } else { current }
}
