//! A repository, as one node reaches it.

use super::listing::Listing;
use super::operation::Operation;
use super::vault::Vault;
use crate::agents::Agents;
use crate::agents::transfers::TransferError;
use drover_api::agent::{BackupOrder, NodeBackup, TransferProgress};
use drover_api::restic::errors::{Fault, is_refusal};
use drover_api::restic::{self, Repository, Snapshot};
use drover_core::decide::backups::unlocking_node;
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::agent::{Agent, AgentInfo};
use drover_core::model::volumes::backup::BackupSubject;
use drover_core::state::ClusterState;
use drover_transport::client::{Body, empty};
use futures_util::FutureExt;
use std::sync::Arc;
use tokio::sync::watch;

/// Size limit of a list of snapshots. One takes about 700 bytes.
const LIST_BYTES_MAX: usize = 32 << 20;

/// Each error is a sentence.
#[derive(Clone)]
pub(crate) struct Remote {
    agents: Arc<Agents>,
    node: Arc<AgentInfo>,
    /// See [`unlocking_node`].
    unlocker: Option<Arc<AgentInfo>>,
    repository: Repository,
    obstacle: watch::Sender<Option<String>>,
}

/// Fails if a node is too old for the archive with this file.
pub(crate) fn check_reader(node: &AgentInfo, file: &str) -> Result<(), String> {
    match restic::directory_of_parts(file) {
        Some(_) if !node.can(Ability::BackupParts) => Err(format!("node {} lacks {}", node.host, Ability::BackupParts)),
        _ => Ok(()),
    }
}

impl Remote {
    pub(crate) fn new(
        agents: &Arc<Agents>,
        state: &ClusterState,
        node: &Agent,
        repository: Repository,
    ) -> Result<Self, String> {
        if !node.info.can(Ability::Backups) {
            return Err(format!("node {} lacks {}", node.info.host, Ability::Backups));
        }
        let unlocker = if repository.access.directory().is_some() { Some(node) } else { unlocking_node(state, node) };
        let (node, unlocker) = (Arc::clone(&node.info), unlocker.map(|agent| Arc::clone(&agent.info)));
        Ok(Self { agents: Arc::clone(agents), node, unlocker, repository, obstacle: watch::Sender::default() })
    }

    /// The operation shows when the destination holds up an order.
    pub(crate) fn serving(self, operation: &Operation) -> Self {
        Self { obstacle: operation.obstacle.clone(), ..self }
    }

    /// Another repository from the same node.
    pub(crate) fn beside(&self, repository: Repository) -> Self {
        Self { repository, ..self.clone() }
    }

    /// Gives an order that has no streams.
    pub(crate) async fn order(&self, order: BackupOrder) -> Result<(), String> {
        Ok(self.try_order(order).await?)
    }

    async fn try_order(&self, order: BackupOrder) -> Result<(), TransferError> {
        self.run(order, empty(), &watch::Sender::default(), |_| Ok(())).await.map(drop)
    }

    /// Removes stale locks, if any node can. Returns `false` if the destination says that it has no such repository.
    pub(crate) async fn unlock(&self, may_be_empty: bool) -> Result<bool, TransferError> {
        let opened = match self.unlocker.clone() {
            Some(node) => Self { node, ..self.clone() }.try_order(BackupOrder::Open { may_be_empty, must_exist: true }).await,
            None => self.try_order(BackupOrder::Test { writes: false }).await,
        };
        match opened {
            Err(TransferError::Repository(Fault::Missing, _)) => Ok(false),
            result => result.map(|()| true),
        }
    }

    /// Removes stale locks, or creates the repository if it is proved missing.
    pub(super) async fn open_or_create(&self, vault: &Vault) -> Result<(), String> {
        if self.unlock(false).await? {
            return Ok(());
        }
        self.test_reads(vault).await.map_err(|error| error.to_string())?;
        self.order(BackupOrder::Open { may_be_empty: false, must_exist: false }).await
    }

    /// Runs `save` in a repository that is [open](Self::open_or_create). If that `is_expected` to need nothing, both run together, because
    /// each start of restic takes half a second.
    pub(super) async fn open_for<T, F: Future<Output = Result<T, TransferError>>>(
        &self,
        vault: &Vault,
        is_expected: bool,
        save: impl Fn() -> F,
    ) -> Result<T, String> {
        if is_expected {
            match tokio::try_join!(self.unlock(false), save().map(Ok::<_, TransferError>))? {
                (false, Err(_)) | (_, Err(TransferError::Repository(Fault::Locked, _))) => {}
                (_, saved) => return Ok(saved?),
            }
        }
        self.open_or_create(vault).await?;
        Ok(save().await?)
    }

    /// Reads a repository of the masters, of which a destination has one from its set-up. Only then is another one missing when the
    /// destination says so: a proxy without its server, or a mount point without its disk, says that of all.
    pub(super) async fn test_reads(&self, vault: &Vault) -> Result<(), TransferError> {
        let former = vault.former.iter().rev().filter_map(|key| vault.with_former(key.id()));
        for vault in [vault.clone()].into_iter().chain(former) {
            let masters = self.beside(vault.repository_of(&BackupSubject::Masters));
            match masters.run(BackupOrder::Test { writes: false }, empty(), &watch::Sender::default(), |_| Ok(())).await {
                Err(TransferError::Repository(Fault::Missing, _)) => {}
                result => return result.map(drop),
            }
        }
        Err(TransferError::Failed(format!(
            "on node {}, the destination shows no repository of the masters. Check its server or its mount; only if it has been emptied, run \
             `drover backups init` again",
            self.node.host
        )))
    }

    /// Whether the repository exists, and the password does not open it.
    pub(super) async fn has_other_key(&self) -> bool {
        let result = self.try_order(BackupOrder::Test { writes: false }).await;
        matches!(result, Err(TransferError::Repository(Fault::WrongPassword, _)))
    }

    /// As [`Self::list`], for a destination that may be gone.
    pub(crate) async fn open_and_list(&self) -> Result<Listing, String> {
        self.order(BackupOrder::Test { writes: false }).await?;
        self.list().await
    }

    /// The same, and a repository that is proved missing has no backups.
    pub(crate) async fn list_if_any(&self, vault: &Vault) -> Result<Listing, String> {
        match self.try_order(BackupOrder::Test { writes: false }).await {
            Err(TransferError::Repository(Fault::Missing, _)) => {
                self.test_reads(vault).await.map(|()| Listing::default()).map_err(|error| error.to_string())
            }
            Err(error) => Err(error.into()),
            Ok(()) => self.list().await,
        }
    }

    pub(crate) async fn list(&self) -> Result<Listing, String> {
        let (json, warning) = self.list_snapshots().await?;
        Ok(Listing { backups: restic::backups(&json)?, warning, foreign_at: None })
    }

    /// Whether the destination lets this node delete a snapshot. The repository must be one for this test alone. The error says why that is unknown.
    pub(crate) async fn test_deletion(&self) -> Result<bool, String> {
        self.order(BackupOrder::Open { may_be_empty: true, must_exist: false }).await?;
        let ids = async || {
            let all =
                serde_json::from_slice::<Vec<Snapshot>>(&self.list_snapshots().await?.0).map_err(|error| error.to_string())?;
            Ok::<Vec<String>, String>(all.into_iter().map(|snapshot| snapshot.id).collect())
        };
        let mut present = ids().await?;
        if present.is_empty() {
            // That makes a snapshot of one line.
            self.order(BackupOrder::Retire).await?;
            present = ids().await?;
        }
        let id = present.pop().ok_or("it does not list a snapshot that it has accepted")?;
        let forgotten = self.order(BackupOrder::Forget { snapshots: vec![id.clone()] }).await;
        // Some versions of restic exit with 0 if the destination refuses.
        match (!ids().await?.contains(&id), forgotten) {
            (false, Err(why)) if !is_refusal(&why) => Err(why),
            (is_gone, _) => Ok(is_gone),
        }
    }

    /// restic's JSON, and a warning if that lacks some.
    async fn list_snapshots(&self) -> Result<(Vec<u8>, Option<String>), String> {
        let mut json = Vec::new();
        let collect = |bytes: &[u8]| {
            json.extend_from_slice(bytes);
            if json.len() <= LIST_BYTES_MAX {
                Ok(())
            } else {
                Err(format!("its list of snapshots exceeds {} MiB", LIST_BYTES_MAX >> 20))
            }
        };
        let warning = self.stream(BackupOrder::List, empty(), &watch::Sender::default(), collect).await?;
        Ok((json, warning))
    }

    /// `output` gets what the node sends. Returns what it has done for a consistent state.
    pub(super) async fn stream(
        &self,
        order: BackupOrder,
        input: Body,
        progress: &watch::Sender<TransferProgress>,
        output: impl FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<Option<String>, String> {
        self.run(order, input, progress, output).await.map_err(|error| error.to_string())
    }

    pub(super) async fn run(
        &self,
        order: BackupOrder,
        input: Body,
        progress: &watch::Sender<TransferProgress>,
        output: impl FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<Option<String>, TransferError> {
        if let BackupOrder::Read { file, .. } = &order {
            check_reader(&self.node, file).map_err(TransferError::Failed)?;
        }
        let backup = NodeBackup { repository: self.repository.clone(), order };
        self.agents.run_backup(&self.node, backup, input, progress, &self.obstacle, output).await
    }
}
