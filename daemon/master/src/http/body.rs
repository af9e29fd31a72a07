//! Reads request bodies up to a limit, and discards those of rejected requests.
//!
//! A server that stops reading resets the stream (HTTP/2) or the connection (HTTP/1.1). Many clients then lose the response that was sent
//! before: curl 7.88 does, although RFC 9113, section 8.1, forbids it. So this module keeps reading the body of a rejected request for a
//! while.

use super::api::Api;
use super::caller::Caller;
use super::dialect::Dialect;
use super::token_shares::TokenShare;
use crate::config::Limits;
use crate::metrics;
use bytes::Bytes;
use drover_api::routes::BodyLimit;
use drover_transport::client::{self, Body};
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, LengthLimitError, Limited, StreamBody};
use hyper::body::{Body as _, Incoming};
use hyper::header::EXPECT;
use hyper::{HeaderMap, Request, Response, StatusCode};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;

/// How long the body of a rejected request is read.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(10);

/// How many bytes of it are read.
const DISCARD_MAX: usize = 64 << 20;

impl Api {
    /// Reads the body of a request. Its share of `[master.limits] bodies` is free again when the permits are dropped.
    pub(super) async fn read_body(
        &self,
        caller: &Caller,
        limit: BodyLimit,
        headers: &mut HeaderMap,
        body: &mut Incoming,
    ) -> Result<(Bytes, (OwnedSemaphorePermit, TokenShare)), BodyError> {
        let limits = self.config.limits;
        let (limit, key) = match limit {
            BodyLimit::Body => (limits.body, "body"),
            BodyLimit::Proposal => {
                (limits.proposal_bytes, "proposal").min((limits.bodies, "bodies")).max((limits.body, "body"))
            }
        };
        let length = body.size_hint().upper().and_then(|bytes| usize::try_from(bytes).ok());
        if length.is_some_and(|bytes| bytes > limit) {
            return Err(BodyError::TooLarge { limit, key });
        }
        let mut share = self.body_shares.try_take(caller, length.unwrap_or(limit)).ok_or(BodyError::LimitReached)?;
        let reserved = u32::try_from(length.unwrap_or(limit)).unwrap_or(u32::MAX);
        let mut permits = Arc::clone(&self.body_bytes).try_acquire_many_owned(reserved).map_err(|_| BodyError::LimitReached)?;
        // The first read sends `100 Continue` to a client that waits for it.
        headers.remove(EXPECT);
        let read = tokio::time::timeout(limits.body_timeout, Limited::new(body, limit).collect());
        let body = match read.await.map_err(|_| BodyError::Timeout)? {
            Ok(body) => body.to_bytes(),
            Err(error) if error.is::<LengthLimitError>() => return Err(BodyError::TooLarge { limit, key }),
            Err(_) => return Err(BodyError::Incomplete),
        };
        // Without a Content-Length, permits for the longest body were reserved.
        drop(permits.split(permits.num_permits().saturating_sub(body.len())));
        share.shrink_to(body.len());
        Ok((body, (permits, share)))
    }
}

/// Why a body could not be read.
pub(super) enum BodyError {
    /// `[master.limits] bodies` is reached, or the share of the caller.
    LimitReached,
    /// It is longer than the limit with this key.
    TooLarge { limit: usize, key: &'static str },
    /// It took longer than `[master.limits] body_timeout`.
    Timeout,
    /// The client closed the stream before the end of the body.
    Incomplete,
}

impl BodyError {
    pub(super) fn into_response(self, dialect: Dialect, limits: Limits) -> Response<Body> {
        match self {
            Self::LimitReached => {
                let bytes = limits.bodies;
                let message = format!(
                    "the bodies of requests in progress may have {bytes} bytes, those of one token three quarters of that, and this one does not fit"
                );
                dialect.limit_reached("bodies", &message)
            }
            Self::TooLarge { limit, key } => {
                metrics::LIMITS_HIT.inc([key]);
                let message = format!("the body has more than {limit} bytes, the limit of this cluster");
                let remedy = format!("raise [master.limits] {key}, or send less at once");
                dialect.error(StatusCode::PAYLOAD_TOO_LARGE, &message, &remedy)
            }
            Self::Timeout => {
                metrics::LIMITS_HIT.inc(["body_timeout"]);
                let message = "the body did not come within [master.limits] body_timeout";
                dialect.error(StatusCode::REQUEST_TIMEOUT, message, "send it faster, or less at once")
            }
            Self::Incomplete => dialect.error(StatusCode::BAD_REQUEST, "the body ended before it was complete", ""),
        }
    }
}

/// A body that its handler reads while it arrives. It fails if the client sends nothing for `timeout`. If the handler drops it early, the
/// rest is discarded, so that the client gets the response.
pub(super) fn upload(headers: &HeaderMap, body: Incoming, timeout: Duration) -> Body {
    struct Rest(HeaderMap, Option<Incoming>);

    impl Drop for Rest {
        fn drop(&mut self) {
            self.1.take().into_iter().for_each(|body| discard_rest(&self.0, body));
        }
    }

    let frames = stream::unfold(Rest(headers.clone(), Some(body)), move |mut rest| async move {
        // The first read sends `100 Continue` to a client that waits for it.
        rest.0.clear();
        let frame: Result<_, client::BodyError> = match tokio::time::timeout(timeout, rest.1.as_mut()?.frame()).await {
            Ok(frame) => frame?.map_err(Into::into),
            Err(_) => Err("the client has sent nothing for [master.limits] body_timeout".into()),
        };
        rest.1.take_if(|_| frame.is_err());
        Some((frame, rest))
    });
    StreamBody::new(frames.fuse()).boxed_unsync()
}

/// Reads and drops the body of a rejected request.
pub(crate) fn discard(request: Request<Incoming>) {
    let (head, body) = request.into_parts();
    discard_rest(&head.headers, body);
}

/// Reads and drops the rest of a body. A client that still waits for `100 Continue` will not send one.
pub(super) fn discard_rest(headers: &HeaderMap, mut body: Incoming) {
    if body.is_end_stream() || headers.contains_key(EXPECT) {
        return;
    }
    let discard = async move {
        let mut bytes = 0;
        while let Some(Ok(frame)) = body.frame().await
            && bytes < DISCARD_MAX
        {
            bytes += frame.data_ref().map_or(0, |data| data.len());
        }
    };
    tokio::spawn(async move { _ = tokio::time::timeout(DISCARD_TIMEOUT, discard).await });
}
