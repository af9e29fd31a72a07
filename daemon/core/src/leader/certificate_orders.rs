//! Decides which host names have a [record](HostRecord), and what the leader requests from the ACME authority now. [`super::work`] calls
//! it. A decision depends only on the replicated state, the reports of the edges and the time, so a new leader continues every order.
//! An order is committed before its challenge starts, and so is every pause after a failure. If the challenge is in the DNS, a new leader
//! places the order again. That is the work of lego, which gets only a signing request and the account, and keeps nothing.
//!
//! ```text
//! an app has the name ─▶ record ─▶ the edges respond to its challenges ─▶ order: key ─▶ order: URL ─▶ issued
//!                                        ▲                                        │ rejected              │ `renew_at`
//!                                        └──────────── `retry_at` ◀─ setback ◀────┘◀──────────────────────┘
//! ```

use crate::decide::services::certified_hosts;
use crate::leader::edges::Edges;
use crate::model::apps::route::is_wildcard;
use crate::model::cluster::certificate::{
    AcmeAccount, AcmeSettings, CertificateChange, CertificateReport, DnsZone, HOSTS_MAX, HostRecord, ORDER_BURST, ORDER_PACE,
    Validity, refusal,
};
use crate::model::cluster::feature::Feature;
use crate::model::cluster::notice::{Cause, Notice, Subject};
use crate::model::ids::AppId;
use crate::model::table::Table;
use crate::model::time::{Millis, Timestamp};
use crate::state::{AppRecord, ClusterState};
use itertools::Itertools;
use std::collections::BTreeSet;

/// Most pieces of [`Work`] in progress.
pub(super) const WORK_MAX: usize = 4;

/// Most apps whose notifiers get the notice about one certificate.
const NOTIFIED_APPS_MAX: usize = 20;

/// The host names that need a certificate, each with its apps.
pub type Hosts = Table<String, BTreeSet<AppId>>;

/// Keeps [`Hosts`] up to date by looking only at the apps that have changed.
#[derive(Debug, Default)]
pub struct HostIndex {
    seen: Table<AppId, AppRecord>,
    hosts: Hosts,
}

/// Requests to the authority.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Work {
    /// Create the account, or update its contact.
    Account,
    /// Start or continue the order for a name.
    Order(String),
    /// Ask when to renew its certificate.
    Advice(String),
    /// Revoke the first of [`HostRecord::to_revoke`].
    Revoke(String),
}

/// Why a name gets no certificate now.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Wait {
    /// The leader has no authority.
    #[error("the cluster has no ACME contact")]
    NotConfigured,
    /// The cluster's version lacks the feature.
    #[error("the cluster's version is too old")]
    Version,
    /// See [`refusal`].
    #[error("{0}")]
    Refused(&'static str),
    /// The account does not exist yet, or is with another authority.
    #[error("the cluster has no account with the authority yet")]
    Account,
    /// The pause after a failure.
    #[error("the last attempt has failed")]
    Setback,
    /// No edge could respond to the challenge.
    #[error("no edge works")]
    NoEdge,
    /// The edge with this host name is about to reload, or is of an earlier release.
    #[error("the edge {0} does not respond to its challenges yet")]
    Edge(String),
    /// The allowance of orders is used up.
    #[error("other orders have used up the authority's limit; the next one starts within a minute")]
    Pace,
}

/// What decisions are based on.
#[derive(Debug)]
pub struct Planner<'a> {
    state: &'a ClusterState,
    settings: Option<&'a AcmeSettings>,
    /// The host name and the report of each edge that is not known to be broken.
    edges: Vec<(&'a str, Option<&'a CertificateReport>)>,
    now: Timestamp,
}

impl Work {
    /// Whether it must wait for `other`. The orders of a zone take turns: a wildcard and its domain have the same TXT record, and
    /// some providers replace the whole zone.
    pub fn waits_for(&self, other: &Self, settings: Option<&AcmeSettings>) -> bool {
        let zone = |work: &Self| match work {
            Self::Order(host) => Some(settings?.zone_of(host)?.0),
            Self::Account | Self::Advice(_) | Self::Revoke(_) => None,
        };
        self == other || (zone(self).is_some() && zone(self) == zone(other))
    }
}

impl HostIndex {
    /// The host names in this state.
    pub fn update(&mut self, state: &ClusterState) -> Hosts {
        for (id, before, after) in state.apps.changes_since(&self.seen) {
            for host in before.into_iter().flat_map(hosts_of) {
                if self.hosts.get_mut(&host).is_some_and(|apps| apps.remove(id) && apps.is_empty()) {
                    self.hosts.remove(&host);
                }
            }
            for host in after.into_iter().flat_map(hosts_of) {
                self.hosts.get_or_insert_with(host, BTreeSet::new).insert(id.clone());
            }
        }
        self.seen = state.apps.clone();
        self.hosts.clone()
    }
}

/// The instances from before a rollout keep their host names until it has finished.
fn hosts_of(record: &AppRecord) -> BTreeSet<String> {
    [&record.app].into_iter().chain(record.fallback()).flat_map(certified_hosts).collect()
}

impl<'a> Planner<'a> {
    /// `settings` are those of the leader.
    pub fn new(state: &'a ClusterState, settings: Option<&'a AcmeSettings>, edges: &'a Edges, now: Timestamp) -> Self {
        let mut working = Vec::new();
        for agent in state.admitted_edges().filter(|agent| agent.is_up()) {
            let report = edges.reports().find(|(edge, ..)| **edge == agent.info.id).map(|(_, report, _)| report);
            if report.is_none_or(|report| !report.is_down && report.error.is_none()) {
                working.push((agent.info.host.as_str(), report.and_then(|report| report.certificates.as_ref())));
            }
        }
        Self { state, settings, edges: working, now }
    }

    /// The changes that make the records agree with the apps, the edges and the time. A leader without settings adds no record and
    /// keeps the others, so one master with an incomplete configuration takes no certificate from the edges.
    pub fn changes(&self, hosts: &Hosts) -> Vec<CertificateChange> {
        let records = &self.state.certificates.hosts;
        let (mut changes, mut used, mut unused) = (Vec::new(), 0, 0);
        for (host, record) in records {
            // No order replaces these.
            if (!hosts.contains_key(host) || record.supplied.is_some()) && self.state.has_exposed_certificate(record) {
                let mut to = record.clone();
                to.withdraw(self.now);
                changes.push(CertificateChange::put(host, to));
                used += usize::from(record.is_used);
                continue;
            }
            let Some(apps) = hosts.get(host) else {
                // A name that returns needs no new order, and does not escape its pause.
                let is_useful =
                    record.issued.iter().chain(&record.to_revoke).any(|issued| issued.validity.not_after > self.now)
                        || record.setback.as_ref().is_some_and(|setback| !setback.is_over(self.now));
                unused += usize::from(is_useful);
                if !is_useful || unused > HOSTS_MAX {
                    let (host, based_on) = (host.clone(), record.revision);
                    changes.push(CertificateChange::SetHost { host, based_on, to: None, notices: Vec::new() });
                } else if record.is_used {
                    let to = HostRecord { is_used: false, order: None, supplied: None, ..record.clone() };
                    changes.push(CertificateChange::put(host, to));
                }
                continue;
            };
            if record.is_used {
                used += 1;
                changes.extend(self.change_of(host, record, apps));
            }
        }
        let is_new = |host: &&String| records.get(*host).map_or_else(|| self.obstacle(host).is_none(), |one| !one.is_used);
        for host in hosts.keys().filter(is_new).take(HOSTS_MAX.saturating_sub(used)) {
            let record = records.get(host).cloned().unwrap_or_default();
            changes.push(CertificateChange::put(host, HostRecord { is_used: true, ..record }));
        }
        changes
    }

    /// What is due, the most urgent first. `has_key`: whether the leader has the key of the secrets, if there is one.
    pub fn work(&self, has_key: bool) -> Vec<Work> {
        let Some(settings) = self.settings else { return Vec::new() };
        let certificates = &self.state.certificates;
        let mut managed: Vec<(&String, &HostRecord)> = certificates.hosts.iter().collect_vec();
        // The reports count before they are committed.
        managed.retain(|(host, record)| record.is_used && record.supplied.or(self.supplied(host).flatten()).is_none());
        managed.sort_by_key(|(_, record)| record.served().map_or(i64::MAX, |validity| validity.not_after.0));
        let needs_account = match &certificates.setback {
            Some(setback) => setback.is_over(self.now),
            None => !has_key || self.account().is_none_or(|account| account.contact != settings.contact),
        };
        let mut work = Vec::from_iter((needs_account && !managed.is_empty()).then_some(Work::Account));
        for (host, record) in managed {
            let asks_at = record.issued.as_ref().and_then(|issued| issued.ask_at);
            if self.needs_order(record) {
                work.extend(self.wait_of(host, record).is_none().then(|| Work::Order(host.clone())));
            } else if self.account().is_some() && asks_at.is_some_and(|at| at <= self.now) {
                work.push(Work::Advice(host.clone()));
            }
        }
        let is_due = |record: &HostRecord| record.to_revoke.first().is_some_and(|issued| issued.ask_at <= Some(self.now));
        work.extend(certificates.hosts.iter().filter(|(_, record)| is_due(record)).map(|(host, _)| Work::Revoke(host.clone())));
        work
    }

    /// The account, if it is with the leader's authority and its key is neither lost nor replaced.
    pub fn account(&self) -> Option<&'a AcmeAccount> {
        let account = self.state.certificates.account.as_deref()?;
        let is_usable = account.directory == self.settings?.directory && !self.state.has_former_key(&account.key);
        is_usable.then_some(account)
    }

    /// The zone of a name, if its challenge is in the DNS.
    pub fn zone_of(&self, host: &str) -> Option<&'a DnsZone> {
        self.settings.filter(|_| self.state.has(Feature::Wildcards))?.zone_of(host).map(|(_, zone)| zone)
    }

    /// Why no order is ever placed for a name.
    pub fn obstacle(&self, host: &str) -> Option<Wait> {
        match self.settings {
            None => Some(Wait::NotConfigured),
            Some(_) if !self.state.has(Feature::Certificates) => Some(Wait::Version),
            Some(_) if is_wildcard(host) && self.zone_of(host).is_none() => {
                Some(Wait::Refused("a wildcard needs its zone in the settings acme.dns, or in [master.acme.dns] of the leader"))
            }
            Some(settings) => refusal(host, &settings.directory).map(Wait::Refused),
        }
    }

    /// Whether a name has no certificate, or one that is to be replaced. So is one from before the loss or the rotation of the secrets' key.
    pub fn needs_order(&self, record: &HostRecord) -> bool {
        record.order.is_some()
            || record.issued.as_ref().is_none_or(|issued| {
                issued.renew_at() <= self.now
                    || self.settings.is_some_and(|settings| settings.directory != issued.directory)
                    || self.state.has_former_key(&issued.key)
            })
    }

    /// Why the order that a name needs is not in progress.
    pub fn wait_of(&self, host: &str, record: &HostRecord) -> Option<Wait> {
        let is_ready = |(_, report): &(&str, Option<&CertificateReport>)| {
            report.is_some_and(|report| {
                if self.zone_of(host).is_some() {
                    // The edge has no part in the challenge, but may be about to report the name as supplied.
                    let has_file =
                        report.file_of(host).is_some_and(|file| (file.not_before..file.not_after).contains(&self.now));
                    return !has_file || report.supplied.contains_key(host);
                }
                report.thumbprint.as_deref() == self.state.certificates.thumbprint()
                    && (record.issued.is_some() || report.awaited.contains(host))
            })
        };
        // One edge must not let a certificate expire.
        let is_urgent = record.served().is_some_and(|validity| validity.expiring_at() <= self.now);
        let late = self.edges.iter().find(|edge| !is_ready(edge)).filter(|_| !is_urgent || !self.edges.iter().any(is_ready));
        // Orders in progress are not counted yet. More than `apply` ever records is from before the clock was set back.
        let counted = self.state.certificates.busy_until.since(self.now).0 / ORDER_PACE.0;
        match () {
            () if let Some(obstacle) = self.obstacle(host) => Some(obstacle),
            () if self.account().is_none() => Some(Wait::Account),
            () if record.setback.as_ref().is_some_and(|setback| !setback.is_over(self.now)) => Some(Wait::Setback),
            () if record.order.as_ref().is_some_and(|order| order.url.is_some()) => None,
            () if self.edges.is_empty() => Some(Wait::NoEdge),
            () if let Some((edge, _)) = late => Some(Wait::Edge((*edge).to_owned())),
            () => (ORDER_BURST - WORK_MAX as u64..=2 * ORDER_BURST).contains(&counted).then_some(Wait::Pace),
        }
    }

    /// Records what the edges have from their operator, and notifies of an expiry and of its end.
    fn change_of(&self, host: &str, record: &HostRecord, apps: &BTreeSet<AppId>) -> Option<CertificateChange> {
        let supplied = self.supplied(host).unwrap_or(record.supplied);
        let served = supplied.or(record.issued.as_ref().map(|issued| issued.validity));
        let is_notified = served.map_or(record.is_notified, |validity| validity.expiring_at() <= self.now);
        if (supplied, is_notified) == (record.supplied, record.is_notified) {
            return None;
        }
        let mut notices = Vec::new();
        if let Some(Validity { not_after, .. }) = served.filter(|_| is_notified != record.is_notified) {
            let cause = if is_notified { Cause::Expiring } else { Cause::Renewed };
            let setback = record.setback.as_ref().or(self.state.certificates.setback.as_ref()).filter(|_| is_notified);
            let error = setback.map(|setback| format!("; {}", setback.message)).unwrap_or_default();
            let detail = format!("that of {host} is valid until {not_after}{error}");
            let notifies = |app: &&AppId| self.state.has_addressees(&Subject::App((*app).clone()));
            for app in apps.iter().filter(notifies).take(NOTIFIED_APPS_MAX) {
                notices.push(Notice::new(Subject::App(app.clone()), cause, self.now).because(&detail));
            }
        }
        let to = Some(Box::new(HostRecord { supplied, is_notified, ..record.clone() }));
        Some(CertificateChange::SetHost { host: host.to_owned(), based_on: record.revision, to, notices })
    }

    /// [`HostRecord::supplied`] by the reports; `None` while one is missing.
    fn supplied(&self, host: &str) -> Option<Option<Validity>> {
        let mut all = Vec::new();
        for (_, report) in &self.edges {
            all.push((*report)?.supplied.get(host).copied());
        }
        all.into_iter().min_by_key(|validity| validity.map(|validity| validity.not_after))
    }
}

/// The time in the authority's window at which a certificate is renewed. It is spread by the time of issue, and the same for each reply.
pub fn advised_at(issued_at: Timestamp, start: Timestamp, end: Timestamp) -> Timestamp {
    start + Millis(issued_at.0.unsigned_abs().wrapping_mul(0x9e37_79b9) % end.since(start).0.max(1))
}
