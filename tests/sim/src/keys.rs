//! A model of keys. Nothing is encrypted: a sealed value is its text, and names its key. The settings of the destination are the ids of its
//! recovery keys, so a backup can be opened if they have its key.

use drover_core::decide::backups::replaces_recovery_key;
use drover_core::model::cluster::rotation::{KeyChange, Successor};
use drover_core::model::cluster::secret::SealedValue;
use drover_core::model::ids::SecretKeyId;
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::backup::Destination;
use drover_core::state::{ClusterState, Command};

pub(crate) fn seal(key: &SecretKeyId, text: &str) -> SealedValue {
    SealedValue { key: key.clone(), sealed: text.to_owned(), is_binary: false }
}

/// Whether the cluster has the recovery key with this id.
pub(crate) fn has_recovery_key(state: &ClusterState, id: &str) -> bool {
    state.backups.destination.as_ref().is_some_and(|destination| destination.settings.sealed.split(' ').any(|key| key == id))
}

/// The command that replaces the keys. `id` is unique.
pub(crate) fn rotate(state: &ClusterState, with_recovery_key: bool, at: Timestamp, id: u64) -> Command {
    let key = SecretKeyId::new(format!("k{id}"));
    let destination = state.backups.destination.as_deref().map(|old| match replaces_recovery_key(state, with_recovery_key) {
        true => Destination {
            key_id: format!("r{id}"),
            settings: seal(&key, &format!("{} r{id}", old.settings.sealed)),
            since: at,
            ..old.clone()
        },
        false => Destination { settings: seal(&key, &old.settings.sealed), ..old.clone() },
    });
    let predecessors = (0..=state.rotation.number()).map(|number| number.to_string()).collect();
    let authority = Successor { certificate: String::new(), key: seal(&key, ""), predecessors, at };
    command(KeyChange::ReplaceKeys { authority, destination, masters: [].into(), exposed: state.rotation.exposed() }, at)
}

pub(crate) fn command(change: KeyChange, at: Timestamp) -> Command {
    Command::ChangeKeys { change: Box::new(change), at }
}
