//! The destination of backups with its credentials and recovery keys, which the state has only sealed.

use crate::secret_keys::{RESTORE_KEY, SecretKeys, seal};
use drover_api::restic::{Access, Repository, repository_name};
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::backup::{BackupSubject, Destination};
use drover_core::state::ClusterState;
use drover_pki::recovery::RecoveryKey;
use drover_pki::sealing::SealingKey;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the settings of the destination are sealed for. No secret has this name.
const SEALED_AS: &str = "the destination of backups";

/// What is sealed in the state.
#[derive(Serialize, Deserialize)]
struct Settings {
    access: Access,
    /// The recovery key.
    key: String,
    #[serde(default)]
    former: Vec<String>,
}

/// A destination with the key of its repositories.
#[derive(Clone)]
pub(crate) struct Vault {
    pub(crate) access: Access,
    pub(crate) key: RecoveryKey,
    /// The keys that rotations have replaced. Their repositories are only read.
    pub(crate) former: Vec<RecoveryKey>,
}

impl Vault {
    /// The destination of a state. The error is a sentence.
    pub(super) fn open(keys: &SecretKeys, state: &ClusterState) -> Result<Self, String> {
        let destination = state.backups.destination.as_ref().ok_or("backups have no destination: run `drover backups init`")?;
        Self::of(keys, destination)
    }

    /// The same for any destination. A removed one has no credentials.
    pub(crate) fn of(keys: &SecretKeys, destination: &Destination) -> Result<Self, String> {
        let settings = keys.open_value(&destination.settings, SEALED_AS, 0);
        let settings = settings.and_then(|settings| serde_json::from_slice::<Settings>(&settings).ok());
        let parse = |Settings { access, key, former }| {
            let former = former.iter().filter_map(|key| RecoveryKey::parse(key)).collect();
            Some(Vault { access, key: RecoveryKey::parse(&key)?, former })
        };
        settings.and_then(parse).ok_or_else(|| {
            format!("the leader lacks the key of the secrets: run `{RESTORE_KEY}`, or `drover backups init` with --key-file")
        })
    }

    pub(crate) fn repository_of(&self, subject: &BackupSubject) -> Repository {
        let name = repository_name(subject) + &self.key.suffix();
        Repository { access: self.access.clone(), password: self.key.password_of(&name), name }
    }

    /// The same destination with a new key.
    pub(crate) fn rotated(mut self) -> Self {
        self.former.push(std::mem::replace(&mut self.key, RecoveryKey::generate_rotated()));
        self
    }

    /// The same destination with the former key that has this id.
    pub(crate) fn with_former(&self, id: &str) -> Option<Self> {
        Some(Self { key: self.former.iter().find(|key| key.id() == id)?.clone(), ..self.clone() })
    }

    /// What remains of a destination after its removal. If this master cannot open its settings, they stay as they are.
    pub(crate) fn keys_only(keys: &SecretKeys, destination: &Destination) -> Destination {
        let Some((vault, sealing)) = Self::of(keys, destination).ok().zip(keys.key(&destination.settings.key)) else {
            return destination.clone();
        };
        let access = Access { address: destination.address.clone(), env: BTreeMap::new() };
        Self { access, ..vault }.seal(&sealing, destination.since)
    }

    pub(crate) fn seal(self, sealing: &SealingKey, since: Timestamp) -> Destination {
        let (address, former) = (self.access.shown(), self.former.iter().map(RecoveryKey::to_text).collect());
        let settings = drover_core::model::json::to_vec(&Settings { access: self.access, key: self.key.to_text(), former });
        Destination { address, key_id: self.key.id().to_owned(), settings: seal(sealing, SEALED_AS, 0, &settings), since }
    }
}
