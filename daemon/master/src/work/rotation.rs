//! Carries out the [rotation](drover_core::model::cluster::rotation) of keys.
//!
//! ```text
//! leader        gives a new key of the secrets to a majority ─▶ commits the new authority, sealed with it ─▶ seals the secrets again
//! each master   persists that it only trusts this authority, and the pinned keys ─▶ renews its certificate, the leader first
//! each agent    renews its certificate when its session says so, and then only trusts this authority
//! ```
//!
//! Each of these follows from the state, so it continues after a power cut, with another leader, and for a node that returns later.

use crate::clock;
use crate::node_certificates::{Shown, command, present_authority};
use crate::secret_keys::{RESTORE_KEY, SecretKeys, seal};
use crate::work::backups::Backups;
use crate::work::proposals::propose_until_decided;
use drover_consensus::Consensus;
use drover_core::decide::backups::replaces_recovery_key;
use drover_core::model::cluster::rotation::{KeyChange, Successor};
use drover_core::model::table::Table;
use drover_core::state::{ClusterState, Command};
use drover_pki::authority::AuthorityKey;
use drover_pki::tls::Expect;
use drover_pki::{Authority, Credentials};
use drover_transport::client::{ClusterClient, error_chain};
use drover_transport::join;
use itertools::Itertools;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::task::block_in_place;
use tracing::{info, warn};

/// What the key of the authority is sealed for. No secret has this name.
const SEALED_AS: &str = "the authority";

/// The pause between two looks at the state, and that after a failure.
const INTERVAL: Duration = Duration::from_millis(250);
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// How long the leader has for the renewal of another master.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);

/// A command with sealed values ends at this size, in bytes.
const BATCH_BYTES: usize = 128 << 10;

/// This master's part in rotations. Each error is a sentence.
pub(crate) struct Rotations {
    consensus: Consensus,
    credentials: Credentials,
    keys: Arc<SecretKeys>,
    backups: Arc<Backups>,
    /// The number of an authority that a compromised machine knows, and why the last attempt to replace it has failed.
    obstacle: Mutex<Option<(u32, String)>>,
}

impl Rotations {
    pub(crate) fn new(consensus: Consensus, credentials: Credentials, keys: Arc<SecretKeys>, backups: Arc<Backups>) -> Self {
        Self { consensus, credentials, keys, backups, obstacle: Mutex::default() }
    }

    /// Why the rotation that is due in a state has not happened.
    pub(crate) fn obstacle(&self, state: &ClusterState) -> Option<String> {
        self.lock_obstacle().clone().filter(|(number, _)| *number == state.rotation.number()).map(|(_, why)| why)
    }

    /// The part of each master. Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        tokio::join!(self.follow_trust(), self.follow_authority());
    }

    /// Replaces the keys, together with the commands `also`. `by` is the principal who asks.
    pub(crate) async fn replace(
        &self,
        key: AuthorityKey,
        with_recovery_key: bool,
        by: Option<&str>,
        also: Vec<Command>,
    ) -> Result<(), String> {
        // Meanwhile the destination stays, and no backup with the former recovery key gets the new keys.
        let _only_change = self.backups.setting_up.lock().await;
        self.replace_alone(key, with_recovery_key, by, also).await
    }

    /// Makes one attempt to replace the keys that a compromised machine knows.
    pub(crate) async fn replace_exposed(&self) {
        let attempt = async {
            let _only_change = self.backups.setting_up.lock().await;
            // A request may have replaced them while this has waited.
            if !self.consensus.read(|state| state.rotation.is_due) {
                return Ok(());
            }
            self.replace_alone(AuthorityKey::generate().map_err(|error| error_chain(&error))?, true, None, Vec::new()).await
        };
        let Err(why) = attempt.await else { return };
        let obstacle = (self.consensus.read(|state| state.rotation.number()), why);
        if self.lock_obstacle().replace(obstacle.clone()).as_ref() != Some(&obstacle) {
            warn!("the keys that a compromised machine knows are not replaced yet: {}", obstacle.1);
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }

    /// Seals all secrets with the present key. Never returns.
    pub(crate) async fn reseal_all(&self) {
        while !self.reseal(&self.consensus.copy().1).await {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        std::future::pending().await
    }

    fn lock_obstacle(&self) -> MutexGuard<'_, Option<(u32, String)>> {
        self.obstacle.lock().expect("nothing panics while it holds this")
    }

    /// The caller holds [`Backups::setting_up`].
    async fn replace_alone(
        &self,
        key: AuthorityKey,
        with_recovery_key: bool,
        by: Option<&str>,
        also: Vec<Command>,
    ) -> Result<(), String> {
        let ((_, state), members) = (self.consensus.copy(), self.consensus.members());
        let masters: BTreeSet<String> = members.iter().map(|member| member.id.to_string()).collect();
        if masters.iter().chain([&self.credentials.identity.id]).any(|id| state.is_revoked(id)) {
            return Err("the removal of a master is in progress".to_owned());
        }
        let present = present_authority(&self.consensus, &self.credentials)?;
        let earlier = state.rotation.authority.iter().flat_map(|authority| &authority.predecessors).cloned();
        let predecessors = earlier.chain([present.key().id()]).collect_vec();
        if predecessors.contains(&key.id()) {
            return Err(
                "the cluster has had this authority already: make a new one with `drover cluster secrets DIR`".to_owned()
            );
        }
        let next = present.successor(&key).map_err(|error| error_chain(&error))?;
        let vault = state.backups.destination.as_ref().map(|known| Ok::<_, String>((self.backups.vault(&state)?, known.since)));
        let vault = vault.transpose()?;

        let (sealing, at) = (self.keys.introduce(&state).await?, clock::now());
        let destination = vault.map(|(vault, since)| match replaces_recovery_key(&state, with_recovery_key) {
            true => vault.rotated().seal(&sealing, at),
            false => vault.seal(&sealing, since),
        });
        let (certificate, key) = (next.certificate_pem().to_owned(), seal(&sealing, SEALED_AS, 0, next.key_pem().as_bytes()));
        let authority = Successor { certificate, key, predecessors, at };
        let change = command(KeyChange::ReplaceKeys { authority, destination, masters, exposed: state.rotation.exposed() });
        let all = self.consensus.with_principal(by, Command::Atomic([change].into_iter().chain(also).collect()));
        propose_until_decided(&self.consensus, RETRY_PAUSE, || all.clone()).await;
        // The repetition of a command that was applied is rejected.
        match self.consensus.read(|now| now.secret_key.as_ref().is_some_and(|id| id.as_str() == sealing.id())) {
            true => Ok(()),
            false => Err("the leader or the machines have changed meanwhile".to_owned()),
        }
    }

    /// Seals the values of secrets with the present key. Returns whether none is left that a key could still open.
    async fn reseal(&self, state: &ClusterState) -> bool {
        // A master that has joined since needs former keys too, also for the certificates that are not replaced yet.
        for id in state.keys_in_use() {
            self.keys.look_for(id).await;
        }
        let Some(key) = state.secret_key.as_ref().and_then(|id| self.keys.key(id)) else { return false };
        let mut left = state.values_to_reseal().collect_vec();
        let mut is_complete = left.iter().all(|(_, value)| self.keys.has(&value.key));
        while !left.is_empty() {
            let (mut values, mut bytes) = (Vec::new(), 0);
            while bytes < BATCH_BYTES
                && let Some((secret, value)) = left.pop()
            {
                let Ok(plain) = self.keys.open(state, &secret) else { continue };
                bytes += value.sealed.len() + secret.name.as_str().len();
                values.push((secret.clone(), seal(&key, secret.name.as_str(), secret.version, &plain)));
            }
            let change = || command(KeyChange::ResealSecrets { values: values.clone() });
            is_complete &= values.is_empty() || propose_until_decided(&self.consensus, RETRY_PAUSE, change).await;
        }
        is_complete
    }

    /// Never returns, and never waits for another machine.
    async fn follow_trust(&self) {
        let (mut number, mut pins) = (0, Table::default());
        loop {
            let rotation = self.consensus.read(|state| state.rotation.clone());
            if (rotation.number() != number || rotation.pins.changes_since(&pins).next().is_some())
                && let Err(why) = self.set_trust()
            {
                warn!("the new authority is not persisted, trying again: {why}");
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            }
            (number, pins) = (rotation.number(), rotation.pins);
            tokio::time::sleep(INTERVAL).await;
        }
    }

    fn set_trust(&self) -> Result<(), String> {
        let (_, state) = self.consensus.copy();
        let Some(authority) = &state.rotation.authority else { return Ok(()) };
        let (mut masters, mut agents) = (BTreeSet::new(), BTreeSet::new());
        for (node, pins) in state.rotation.pins.iter().filter(|(_, pins)| pins.authority != state.rotation.number()) {
            (if state.is_pinned_as_agent(node) { &mut agents } else { &mut masters }).extend(pins.keys.iter().cloned());
        }
        block_in_place(|| self.credentials.set_trust(&authority.certificate, masters, &agents))
            .map_err(|error| error_chain(&error))
    }

    /// Never returns.
    async fn follow_authority(&self) {
        let own = self.own();
        loop {
            if self.consensus.read(|state| own.is_unrecorded(state))
                && let Err(why) = self.renew_and_show().await
            {
                info!("the certificate of this master is not renewed or not recorded yet: {why}");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    async fn renew_and_show(&self) -> Result<(), String> {
        let ((_, state), leadership) = (self.consensus.copy(), self.consensus.leadership().borrow().clone());
        let Some(leader) = leadership.leader else { return Ok(()) };
        // With only its new certificate, it would reject the other masters after a power cut.
        self.set_trust()?;
        if !leadership.is_me {
            let client = ClusterClient::new(&self.credentials, leader.address, Expect::Master(leader.id));
            let renewal = join::follow_authority(&self.credentials, &client, state.rotation.number());
            let renewed = tokio::time::timeout(RENEWAL_TIMEOUT, renewal).await.map_err(|_| "the leader does not respond")?;
            return renewed.map_err(|error| error_chain(&error));
        }
        if let Some(next) =
            state.rotation.authority.as_ref().filter(|_| self.credentials.authority_number() < state.rotation.number())
        {
            let lacks_key = || format!("it lacks the key of the secrets: run `{RESTORE_KEY}`");
            let key = self.keys.open_value(&next.key, SEALED_AS, 0).ok_or_else(lacks_key)?;
            let renewed = self.sign_own(&state, &next.certificate, &String::from_utf8_lossy(&key)).await;
            renewed.map_err(|error| format!("{error:#}"))?;
        }
        self.own().record(&self.consensus, &self.credentials).await;
        Ok(())
    }

    async fn sign_own(&self, state: &ClusterState, ca: &str, ca_key: &str) -> anyhow::Result<()> {
        let own = self.own();
        let (certificate, key) = Authority::from_pem(ca, ca_key)?.issue(&own.peer, &self.credentials.hosts())?;
        // A master that was restored from a backup has no pin.
        if own.is_pinned(state) {
            own.record_next(&self.consensus, &certificate).await?;
        }
        Ok(block_in_place(|| self.credentials.replace(&certificate, &key, Some(ca), Some(ca_key)))?)
    }

    fn own(&self) -> Shown {
        Shown::of(self.credentials.certificate()).expect("it was validated when it was loaded")
    }
}
