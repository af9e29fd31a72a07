//! What remains of a rotation, as its status and as problems.

use super::problem_list::{Kind, Problems, warning};
use super::words;
use crate::clock;
use crate::http::api::Api;
use drover_api::drover::{ApiVersion, Exposed, PendingKey, RotationStatus, Severity, SubjectKind, Warning};
use drover_core::decide::backups::due_at;
use drover_core::decide::backups::node_of;
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::certificate::REVOCATION_DELAY;
use drover_core::model::ids::AgentId;
use drover_core::model::volumes::backup::BackupSubject;
use drover_core::state::ClusterState;
use drover_pki::authority::LINKS_MAX;
use itertools::Itertools;

const SHOW: &str = "drover cluster rotate --follow";

pub(crate) fn status(api: &Api) -> RotationStatus {
    let ((_, state), now) = (api.consensus.copy(), clock::now());
    let (rotation, authority) = (&state.rotation, state.rotation.authority.as_ref());
    let exposed = rotation.exposure.as_ref().map(|exposure| {
        let tokens = state.principals.iter().filter(|(_, token)| token.created_at <= exposure.at && token.expires_at > now);
        Exposed {
            machines: exposure.machines.clone(),
            secrets: state.exposed_secrets().map(ToString::to_string).collect(),
            tokens: tokens.map(|(name, _)| name.to_string()).collect(),
            backups: state.backups.destination.as_ref().map(|destination| destination.address.clone()),
        }
    });
    RotationStatus {
        api_version: ApiVersion,
        rotations: rotation.number(),
        rotated_at: authority.map(|authority| authority.at.into()),
        authority: authority.map(|authority| authority.certificate.clone()),
        pending: pending(api, &state),
        has_unsaved_key: rotation.has_unsaved_key,
        exposed,
    }
}

pub(super) fn add_problems(api: &Api, state: &ClusterState, problems: &mut Problems) {
    let mut add = |kind, severity, message: String, because: &str| {
        let option = if kind == Kind::RecoveryKeyUnsaved { " --save-key NEW_FILE" } else { "" };
        let (because, remedy) = (Some(words::sentence(because)), Some(format!("{SHOW}{option}")));
        problems.add_named(
            kind,
            "keys",
            Warning { because, remedy, ..warning(SubjectKind::Cluster, "keys", severity, message) },
        );
    };
    if state.rotation.has_unsaved_key {
        let because = "without it, new backups cannot be restored after the loss of the masters";
        add(Kind::RecoveryKeyUnsaved, Severity::Error, "nobody has saved the new recovery key".to_owned(), because);
    }
    if let [PendingKey { kind, name, reason, .. }, others @ ..] = &pending(api, state)[..] {
        let more = if others.is_empty() { String::new() } else { format!(", and {} more", others.len()) };
        let severity = if state.rotation.is_due { Severity::Error } else { Severity::Warning };
        add(Kind::RotationPending, severity, format!("the rotation of keys waits for {kind} {name}{more}"), reason);
    }
    if let Some(first) = state.exposed_secrets().next() {
        let secrets = words::count(state.exposed_secrets().count() as u64, "secret");
        let because = format!("the value of {first} has not been changed since");
        add(Kind::SecretsExposed, Severity::Warning, format!("a compromised machine could read {secrets}"), &because);
    }
}

/// Whether a machine cannot connect to masters that have the authority with this number.
pub(crate) fn is_locked_out(state: &ClusterState, id: &str, number: u32) -> bool {
    state.rotation.pins.get(id).is_none_or(|pins| number.saturating_sub(pins.authority) as usize > LINKS_MAX)
}

fn pending(api: &Api, state: &ClusterState) -> Vec<PendingKey> {
    let row = |kind: &str, name: &str, reason: &str, is_away| PendingKey {
        kind: kind.to_owned(),
        name: name.to_owned(),
        reason: reason.to_owned(),
        is_away,
    };
    if state.rotation.is_due {
        return vec![row(
            "cluster",
            "authority",
            api.rotations.obstacle(state).as_deref().unwrap_or("the leader replaces it"),
            false,
        )];
    }
    let Some(authority) = &state.rotation.authority else { return Vec::new() };
    let machine = |kind, id: &str, name: &str, is_up: bool, can_renew: bool| {
        let reason = match () {
            () if state.rotation.is_current(id) => return None,
            () if !is_up && is_locked_out(state, id, state.rotation.number()) => {
                "it is away, and may be refused when it returns: then remove it, and let it join again"
            }
            () if !is_up => "it is away, and gets its certificate when it returns",
            () if !can_renew => "it needs a newer drover, and keeps working until then",
            () => "it has not shown a new certificate yet",
        };
        Some(row(kind, name, reason, !is_up || !can_renew))
    };
    let masters = api.consensus.members().into_iter().filter_map(|master| {
        machine("master", &master.id.to_string(), &master.name, !api.consensus.is_unreachable(master.id), true)
    });
    // A restore drops the pins of the nodes that have their new certificate, and keeps those of the others.
    let has_renewed = |id: &AgentId| state.has_not_connected(id) && !state.rotation.pins.contains_key(id.as_str());
    let nodes = state.agents.iter().filter(|(id, _)| !has_renewed(id)).filter_map(|(id, agent)| {
        machine("node", id.as_str(), &agent.info.host, agent.is_up(), agent.info.can(Ability::Rotations))
    });
    // The value of a lost key is a problem of its own.
    let secrets = state.values_to_reseal().filter(|(_, value)| api.secret_keys.has(&value.key)).map(|(secret, _)| secret.name);
    let secrets = secrets.dedup().map(|name| row("secret", name.as_str(), "it is about to get the new key", false));
    let is_ordering = api.config.acme_in(state).is_some() && !state.backups.is_rehearsal;
    let certificates = state.certificates.hosts.iter().filter_map(|(host, record)| {
        let is_former =
            is_ordering && record.is_used && record.supplied.is_none() && state.has_former_key(&record.issued.as_ref()?.key);
        let setback = record.setback.as_ref().or(state.certificates.setback.as_ref());
        is_former.then(|| row("certificate", host, setback.map_or("a new one is ordered", |setback| &setback.message), false))
    });
    let revocations = state.certificates.hosts.iter().filter_map(|(host, record)| {
        let former = record.to_revoke.iter().find(|former| is_ordering && api.secret_keys.has(&former.key.key))?;
        Some(match former.ask_at > Some(clock::now() + REVOCATION_DELAY) {
            true => row("certificate", host, "the revocation of the former one has failed: see the leader's journal", true),
            false => row("certificate", host, "the former one is about to be revoked", false),
        })
    });
    let backups = state.instances_to_back_up().chain([BackupSubject::Masters]).filter_map(|subject| {
        let record = state.backups.record_of(&subject);
        let lacks_one = match subject {
            BackupSubject::Masters => record.and_then(|record| record.saved_at) < Some(authority.at),
            BackupSubject::Instance { .. } => record?.generations.is_empty() && !record?.earlier.is_empty(),
        };
        let due_at = lacks_one.then(|| due_at(state, &subject, clock::now()))??;
        let obstacle = node_of(state, &subject).err();
        let why = obstacle.as_ref().or(record.and_then(|record| Some(&record.failure.as_ref()?.why)));
        let is_away = obstacle.is_some() || due_at > clock::now();
        Some(row("backup", &subject.to_string(), why.map_or("none has the new keys yet", String::as_str), is_away))
    });
    masters.chain(nodes).chain(secrets).chain(backups).chain(certificates).chain(revocations).collect()
}
