//! The command about the [rotation](crate::model::cluster::rotation) of keys, and what remains to do after one.

use crate::model::cluster::certificate::HostRecord;
use crate::model::cluster::rotation::{KeyChange, Pins};
use crate::model::cluster::secret::{SealedValue, SecretRef};
use crate::model::event::EventKind;
use crate::model::ids::{AgentId, SecretKeyId, SecretName};
use crate::model::time::Timestamp;
use crate::state::byte_counts::bytes_of_secret;
use crate::state::index::ByTime;
use crate::state::{ClusterState, EventSink, Rejection};
use std::collections::BTreeSet;
use std::sync::Arc;

impl ClusterState {
    /// The values of secrets that are sealed with a former key.
    pub fn values_to_reseal(&self) -> impl Iterator<Item = (SecretRef, &SealedValue)> {
        self.secrets.iter().flat_map(move |(name, record)| {
            let former = record.values.iter().filter(move |(_, value)| self.has_former_key(value));
            former.map(|(version, value)| (SecretRef { name: name.clone(), version: *version }, value))
        })
    }

    /// Whether a value is sealed with another key than new ones are.
    pub fn has_former_key(&self, value: &SealedValue) -> bool {
        self.secret_key.as_ref() != Some(&value.key)
    }

    /// Whether a compromised machine could read the certificate of a host name, and a rotation has followed. No other is revoked: an edge that is
    /// away, or the original of a restored copy, may still serve it.
    pub fn has_exposed_certificate(&self, record: &HostRecord) -> bool {
        let both = self.rotation.exposure.as_ref().zip(record.issued.as_ref());
        both.is_some_and(|(exposure, issued)| exposure.keys.contains(&issued.key.key) && self.has_former_key(&issued.key))
    }

    /// The keys of everything that is sealed, and that for new values.
    pub fn keys_in_use(&self) -> BTreeSet<&SecretKeyId> {
        let of_hosts = self.certificates.hosts.values().flat_map(|record| {
            record
                .issued
                .iter()
                .chain(&record.to_revoke)
                .map(|issued| &issued.key)
                .chain(record.order.iter().map(|order| &order.key))
        });
        let values = (self.secrets.values().flat_map(|record| record.values.values()).chain(of_hosts))
            .chain(self.certificates.account.iter().map(|account| &account.key))
            .chain(self.backups.all_destinations().map(|(destination, _)| &destination.settings))
            .chain(self.rotation.authority.iter().map(|authority| &authority.key));
        values.map(|value| &value.key).chain(&self.secret_key).collect()
    }

    /// The secrets that still have a value which a compromised machine could read.
    pub fn exposed_secrets(&self) -> impl Iterator<Item = &SecretName> {
        let names = self.rotation.exposure.iter().flat_map(|exposure| exposure.secrets.keys());
        names.filter(|name| self.secrets.get(*name).is_some_and(|now| self.rotation.is_exposed(name, now.version)))
    }

    /// Whether the pins of this node are those of an agent. A removed master has none.
    pub fn is_pinned_as_agent(&self, node: &str) -> bool {
        self.agents.contains_key(&AgentId::new(node)) || self.is_revoked(node)
    }

    pub(in crate::state) fn change_keys(&mut self, change: &KeyChange, events: &mut EventSink) -> Result<(), Rejection> {
        let (number, stale) = (self.rotation.number(), |what: &str| Err(Rejection::Stale(what.to_owned())));
        match change {
            KeyChange::PinKey { authority, .. } if *authority != number => return stale("the authority"),
            KeyChange::PinKey { node, .. } if self.is_revoked(node) || self.rotation.is_current(node) => {
                return stale("its key");
            }
            KeyChange::PinKey { node, pin, .. } => {
                self.rotation.pins.insert(node.clone(), Pins { authority: number, keys: vec![pin.clone()] });
            }
            KeyChange::RenewKey { node, present, next } => {
                if !self.rotation.has_pin(node, present) {
                    return stale(&format!("the key of node {node}"));
                }
                self.rotation.pins.get_mut(node).expect("it has a pin").keys = vec![present.clone(), next.clone()];
            }
            KeyChange::ExposeMachine { machine, was_master } => self.expose(machine, *was_master, events.at),
            KeyChange::ExposeSecret { secret } => {
                let exposure = self.rotation.exposure.as_mut().map(Arc::make_mut);
                if let Some(versions) = exposure.and_then(|exposure| exposure.secrets.get_mut(&secret.name)) {
                    versions.insert(secret.version);
                }
            }
            KeyChange::ReplaceKeys { authority, destination, masters, exposed } => {
                if authority.predecessors.len() != number as usize + 1 || *exposed != self.rotation.exposed() {
                    return stale("the authority");
                }
                for node in self.rotation.pins.clone().keys().chain(self.joined.clone().keys()) {
                    if !masters.contains(node) && !self.is_pinned_as_agent(node) {
                        self.joined.remove(node);
                        self.rotation.pins.remove(node);
                    }
                }
                destination.iter().for_each(|destination| self.rotate_destination(destination));
                self.tokens.clear();
                self.index.tokens = ByTime::default();
                self.secret_key = Some(authority.key.key.clone());
                (self.rotation.authority, self.rotation.is_due) = (Some(Arc::new(authority.clone())), false);
            }
            KeyChange::ResealSecrets { values } if values.iter().any(|(_, value)| self.has_former_key(value)) => {
                return stale("the key of the secrets");
            }
            KeyChange::ResealSecrets { values } => values.iter().for_each(|(secret, value)| self.reseal(secret, value)),
            KeyChange::ConfirmKey { id } if self.backups.destination.as_ref().is_none_or(|now| now.key_id != *id) => {
                return stale("the recovery key");
            }
            KeyChange::ConfirmKey { .. } => self.rotation.has_unsaved_key = false,
        }
        if matches!(change, KeyChange::ExposeMachine { .. } | KeyChange::ReplaceKeys { .. } | KeyChange::ConfirmKey { .. }) {
            events.push(EventKind::CertificateChanged { host: None, message: change.to_string() });
        }
        Ok(())
    }

    /// Nodes may have renewed their certificates since the state that the masters were recovered from.
    pub(in crate::state) fn forget_present_pins(&mut self) {
        for node in self.rotation.pins.clone().keys() {
            if self.rotation.is_current(node) {
                self.rotation.pins.remove(node);
            }
        }
    }

    fn expose(&mut self, machine: &str, was_master: bool, at: Timestamp) {
        // Its tasks have usually been replaced by now, and the state does not say what has run there.
        let of_apps = self.apps.values().map(|record| &record.app.options);
        let of_jobs = self.jobs.values().map(|entry| &*entry.job.options);
        let options = of_apps.chain(of_jobs).chain(self.tasks.values().map(|task| &*task.spec.options));
        let named: BTreeSet<_> = options.flat_map(|options| options.secrets()).map(|secret| &secret.name).collect();
        let readable = self.secrets.iter().filter(|(name, _)| was_master || named.contains(name));
        let keys = self.keys_in_use().into_iter().cloned().collect();
        let exposure = Arc::make_mut(self.rotation.exposure.get_or_insert_default());
        exposure.keys = keys;
        exposure.secrets.extend(readable.map(|(name, record)| (name.clone(), record.values.keys().copied().collect())));
        exposure.machines.push(machine.to_owned());
        (exposure.at, self.rotation.is_due) = (at, true);
    }

    /// A value that already has the present key may be that of another secret with this name.
    fn reseal(&mut self, secret: &SecretRef, value: &SealedValue) {
        let stored = self.secrets.get_mut(&secret.name).and_then(|record| record.values.get_mut(&secret.version));
        if let Some(stored) = stored.filter(|stored| stored.key != value.key) {
            self.index.byte_counts.change_secrets(bytes_of_secret(stored), bytes_of_secret(value));
            stored.clone_from(value);
        }
    }
}
