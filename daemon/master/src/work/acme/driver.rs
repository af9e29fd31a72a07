//! Carries out the decisions of [`drover_core::leader::certificate_orders`]. Each step of an order is committed before the next request to
//! the authority, so any of them can be the last one of this leader.

use super::authority::{Authority, revoke};
use super::diagnosis::diagnose;
use super::lego;
use super::provider_variables::{self, Variables};
use crate::config::MasterConfig;
use crate::secret_keys::{self, RESTORE_KEY, SecretKeys};
use crate::work::proposals::propose_until_decided;
use crate::{clock, metrics};
use drover_consensus::Consensus;
use drover_core::leader::certificate_orders::{HostIndex, Hosts, Planner, Work, advised_at};
use drover_core::leader::edges::Edges;
use drover_core::model::cluster::certificate::{
    AcmeAccount, AcmeOrder, AcmeSettings, CHAIN_BYTES_MAX, CertificateChange, DnsZone, Failure, FailureKind, HostRecord,
    Issued, Setback, Validity,
};
use drover_core::model::cluster::secret::SealedValue;
use drover_core::model::ids::{AgentId, SecretKeyId};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::{ClusterState, Command};
use drover_pki::host_certificate::{Leaf, generate_key, signing_request};
use drover_pki::sealing::SealingKey;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tracing::warn;

/// The time before a proposal is repeated.
const INTERVAL: Duration = Duration::from_millis(500);

/// The shortest and the longest time between two requests for advice about one certificate, in seconds.
const ADVICE_SECONDS: (u64, u64) = (3600, 86_400);

/// The shortest pause after a failed revocation.
const REVOCATION_PAUSE: Millis = Millis::from_secs(3600);

/// What the key of the account is sealed for, in place of a host name.
const ACCOUNT: &str = "the ACME account";

/// The certificates, as far as this master is concerned with them.
pub(crate) struct Acme {
    consensus: Consensus,
    keys: Arc<SecretKeys>,
    config: Arc<MasterConfig>,
    index: Mutex<HostIndex>,
}

impl Acme {
    pub(crate) fn new(consensus: Consensus, keys: Arc<SecretKeys>, config: Arc<MasterConfig>) -> Self {
        Self { consensus, keys, config, index: Mutex::default() }
    }

    /// The host names that need a certificate.
    pub(crate) fn hosts(&self, state: &ClusterState) -> Hosts {
        self.index.lock().expect("nothing panics while it holds this").update(state)
    }

    /// The chain and the key of a name, as PEM. `None` unless `agent` is an admitted edge.
    pub(crate) fn for_edge(&self, agent: &AgentId, host: &str) -> Option<String> {
        let (_, state) = self.consensus.copy();
        state.is_admitted_edge(agent).then_some(())?;
        let issued = state.certificates.hosts.get(host).filter(|record| record.is_used)?.issued.as_ref()?;
        let key = self.open(host, &issued.key).ok()?;
        Some(format!("{}\n{}", issued.chain.trim_end(), String::from_utf8_lossy(&key)))
    }

    /// Sends the requests of one item, and records the result.
    pub(crate) async fn carry_out(&self, work: Work) {
        let Some(settings) = &self.consensus.read(|state| self.config.acme_in(state)) else { return };
        match work {
            Work::Account => {
                if let Err(failure) = self.set_up_account(settings).await {
                    self.delay_account(&failure).await;
                }
            }
            Work::Order(host) => {
                let Some(mut order) = self.record(&host).map(|record| record.order) else { return };
                if let Err(failure) = self.order(settings, &host, &mut order).await {
                    self.set_back(&host, order.as_ref(), &failure).await;
                }
            }
            Work::Revoke(host) => self.revoke(settings, &host).await,
            Work::Advice(host) => self.ask_for_advice(settings, &host).await,
        }
    }

    /// Updates the contact of the account, or creates one if the authority has none.
    async fn set_up_account(&self, settings: &AcmeSettings) -> Result<(), Failure> {
        let sealing_key = self.sealing_key().await?;
        let before = self.consensus.read(|state| state.certificates.thumbprint().map(str::to_owned));
        let contact = settings.contact.clone();
        if let Some(account) = self.account(settings) {
            match self.authority(settings, &account).await?.set_contact(&contact).await {
                Err(failure) if failure.kind == FailureKind::NoAccount => {}
                Err(failure) => return Err(failure),
                Ok(()) => {
                    let account = Box::new(AcmeAccount { contact, ..account });
                    self.propose(CertificateChange::SetAccount { before, account }).await;
                    return Ok(());
                }
            }
        }
        self.close_former_account(settings).await?;
        let (authority, key) = Authority::register(settings).await?;
        let ((url, thumbprint), key) = (authority.identity(), secret_keys::seal(&sealing_key, ACCOUNT, 0, &key));
        let account = Box::new(AcmeAccount { directory: settings.directory.clone(), contact, url, thumbprint, key });
        self.propose(CertificateChange::SetAccount { before, account }).await;
        Ok(())
    }

    /// Closes the account from before a rotation. For weeks, it would get certificates for its names without a challenge.
    async fn close_former_account(&self, settings: &AcmeSettings) -> Result<(), Failure> {
        let former =
            self.consensus.read(|state| state.certificates.account.clone().filter(|old| state.has_former_key(&old.key)));
        let Some(former) = former.filter(|former| former.directory == settings.directory) else { return Ok(()) };
        self.keys.look_for(&former.key.key).await;
        match async { self.authority(settings, &former).await?.deactivate().await }.await {
            Err(failure) if matches!(failure.kind, FailureKind::Outage(_)) => return Err(failure),
            Err(failure) => warn!("the former ACME account is not closed, or was already, ignoring: {failure}"),
            Ok(()) => {}
        }
        Ok(())
    }

    async fn delay_account(&self, failure: &Failure) {
        warn!("the ACME account is not set up: {failure}");
        let setback = self.consensus.read(|state| Setback::after(state.certificates.setback.as_ref(), failure, clock::now()));
        self.propose(CertificateChange::DelayAccount { setback }).await;
    }

    /// Continues an order until it has a result, or until the record has another one. `current` follows the committed steps.
    async fn order(&self, settings: &AcmeSettings, host: &str, current: &mut Option<AcmeOrder>) -> Result<(), Failure> {
        let sealing_key = self.sealing_key().await?;
        let Some(account) = self.account(settings) else { return Ok(()) };
        let authority = self.authority(settings, &account).await?;
        let zone =
            Planner::new(&self.consensus.copy().1, Some(settings), &Edges::default(), clock::now()).zone_of(host).cloned();
        let (sealed, url) = loop {
            let next = match current.clone() {
                None => AcmeOrder { key: secret_keys::seal(&sealing_key, host, 0, generate_key().as_bytes()), url: None },
                Some(AcmeOrder { key, url: None }) if zone.is_some() => {
                    AcmeOrder { key, url: Some(AcmeOrder::BY_LEGO.to_owned()) }
                }
                // The leader that has started it had a zone for the name.
                Some(AcmeOrder { key, url: Some(url) }) if zone.is_none() && url == AcmeOrder::BY_LEGO => {
                    AcmeOrder { key, url: None }
                }
                Some(AcmeOrder { key, url: None }) => {
                    let issued = self.record(host).and_then(|record| record.issued);
                    let advised = issued.filter(|issued| issued.advised_at.is_some() && issued.directory == settings.directory);
                    let replaces = advised.and_then(|issued| Leaf::of(&issued.chain));
                    AcmeOrder { key, url: Some(authority.place(host, replaces.as_ref()).await?) }
                }
                Some(AcmeOrder { key, url: Some(url) }) => break (key, url),
            };
            if !self.update(host, current.as_ref(), &|record| record.order = Some(next.clone())).await {
                return Ok(());
            }
            *current = Some(next);
        };
        let key = String::from_utf8(self.open(host, &sealed)?).unwrap_or_default();
        let request = signing_request(host, &key).ok_or_else(|| Failure::rejected("the key of the order is corrupt"))?;
        let chain = match &zone {
            Some(zone) => {
                let variables = self.variables_of(zone).await.map_err(Failure::outage)?;
                lego::order(settings, zone, variables, &self.open(ACCOUNT, &account.key)?, &request).await?
            }
            None => authority.complete(&url, &request).await?,
        };
        let leaf = Leaf::of(&chain).filter(|leaf| chain.len() <= CHAIN_BYTES_MAX && leaf.has_key(&key));
        let leaf = leaf.ok_or_else(|| Failure::rejected("the authority's chain is invalid, too long, or for another key"))?;
        let [not_before, not_after] = [leaf.not_before, leaf.not_after].map(|at| Timestamp(at.saturating_mul(1000)));
        let at = clock::now();
        if not_after <= at {
            return Err(Failure::rejected(format!("the new certificate has expired at {not_after}: check the leader's clock")));
        }
        let (directory, validity) = (settings.directory.clone(), Validity { not_before, not_after });
        let issued = Issued { at, directory, chain, key: sealed, validity, advised_at: None, ask_at: Some(at) };
        metrics::CERTIFICATE_ORDERS.inc(["issued"]);
        let finish = |record: &mut HostRecord| {
            if self.consensus.read(|state| state.has_exposed_certificate(record)) {
                record.withdraw(at);
            }
            (record.issued, record.order, record.setback) = (Some(issued.clone()), None, None);
        };
        self.update(host, current.as_ref(), &finish).await;
        Ok(())
    }

    /// The variables for the provider of a zone. They are read for each order.
    async fn variables_of(&self, zone: &DnsZone) -> Result<Variables, String> {
        match (&zone.environment_file, &zone.secret) {
            (Some(path), _) => provider_variables::read(path),
            // Variables can make a script run any command, and only a master's own configuration may do that.
            (None, Some(_)) if zone.program != "lego" => {
                Err("a zone with its own program takes no secret: give it an environment_file in drover.toml".to_owned())
            }
            (None, Some(name)) => {
                let (_, state) = self.consensus.copy();
                let text = self.keys.open_text(&state, name).await?;
                provider_variables::of_secret(&text).map_err(|why| format!("cannot use the secret {name}: {why}"))
            }
            (None, None) => Ok(Variables::new()),
        }
    }

    /// Records a failure. The order stays unless the authority has rejected it.
    async fn set_back(&self, host: &str, order: Option<&AcmeOrder>, failure: &Failure) {
        warn!("no certificate for {host}: {failure}");
        metrics::CERTIFICATE_ORDERS.inc([if failure.is_rejection() { "rejected" } else { "interrupted" }]);
        let (_, state) = self.consensus.copy();
        let diagnosis = if failure.kind == FailureKind::Challenge { Some(diagnose(host, &state).await) } else { None };
        let change = |record: &mut HostRecord| {
            let setback = Setback::after(record.setback.as_ref(), failure, clock::now());
            record.setback = Some(Setback { diagnosis: diagnosis.clone(), ..setback });
            record.order.take_if(|_| failure.is_rejection());
        };
        self.update(host, order, &change).await;
        if failure.kind == FailureKind::NoAccount && state.certificates.setback.is_none() {
            self.delay_account(failure).await;
        }
    }

    async fn ask_for_advice(&self, settings: &AcmeSettings, host: &str) {
        let Some((account, issued)) = self.account(settings).zip(self.record(host).and_then(|record| record.issued)) else {
            return;
        };
        let advice = match (self.authority(settings, &account).await, Leaf::of(&issued.chain)) {
            (Ok(authority), Some(leaf)) => authority.advice(&leaf).await,
            (other, _) => other.map(|_| None),
        };
        let after = |seconds: u64| Some(clock::now() + Millis::from_secs(seconds.clamp(ADVICE_SECONDS.0, ADVICE_SECONDS.1)));
        let advised = match advice {
            Ok(Some(advice)) => (Some(advised_at(issued.at, advice.start, advice.end)), after(advice.holds.as_secs())),
            Ok(None) => (None, None),
            Err(failure) => {
                warn!("no advice on the renewal of {host}, ignoring: {failure}");
                (issued.advised_at, after(0))
            }
        };
        let change = |record: &mut HostRecord| {
            if let Some(same) = record.issued.as_mut().filter(|now| now.at == issued.at) {
                (same.advised_at, same.ask_at) = advised;
            }
        };
        self.update(host, None, &change).await;
    }

    /// Repeats a failed revocation until the certificate has expired.
    async fn revoke(&self, settings: &AcmeSettings, host: &str) {
        let record = self.consensus.read(|state| state.certificates.hosts.get(host).cloned());
        let Some(mut record) = record.filter(|record| !record.to_revoke.is_empty()) else { return };
        let former = record.to_revoke.remove(0);
        self.keys.look_for(&former.key.key).await;
        let settings = AcmeSettings { directory: former.directory.clone(), ..settings.clone() };
        let revoked = async { revoke(&settings, &former.chain, &self.open(host, &former.key)?).await };
        if former.validity.not_after > clock::now()
            && let Err(failure) = revoked.await
        {
            warn!("a former certificate of {host} is not revoked, trying again later: {failure}");
            let retry_at = Setback::after(None, &failure, clock::now()).retry_at.max(clock::now() + REVOCATION_PAUSE);
            record.to_revoke.push(Issued { ask_at: Some(retry_at), ..former });
        }
        self.propose(CertificateChange::put(host, record)).await;
    }

    fn record(&self, host: &str) -> Option<HostRecord> {
        self.consensus.read(|state| state.certificates.hosts.get(host).filter(|record| record.is_used).cloned())
    }

    fn account(&self, settings: &AcmeSettings) -> Option<AcmeAccount> {
        Planner::new(&self.consensus.copy().1, Some(settings), &Edges::default(), clock::now()).account().cloned()
    }

    async fn authority(&self, settings: &AcmeSettings, account: &AcmeAccount) -> Result<Authority, Failure> {
        Authority::resume(settings, &account.url, self.open(ACCOUNT, &account.key)?).await
    }

    /// No secret has the version 0, so none opens as one of these keys.
    fn open(&self, name: &str, key: &SealedValue) -> Result<Vec<u8>, Failure> {
        self.keys.open_value(key, name, 0).ok_or_else(|| Failure::rejected(format!("the key of {name} is lost or corrupt")))
    }

    /// The key of the secrets. A lost one is only replaced if no secret needs it, because its operator may be about to restore it.
    async fn sealing_key(&self) -> Result<SealingKey, Failure> {
        let (_, state) = self.consensus.copy();
        let key = self.keys.prepare(&state).await.map_err(|error| Failure::outage(error.to_string()))?;
        let (before, id) = (state.secret_key.clone(), SecretKeyId::new(key.id()));
        if before.as_ref() == Some(&id) {
            Ok(key)
        } else if !state.secrets.is_empty() {
            Err(Failure::outage(format!("no master has the key of the secrets: run `{RESTORE_KEY}`, or set a secret again")))
        } else if self.propose(CertificateChange::UseKey { before, key: id }).await {
            Ok(key)
        } else {
            Err(Failure::outage("the key of the secrets has just changed"))
        }
    }

    /// Changes the record of a name that is in use and has this order. Returns whether it has done so.
    async fn update(&self, host: &str, order: Option<&AcmeOrder>, change: &(dyn Fn(&mut HostRecord) + Sync)) -> bool {
        while let Some(mut record) = self.record(host).filter(|record| record.order.as_ref() == order) {
            change(&mut record);
            if self.propose(CertificateChange::put(host, record)).await {
                return true;
            }
            tokio::time::sleep(INTERVAL).await;
        }
        false
    }

    /// Proposes a change until it has a result. Returns whether it was applied.
    async fn propose(&self, change: CertificateChange) -> bool {
        let command = || Command::ChangeCertificates { change: change.clone(), at: clock::now() };
        propose_until_decided(&self.consensus, INTERVAL, command).await
    }
}
