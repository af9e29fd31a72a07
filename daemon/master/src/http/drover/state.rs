//! This master's copy of the replicated state: its digest, and a snapshot for backups.

use crate::http::api::Api;
use crate::http::problem::ProblemResponse;
use drover_api::drover::{ApiVersion, HeldState};
use drover_pki::Sha256;
use drover_transport::client::Body;
use hyper::Response;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use std::io::{BufWriter, Write};
use std::sync::Arc;

/// `GET /state`: the digest of the state, so that masters can be compared. Hashing a large state keeps a core busy for seconds, so it is done
/// once for each log index, and never concurrently.
pub(super) async fn digest(api: &Arc<Api>) -> HeldState {
    let mut cached = Arc::clone(&api.state_digest).lock_owned().await;
    let consensus = api.consensus.clone();
    // The thread keeps the lock even if the client disconnects.
    let hash = move || {
        if let Some(cached) = cached.as_ref().filter(|(index, _)| *index == *consensus.applied().borrow()) {
            return cached.clone();
        }
        let (applied, state) = consensus.copy();
        let mut hash = Sha256::default();
        let mut writer = BufWriter::new(&mut hash);
        serde_json::to_writer(&mut writer, &state).expect("the state is plain data");
        writer.flush().expect("writing to a hash succeeds");
        drop(writer);
        cached.insert((applied, hash.hex())).clone()
    };
    let (applied, digest) = tokio::task::spawn_blocking(hash).await.expect("hashing does not panic");
    let term = api.consensus.leadership().borrow().term;
    HeldState { api_version: ApiVersion, master: api.consensus.local_master().name.clone(), term, applied, digest }
}

/// `GET /snapshot`: the whole state, for a backup.
pub(super) async fn snapshot(api: &Arc<Api>) -> Result<Response<Body>, ProblemResponse> {
    let (_, body) = api
        .consensus
        .backup()
        .await
        .map_err(|error| ProblemResponse::internal("the snapshot cannot be read").because(error.to_string()))?;
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/octet-stream"));
    Ok(response)
}
