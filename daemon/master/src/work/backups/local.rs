//! The snapshots that each master keeps on its own disk, as files for `drover cluster snapshot restore`. They need no destination.

use crate::clock;
use drover_consensus::Consensus;
use drover_pki::Credentials;
use drover_transport::client::error_chain;
use http_body_util::BodyExt;
use itertools::Itertools;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tracing::{info, warn};

/// Number of files.
const KEPT: usize = 5;

/// The least time between two of them.
const INTERVAL: Duration = Duration::from_secs(12 * 3600);

/// How often a master looks whether one is due. It first does that this long after its start.
const LOOK_INTERVAL: Duration = Duration::from_secs(1800);

const EXTENSION: &str = "backup";

/// Never returns.
pub(crate) async fn keep_snapshots(consensus: Consensus, credentials: Credentials, data_dir: PathBuf) {
    let directory = data_dir.join("master/snapshots");
    loop {
        tokio::time::sleep(LOOK_INTERVAL).await;
        if let Err(why) = save_if_due(&consensus, &credentials, &directory, INTERVAL).await {
            warn!("no snapshot was saved in {}, ignoring: {why}", directory.display());
        }
    }
}

/// Saves one if the last is older than `interval`, and of another log entry.
pub(crate) async fn save_if_due(
    consensus: &Consensus,
    credentials: &Credentials,
    directory: &Path,
    interval: Duration,
) -> Result<(), String> {
    let files = tokio::task::block_in_place(|| list(directory)).map_err(|error| error.to_string())?;
    let (applied, age) =
        (*consensus.applied().borrow(), |file: &PathBuf| file.metadata().ok()?.modified().ok()?.elapsed().ok());
    if files.last().is_some_and(|(index, file)| *index == applied || age(file).is_some_and(|age| age < interval)) {
        return Ok(());
    }
    let (index, snapshot) = consensus.backup().await.map_err(|error| error.to_string())?;
    let snapshot = snapshot.collect().await.map_err(|error| error.to_string())?.to_bytes();
    let file = directory.join(format!("{}-{index}.{EXTENSION}", clock::now().to_jiff().strftime("%Y%m%dT%H%M%SZ")));
    tokio::task::block_in_place(|| {
        drover_pki::backup::write(&file, credentials, &snapshot).map_err(|error| error_chain(&error))?;
        info!("saved the snapshot {}", file.display());
        files.iter().rev().skip(KEPT - 1).try_for_each(|(_, old)| std::fs::remove_file(old)).map_err(|error| error.to_string())
    })
}

/// The files with the index of their last log entry, the oldest first.
fn list(directory: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    std::fs::create_dir_all(directory)?;
    let files = directory.read_dir()?.map_ok(|entry| entry.path()).collect::<io::Result<Vec<_>>>()?;
    let index_of = |file: &Path| {
        file.file_name()?.to_str()?.strip_suffix(EXTENSION)?.trim_end_matches('.').split_once('-')?.1.parse().ok()
    };
    Ok(files.into_iter().filter_map(|file| Some((index_of(&file)?, file))).sorted().collect_vec())
}
