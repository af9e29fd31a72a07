//! Connects the history to consensus, and fetches the records that this master lacks from the others.

use crate::clock;
use crate::http::{empty, json};
use drover_consensus::{Consensus, Member, Observer, Progress};
use drover_history::{History, PIECE_BYTES_MAX, Piece, PieceRequest, Retention};
use drover_pki::Credentials;
use drover_pki::backup::RESTORED_HISTORY;
use drover_pki::tls::Expect;
use drover_transport::client::{self, Body, ClusterClient, error_chain};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode};
use std::io::{BufReader, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tracing::{debug, info, warn};

/// The path at which a master serves pieces of its history to the others. Earlier releases respond with 404.
pub(crate) const HISTORY_PATH: &str = "/cluster/v1/history";

const REQUEST_BYTES_MAX: usize = 1 << 20;

/// Time limit for one piece.
const PIECE_TIMEOUT: Duration = Duration::from_secs(30);

/// The time between two attempts to close the same gaps doubles from the first to the second. No master may ever have their records.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(500);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);

/// Starts the history of this master. Returns it with the observer that feeds it.
pub(crate) fn start(data_dir: &Path, credentials: &Credentials, retention: Retention) -> (Arc<History>, Observer) {
    let owner = format!("{} {}", credentials.identity.cluster, credentials.identity.id);
    let history = Arc::new(History::start(data_dir.join("master/history"), owner, retention, clock::time_and_monotonic));
    // Tasks of consensus may outlive the master, and must not keep the store open.
    let weak = Arc::downgrade(&history);
    let observer: Observer = Arc::new(move |progress| {
        let Some(history) = weak.upgrade() else { return };
        match progress {
            Progress::Restored { index, state } => history.restored(index, state),
            Progress::Command { before, after, events } => history.command_applied(before, after, events),
            Progress::Entry(index) => history.entry_applied(index),
            Progress::BeforeSnapshot => history.sync(),
        }
    });
    (history, observer)
}

/// Handles the request of another master.
pub(crate) async fn serve(history: Arc<History>, request: Request<Incoming>) -> Response<Body> {
    let body = timeout(PIECE_TIMEOUT, Limited::new(request.into_body(), REQUEST_BYTES_MAX).collect()).await;
    let body = body.ok().and_then(Result::ok).map(|body| body.to_bytes());
    let Some(request) = body.and_then(|body| serde_json::from_slice::<PieceRequest>(&body).ok()) else {
        return empty(StatusCode::BAD_REQUEST);
    };
    let response = tokio::task::spawn_blocking(move || json(StatusCode::OK, &history.reader().piece(&request)));
    response.await.unwrap_or_else(|_| empty(StatusCode::INTERNAL_SERVER_ERROR))
}

/// Closes the gaps of the history, as far as a restored backup or the other masters have their records. Never returns.
pub(crate) async fn fill_gaps(history: Arc<History>, consensus: Consensus, credentials: Credentials, data_dir: PathBuf) {
    let (restoring, file) = (Arc::clone(&history), data_dir.join(RESTORED_HISTORY));
    match tokio::task::spawn_blocking(move || restore(&restoring, &file)).await {
        Ok(Err(error)) if error.kind() != ErrorKind::NotFound => warn!(%error, "the history is restored at the next start"),
        _ => {}
    }
    let (mut known, mut delay) = (Vec::new(), RETRY_DELAY_MIN);
    loop {
        let are_new = timeout(if known.is_empty() { Duration::MAX } else { delay }, history.other_gaps(&known)).await.is_ok();
        if history.gaps().is_empty() {
            known.clear();
            continue;
        }
        delay = if are_new { RETRY_DELAY_MIN } else { RETRY_DELAY_MAX.min(delay * 2) };
        if are_new {
            let (index, state) = consensus.copy();
            history.seed(index, state);
        }
        let local = consensus.local_master().id;
        for member in consensus.members().iter().filter(|member| member.id != local) {
            if let Err(why) = fetch(&history, &credentials, member).await {
                debug!(master = member.name, why, "no history was fetched, ignoring");
            }
        }
        known = history.gaps();
        if known.is_empty() {
            info!("the history is complete");
        }
    }
}

/// Adds the pieces in a file, and removes it. Blocks, and can be repeated.
fn restore(history: &History, file: &Path) -> std::io::Result<()> {
    for piece in serde_json::Deserializer::from_reader(BufReader::new(std::fs::File::open(file)?)).into_iter() {
        if !history.add(piece?) {
            return Err(std::io::Error::other("a piece was not written"));
        }
    }
    history.sync();
    std::fs::remove_file(file)
}

/// Fetches all that one master has of the gaps, one piece at a time.
async fn fetch(history: &Arc<History>, credentials: &Credentials, member: &Member) -> Result<(), String> {
    let client = ClusterClient::new(credentials, member.address.as_str(), Expect::Master(member.id));
    let mut wanted = PieceRequest::new(history.gaps());
    while !history.gaps().is_empty() {
        let body = client::full(drover_core::model::json::to_vec(&wanted));
        let request = Request::post(HISTORY_PATH).body(body).expect("a constant path makes a request");
        let response = timeout(PIECE_TIMEOUT, client.call(request, PIECE_BYTES_MAX)).await;
        let response = response.map_err(|_| "it does not respond".to_owned())?.map_err(|error| error_chain(&error))?;
        if response.status() != StatusCode::OK {
            return Err(format!("it responds with {}", response.status()));
        }
        let piece: Option<Piece> = serde_json::from_slice(response.body()).map_err(|error| error.to_string())?;
        let Some(piece) = piece else { break };
        wanted.advance(&piece);
        let history = Arc::clone(history);
        if !tokio::task::spawn_blocking(move || history.add(piece)).await.unwrap_or(false) {
            return Err("the piece was not written".to_owned());
        }
    }
    Ok(())
}
