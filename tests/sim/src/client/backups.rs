//! The requests about backups and keys.

use crate::agent::agent_id;
use crate::keys::{self, seal};
use crate::plan::BackupAction;
use drover_core::decide::transfers::start_restore;
use drover_core::model::cluster::rotation::KeyChange;
use drover_core::model::ids::{GroupId, SecretKeyId, SecretName};
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::backup::{BackupChange, BackupSubject, Destination};
use drover_core::model::volumes::restore::Restore;
use drover_core::model::volumes::volume_transfer::Transfer;
use drover_core::state::{ClusterState, Command, NewSecret};
use std::sync::Arc;

/// `None` if the request changes nothing. `id` is unique.
pub(super) fn plan(state: &ClusterState, action: BackupAction, now: Timestamp, id: u64) -> Option<Command> {
    match (action, &state.backups.destination) {
        (BackupAction::Init, None) => Some(init(state, now)),
        (BackupAction::Init | BackupAction::Create { .. }, _) | (_, None) => None,
        (BackupAction::Restore { nth, agent }, Some(destination)) => restore(state, &destination.key_id, nth, agent, now, id),
        (BackupAction::Rotate { with_recovery_key }, _) => Some(keys::rotate(state, with_recovery_key, now, id)),
        (BackupAction::Expose, _) => {
            Some(keys::command(KeyChange::ExposeMachine { machine: "stolen".into(), was_master: true }, now))
        }
    }
}

fn init(state: &ClusterState, at: Timestamp) -> Command {
    let (key, name) = (SecretKeyId::new("k"), SecretName::resolve("/password", &GroupId::root()).expect("the name is valid"));
    let (version, planned_on) = (state.next_secret_version(&name), state.definitions_changed_at);
    let secret = NewSecret { name, version, value: seal(&key, "secret"), key_before: None, planned_on };
    let destination = Destination { address: "/mnt".into(), key_id: "r".into(), settings: seal(&key, "r"), since: at };
    let change = Box::new(BackupChange::SetDestination { destination, key_before: Some(key) });
    Command::Atomic(vec![Command::PutSecret { secret: Box::new(secret), at }, Command::ChangeBackups { change, at }])
}

fn restore(
    state: &ClusterState,
    present_key: &str,
    nth: usize,
    agent: Option<usize>,
    now: Timestamp,
    id: u64,
) -> Option<Command> {
    let saved = state.backups.records.values().filter(|record| record.subject.owner().is_some() && record.newest().is_some());
    let saved: Vec<_> = saved.collect();
    let record = saved.get(nth % saved.len().max(1))?;
    let BackupSubject::Instance { owner, instance } = &record.subject else { return None };
    let key_id = if record.generations.is_empty() { record.earlier.first()?.0.clone() } else { present_key.to_owned() };
    let (source, generation) = (record.subject.clone(), *record.newest()?);
    let restore = Arc::new(Restore { source, key_id, generation, archives: [].into(), is_privileged: true, warnings: None });
    let volumes: Vec<_> = state.volumes_of_instance(owner, *instance).collect();
    let to = state.agents.get(&agent.map(agent_id).unwrap_or(volumes.first()?.agent.clone()))?;
    let start = |volume| {
        let change = start_restore(state, volume, Transfer::new(&format!("t{id}"), &to.info, now), &restore);
        Command::ChangeVolumes { change: Box::new(change), at: now }
    };
    Some(Command::Atomic(volumes.into_iter().map(start).collect()))
}
