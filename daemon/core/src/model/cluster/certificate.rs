//! The certificates that the cluster orders from an ACME authority (RFC 8555, docs/guide/certificates.md), as they are replicated.
//!
//! Their keys are sealed like secrets, but are not among them, so no definition and no request can name one.

use crate::model::apps::route::without_wildcard;
use crate::model::cluster::notice::Notice;
use crate::model::cluster::secret::SealedValue;
use crate::model::ids::{SecretKeyId, SecretName};
use crate::model::table::Table;
use crate::model::time::{Millis, Timestamp, clock_was_set_back};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Most host names that get a certificate. As many more records are kept of names that no app has any more.
pub const HOSTS_MAX: usize = 1000;

/// Largest chain of certificates, in bytes of PEM.
pub const CHAIN_BYTES_MAX: usize = 16 << 10;

/// The directory of Let's Encrypt.
pub const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// This many orders may start without a pause, and then one in each [`ORDER_PACE`]: 300 in three hours, as Let's Encrypt allows.
pub(crate) const ORDER_BURST: u64 = 100;
pub(crate) const ORDER_PACE: Millis = Millis::from_secs(54);

/// A certificate is expiring in the last sixth of its lifetime, but at most for this long.
const EXPIRING_MAX: Millis = Millis::from_secs(14 * 86_400);

/// The pauses after consecutive rejections, in minutes. Let's Encrypt allows five failed challenges an hour, and suspends a name that
/// has more than one a day for long.
const REJECTION_PAUSES: [u64; 9] = [1, 5, 15, 40, 120, 240, 480, 720, 1440];

/// The longest pause while the authority is unavailable.
const OUTAGE_PAUSE_MAX: Millis = Millis::from_secs(900);

/// The time in which edges load a certificate, before the one that it replaces is revoked.
pub const REVOCATION_DELAY: Millis = Millis::from_secs(30);

/// Longest [`Setback::message`], in bytes.
const MESSAGE_BYTES_MAX: usize = 500;

/// `[master.acme]`, completed by the [settings of the cluster](crate::model::cluster::settings). Those of the leader apply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcmeSettings {
    /// The mail address for the account.
    pub contact: String,
    /// The URL of the authority's directory.
    pub directory: String,
    /// The path of a file with further certificates by which its server is trusted.
    pub trust: Option<String>,
    /// Such certificates themselves, as PEM.
    pub ca: Option<String>,
    /// The zones whose names get their challenge in the DNS.
    pub dns: BTreeMap<String, DnsZone>,
}

/// `[master.acme.dns."ZONE"]`: how the program lego writes to a zone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DnsZone {
    /// lego's code of the provider.
    pub provider: String,
    /// The path of a file with the variables of that provider.
    pub environment_file: Option<String>,
    /// A secret with those variables.
    pub secret: Option<SecretName>,
    /// The name servers that lego asks. If empty, those of the machine.
    pub resolvers: Vec<String>,
    /// The name or the path of lego.
    pub program: String,
    /// Further options of lego.
    pub arguments: Vec<String>,
}

/// Why an attempt has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// What follows from it.
    pub kind: FailureKind,
    /// Its reason.
    pub message: String,
}

/// What follows from a [`Failure`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// The order continues after a short pause, or after the one that the authority asks for.
    Outage(Option<Millis>),
    /// The authority does not have the account, so the cluster needs a new one.
    NoAccount,
    /// The order is void, and counts towards the limits of the authority.
    Rejected,
    /// The same, because no edge has responded to the challenge.
    Challenge,
}

/// The account and all certificates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificates {
    /// The account with the authority.
    pub account: Option<Box<AcmeAccount>>,
    /// Why the account could not be created or updated.
    pub setback: Option<Setback>,
    /// The records by host name.
    pub hosts: Table<String, HostRecord>,
    /// When the account has its whole allowance of orders again.
    pub busy_until: Timestamp,
}

/// An account with an authority.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcmeAccount {
    /// The URL of the authority's directory.
    pub directory: String,
    /// The mail address that the authority has.
    pub contact: String,
    /// The URL of the account.
    pub url: String,
    /// The public hash of its key (RFC 7638), which is part of the response to each challenge.
    pub thumbprint: String,
    /// Its key, as PKCS #8.
    pub key: SealedValue,
}

/// What the cluster has and does for one host name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRecord {
    /// Increases with each change; 0 for a record that does not exist yet.
    pub revision: u64,
    /// Whether an app has the name. If not, the record stays until its certificate expires, because the name may return.
    pub is_used: bool,
    /// Its newest certificate.
    pub issued: Option<Issued>,
    /// The order in progress.
    pub order: Option<AcmeOrder>,
    /// Why the last attempt has failed.
    pub setback: Option<Setback>,
    /// If all edges have a certificate from their operator: the one that expires first.
    pub supplied: Option<Validity>,
    /// Whether notifiers have got the notice that it is expiring.
    pub is_notified: bool,
    /// Its certificates that a compromised machine could read, and that edges no longer need. Each is revoked at its [`Issued::ask_at`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to_revoke: Vec<Issued>,
}

/// A certificate that the authority has issued.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issued {
    /// When it was received. Its milliseconds are its version.
    pub at: Timestamp,
    /// The directory of its authority.
    pub directory: String,
    /// The certificate and those of its issuers, as PEM.
    pub chain: String,
    /// Its key, as PEM.
    pub key: SealedValue,
    /// When it is valid.
    pub validity: Validity,
    /// When the authority advises to renew it (RFC 9773).
    pub advised_at: Option<Timestamp>,
    /// When to ask for that advice again; `None` if the authority gives none.
    pub ask_at: Option<Timestamp>,
}

/// An order. Its key is replicated before the authority learns of it, and its URL before it is finalised, so a new leader continues it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcmeOrder {
    /// The key of the new certificate, as PEM.
    pub key: SealedValue,
    /// Its URL, once the authority has accepted it; or [`AcmeOrder::BY_LEGO`].
    pub url: Option<String>,
}

/// Consecutive failures.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setback {
    /// When the last one happened.
    pub at: Timestamp,
    /// Its reason, as one line.
    pub message: String,
    /// After a failed challenge: where the name leads, and where the edges are.
    pub diagnosis: Option<String>,
    /// How often the authority has rejected the request.
    pub rejections: u32,
    /// How often it was unavailable since the last of those.
    pub outages: u32,
    /// When the next attempt is due.
    pub retry_at: Timestamp,
    /// The end of the pause that the authority has asked for. Not even an operator shortens it.
    pub paused_until: Option<Timestamp>,
}

/// When a certificate is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Validity {
    /// The start.
    pub not_before: Timestamp,
    /// The end.
    pub not_after: Timestamp,
}

/// What an edge reports about the host names in its [services](crate::decide::services::Services::certificates).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CertificateReport {
    /// The thumbprint with which its running HAProxy responds to challenges.
    pub thumbprint: Option<String>,
    /// The names with version 0 for which it does so.
    pub awaited: BTreeSet<String>,
    /// The names for which it has a valid certificate from its operator.
    pub supplied: BTreeMap<String, Validity>,
    /// For each name and wildcard in its operator's files, also outside the services, the certificate that expires last.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, Validity>,
}

/// A change of [`Certificates`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum CertificateChange {
    /// Introduces the key of the secrets, as the first secret does.
    UseKey {
        /// The key that the state has.
        before: Option<SecretKeyId>,
        /// The new one.
        key: SecretKeyId,
    },
    /// Replaces the account. Another thumbprint drops the orders and setbacks of all names.
    SetAccount {
        /// The thumbprint that the state has.
        before: Option<String>,
        /// The new account.
        account: Box<AcmeAccount>,
    },
    /// Records a failure to create or update the account, or ends its pause.
    DelayAccount {
        /// The failure.
        setback: Setback,
    },
    /// Adds, replaces or removes the record of a name.
    SetHost {
        /// The host name.
        host: String,
        /// The revision that the state has.
        based_on: u64,
        /// The new record. `apply` sets its revision.
        to: Option<Box<HostRecord>>,
        /// Notices for the notifiers of its apps.
        notices: Vec<Notice>,
    },
}

impl DnsZone {
    /// A zone with the defaults.
    pub fn new(provider: &str) -> Self {
        Self { provider: provider.to_owned(), program: "lego".to_owned(), ..Self::default() }
    }
}

impl AcmeSettings {
    /// Without zones and further certificates.
    pub fn new(contact: &str, directory: &str) -> Self {
        Self { contact: contact.to_owned(), directory: directory.to_owned(), trust: None, ca: None, dns: BTreeMap::new() }
    }

    /// The longest zone that contains a host name, with its name.
    pub fn zone_of(&self, host: &str) -> Option<(&String, &DnsZone)> {
        self.dns.iter().filter(|(zone, _)| is_in(host, zone)).max_by_key(|(zone, _)| zone.len())
    }
}

impl AcmeOrder {
    /// In place of the URL of an order that lego places. No leader can continue it, but it counts towards the pace.
    pub const BY_LEGO: &str = "lego";
}

impl Certificates {
    /// The thumbprint of the account.
    pub fn thumbprint(&self) -> Option<&str> {
        self.account.as_ref().map(|account| account.thumbprint.as_str())
    }
}

impl HostRecord {
    /// Takes its certificate from the edges, and has it revoked.
    pub fn withdraw(&mut self, now: Timestamp) {
        self.to_revoke.extend(self.issued.take().map(|issued| Issued { ask_at: Some(now + REVOCATION_DELAY), ..issued }));
    }

    /// The version of its certificate, or 0 until it has one. `None`: edges do not get the name.
    pub fn version_for_edges(&self) -> Option<u64> {
        self.is_used.then(|| self.issued.as_ref().map_or(0, |issued| issued.at.0.unsigned_abs().max(1)))
    }

    /// The validity of the certificate that edges serve.
    pub fn served(&self) -> Option<Validity> {
        self.supplied.or(self.issued.as_ref().map(|issued| issued.validity))
    }
}

impl Issued {
    /// When it is renewed: as the authority advises, otherwise after two thirds of its lifetime.
    ///
    /// Neither a wrong clock nor wrong advice causes more than the five certificates a week that Let's Encrypt allows for a name.
    pub fn renew_at(&self) -> Timestamp {
        let third = Millis(self.validity.lifetime().0 / 3);
        let latest = self.validity.expiring_at();
        let wanted = self.advised_at.map_or(self.validity.not_after - third, |advised| advised.min(latest));
        wanted.max(self.at + third.min(Millis::from_secs(36 * 3600)))
    }
}

impl Failure {
    /// One after which the order continues.
    pub fn outage(message: impl Into<String>) -> Self {
        Self { kind: FailureKind::Outage(None), message: message.into() }
    }

    /// One after which the order is void.
    pub fn rejected(message: impl Into<String>) -> Self {
        Self { kind: FailureKind::Rejected, message: message.into() }
    }

    /// Whether the order is void.
    pub fn is_rejection(&self) -> bool {
        matches!(self.kind, FailureKind::Rejected | FailureKind::Challenge)
    }
}

impl Setback {
    /// Adds a failure to those before it.
    pub fn after(before: Option<&Self>, failure: &Failure, at: Timestamp) -> Self {
        let (rejections, outages) = before.map_or((0, 0), |before| (before.rejections, before.outages));
        let (pause, rejections, outages) = if failure.is_rejection() {
            let minutes = REJECTION_PAUSES[(rejections as usize).min(REJECTION_PAUSES.len() - 1)];
            (Millis::from_secs(60 * minutes), rejections.saturating_add(1), 0)
        } else {
            (Millis::from_secs(2 << outages.min(16)).min(OUTAGE_PAUSE_MAX), rejections, outages.saturating_add(1))
        };
        let paused_until = match failure.kind {
            FailureKind::Outage(Some(asked)) => Some(at + asked),
            _ => None,
        };
        let message = failure.message[..failure.message.floor_char_boundary(MESSAGE_BYTES_MAX)].replace(char::is_control, " ");
        let retry_at = paused_until.unwrap_or(at).max(at + pause);
        Self { at, message, diagnosis: None, rejections, outages, retry_at, paused_until }
    }

    /// Whether the next attempt is due.
    pub fn is_over(&self, now: Timestamp) -> bool {
        self.retry_at <= now || clock_was_set_back(self.at, now)
    }
}

impl CertificateReport {
    /// The file for a host name that expires last.
    pub fn file_of(&self, host: &str) -> Option<Validity> {
        let of_wildcard = host.split_once('.').and_then(|(_, domain)| self.files.get(&format!("*.{domain}")));
        self.files.get(host).into_iter().chain(of_wildcard).copied().max_by_key(|validity| validity.not_after)
    }
}

impl Validity {
    /// From when operators are warned.
    pub fn expiring_at(self) -> Timestamp {
        self.not_after - Millis(self.lifetime().0 / 6).min(EXPIRING_MAX)
    }

    fn lifetime(self) -> Millis {
        self.not_after.since(self.not_before)
    }
}

impl CertificateChange {
    /// Replaces a record with a changed copy of it.
    pub fn put(host: &str, record: HostRecord) -> Self {
        Self::SetHost { host: host.to_owned(), based_on: record.revision, to: Some(Box::new(record)), notices: Vec::new() }
    }
}

impl fmt::Display for CertificateChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UseKey { key, .. } => write!(f, "secrets and certificates are sealed with the key {key}"),
            Self::SetAccount { account, .. } => write!(f, "the cluster has an account with {}", account.directory),
            Self::DelayAccount { setback } => write!(f, "the ACME account is not set up: {}", setback.message),
            Self::SetHost { host, to, .. } => match to.as_deref() {
                None | Some(HostRecord { is_used: false, .. }) => write!(f, "no app has the host name {host}"),
                Some(HostRecord { supplied: Some(_), .. }) => write!(f, "the edges have their own certificate for {host}"),
                Some(HostRecord { setback: Some(setback), .. }) => {
                    write!(f, "the last order for {host} failed: {}", setback.message)
                }
                Some(HostRecord { order: Some(_), .. }) => write!(f, "a certificate for {host} is ordered"),
                Some(HostRecord { issued: Some(issued), .. }) => {
                    write!(f, "{host} has a certificate until {}", issued.validity.not_after)
                }
                Some(_) => write!(f, "{host} needs a certificate"),
            },
        }
    }
}

/// Why the authority with this directory cannot issue a certificate for a host name or a wildcard, by any challenge.
pub fn refusal(host: &str, directory: &str) -> Option<&'static str> {
    const RESERVED: &str = "internal local test invalid example arpa onion lan home corp example.com example.net example.org";
    let host = without_wildcard(host);
    let is_letter = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    let is_label =
        |label: &str| (1..=63).contains(&label.len()) && label.bytes().all(is_letter) && label.trim_matches('-') == label;
    let last = host.rsplit('.').next().unwrap_or_default();
    if host.contains(':') || last.bytes().all(|byte| byte.is_ascii_digit()) {
        Some("it is an address")
    } else if host.len() > 253 || !host.split('.').all(is_label) {
        Some("a name in a certificate only has letters, digits and inner hyphens")
    } else if last == host || last == "localhost" {
        Some("it has no domain")
    } else if directory.contains(".api.letsencrypt.org") && RESERVED.split(' ').any(|domain| is_in(host, domain)) {
        Some("Let's Encrypt does not serve its domain, which is private or reserved")
    } else {
        None
    }
}

fn is_in(host: &str, domain: &str) -> bool {
    host.strip_suffix(domain).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}
