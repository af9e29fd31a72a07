//! Passes store paths from the leader to the node's Nix.
//!
//! ```text
//! leader ── TLS ──▶ agent ── a pair of sockets ──▶ unit: nix-store --serve --write ──▶ Nix daemon
//! ```
//! Nothing listens, so no other program can read closures or add paths this way. The agent writes the requests to Nix itself: a master
//! only supplies descriptions and archives, which Nix verifies. Without `[agent] trust_closures` the unit is not root, so the daemon also
//! requires a signature that it trusts.

use crate::streams::StreamOpener;
use drover_api::closures::serve::{GREETING_BYTES, Requests, Responses};
use drover_api::closures::{ARCHIVES_PATH, LIST_BYTES_MAX, LOOKUP_PATH, Paths, Piece, Splitter, references_first};
use drover_api::drover::{ClosureOffer, PathInfo};
use drover_core::node::unit::{FetchPlan, PropertyValue};
use drover_transport::client::{Body, ClusterClient, error_chain, full};
use http_body_util::BodyExt;
use hyper::{Request, StatusCode};
use std::collections::HashSet;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::time::timeout;

/// How long a fetch waits for a leader before it tries the node's substituters.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the session may take to notice that the leader of a broken transfer is lost.
const LOSS_TIMEOUT: Duration = Duration::from_secs(2);

/// The response of Nix to a path that it has added.
const ADDED: u64 = 1;

/// The closures of the masters.
#[derive(Clone)]
pub(crate) struct Closures {
    pub(crate) leaders: StreamOpener,
    /// `[agent] trust_closures`.
    pub(crate) are_trusted: bool,
}

/// What the leader has for a fetch.
pub(crate) struct Offer {
    client: ClusterClient,
    pub(crate) infos: Vec<PathInfo>,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ImportError {
    /// There is no leader. The next attempt may succeed.
    #[error("the transfer was interrupted")]
    Interrupted,
    /// The unit was stopped, or that of the previous agent still exists.
    #[error("the unit was not run")]
    NotRun,
    #[error("{0}")]
    Rejected(String),
    #[error("{0}")]
    Transfer(String),
    #[error("{0}")]
    Full(String),
    /// Its output has the reason.
    #[error("nix-store has stopped: {0}")]
    Nix(#[from] io::Error),
}

impl std::fmt::Debug for Closures {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Closures").field("are_trusted", &self.are_trusted).finish_non_exhaustive()
    }
}

impl Closures {
    /// Asks the leader for the closures of a fetch's paths.
    pub(crate) async fn look_up(&self, plan: &FetchPlan) -> Result<Offer, ImportError> {
        let Ok(Some((leader, _))) = timeout(LEADER_TIMEOUT, self.leaders.leader()).await else {
            return Err(ImportError::Interrupted);
        };
        let (client, request) =
            (leader.for_transfer(), post(LOOKUP_PATH, plan.paths.iter().map(ToString::to_string).collect()));
        let infos = self.while_leading(async {
            let response = client.call(request, LIST_BYTES_MAX).await.map_err(|error| broken(&error))?;
            match response.status() {
                StatusCode::OK => serde_json::from_slice(response.body()).map_err(|error| broken(&error)),
                // The leader runs an earlier release.
                StatusCode::NOT_FOUND => Ok(ClosureOffer::default()),
                status => Err(ImportError::Transfer(format!("{status}: {}", String::from_utf8_lossy(response.body())))),
            }
        });
        let infos = infos.await?.paths;
        Ok(Offer { client, infos })
    }

    /// The properties with which the unit of a fetch adds paths. `group` may use the socket of the daemon.
    pub(crate) fn properties(&self, plan: &FetchPlan, group: u32) -> Vec<(String, PropertyValue)> {
        use PropertyValue as V;
        // The socket overrides `StandardOutput=null`. Without that property, systemd would send the errors there too.
        let mut properties = plan.properties.clone();
        for (name, value) in &mut properties {
            match value {
                V::Exec { path, argv } => *argv = vec![path.clone(), "--serve".to_owned(), "--write".to_owned()],
                V::Texts(variables) if name == "Environment" && !self.are_trusted => {
                    variables.push("HOME=/homeless".to_owned())
                }
                _ => {}
            }
        }
        if !self.are_trusted {
            properties.push(("DynamicUser".to_owned(), V::Bool(true)));
            properties.extend((group != 0).then(|| ("SupplementaryGroups".to_owned(), V::Texts(vec![group.to_string()]))));
        }
        properties
    }

    /// The error for the output of a unit that has failed.
    pub(crate) fn rejection(&self, output: String) -> ImportError {
        ImportError::Rejected(match !self.are_trusted && output.contains("signature") {
            true => format!("{output} (sign it, or set [agent] trust_closures = true on this node)"),
            false => output,
        })
    }

    /// Sends `nix` what its store lacks of an offer. `check_space` gets the size of that.
    pub(crate) async fn import(
        &self,
        offer: &Offer,
        mut nix: UnixStream,
        check_space: impl FnOnce(u64) -> Result<(), String>,
    ) -> Result<(), ImportError> {
        let sorted = references_first(&offer.infos);
        let paths: Vec<String> = sorted.iter().map(|info| info.path.clone()).collect();
        nix.write_all(&Requests::greeting().valid_paths(&paths).0).await?;
        let present = read_present(&mut nix).await?;
        let lacking: Vec<&PathInfo> = sorted.into_iter().filter(|info| !present.contains(&info.path)).collect();
        if lacking.is_empty() {
            return Ok(());
        }
        check_space(lacking.iter().fold(0, |sum, info| info.nar_size.saturating_add(sum))).map_err(ImportError::Full)?;
        let (mut from_nix, mut to_nix) = nix.split();
        let send = self.while_leading(async {
            let request = post(ARCHIVES_PATH, lacking.iter().map(|info| info.path.clone()).collect());
            let mut archives = offer.client.send(request).await.map_err(|error| broken(&error))?.into_body();
            let (mut splitter, mut expected) = (Splitter::default(), lacking.iter());
            while let Some(frame) = archives.frame().await {
                let chunk = frame.map_err(|error| broken(&error))?.into_data().unwrap_or_default();
                let mut chunk = &chunk[..];
                while let Some(piece) = splitter.take(&mut chunk).map_err(ImportError::Transfer)? {
                    match piece {
                        Piece::Bytes(bytes, _) => to_nix.write_all(bytes).await?,
                        Piece::Start(info) if expected.next().is_some_and(|next| next.path == info.path) => {
                            to_nix.write_all(&Requests::default().add_path(&info).0).await?;
                        }
                        Piece::Start(info) => return Err(ImportError::Transfer(format!("{} was not requested", info.path))),
                    }
                }
            }
            match expected.len() == 0 && splitter.is_between_archives() {
                true => Ok(()),
                false => Err(ImportError::Transfer("the transfer is truncated".to_owned())),
            }
        });
        // Nix responds to each path, and would wait if that were not read.
        let responses = async {
            for _ in &lacking {
                if from_nix.read_u64_le().await? != ADDED {
                    return Err(io::Error::other("its response is invalid").into());
                }
            }
            Ok(())
        };
        tokio::try_join!(send, responses).map(drop)
    }

    /// Runs an exchange with the leader until that is lost.
    async fn while_leading<T>(&self, exchange: impl Future<Output = Result<T, ImportError>>) -> Result<T, ImportError> {
        let patient = async {
            let result = exchange.await;
            if matches!(result, Err(ImportError::Transfer(_))) {
                tokio::time::sleep(LOSS_TIMEOUT).await;
            }
            result
        };
        tokio::select! {
            result = patient => result,
            () = self.leaders.leader_changed() => Err(ImportError::Interrupted),
        }
    }
}

/// Reads the greeting of Nix, and the list of the paths that its store has.
async fn read_present(nix: &mut UnixStream) -> io::Result<HashSet<String>> {
    let mut output = Vec::with_capacity(64 << 10);
    loop {
        if nix.read_buf(&mut output).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if let Some(paths) = output.get(GREETING_BYTES..).and_then(|list| Responses(list).list()) {
            return Ok(paths.into_iter().collect());
        }
    }
}

fn post(route: &str, paths: Vec<String>) -> Request<Body> {
    let body = full(drover_core::model::json::to_vec(&Paths { paths }));
    Request::post(route).body(body).expect("a constant path makes a request")
}

fn broken(error: &dyn std::error::Error) -> ImportError {
    ImportError::Transfer(error_chain(error))
}
