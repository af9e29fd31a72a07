//! Notifiers: where the masters send [notices](crate::model::cluster::notice), and the fields with which apps and jobs name them.

use crate::model::cluster::permissions::is_within;
use crate::model::ids::{GroupId, JobName, NotifierName, OwnerName, SecretName};
use crate::model::sparse::unset;
use crate::model::time::{Millis, Timestamp};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Most notifiers of a cluster.
pub const NOTIFIERS_MAX: usize = 100;

/// Most notifiers that one app or job names. Also the most addresses in the `owner` of a job that get mail.
pub const NAMED_MAX: usize = 8;

/// Default of [`Notify::after`] for apps.
pub const DOWN_AFTER_DEFAULT: Millis = Millis::from_secs(60);

/// Default of [`Notify::after`] for jobs.
pub const LATE_AFTER_DEFAULT: Millis = Millis::from_secs(300);

/// The definition of a notifier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notifier {
    /// Its name.
    pub name: NotifierName,
    /// Where its notices go.
    pub channel: Channel,
    /// Whether it gets the notices about nodes.
    pub nodes: bool,
    /// It gets the notices of the apps and jobs at or below these paths. The root includes the nodes and the cluster.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub covers: BTreeSet<GroupId>,
    /// The owner whose files declare it.
    pub owner: Option<OwnerName>,
    /// Time of the last change, which is also its version.
    pub changed_at: Timestamp,
}

/// Where the notices of a notifier go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Channel {
    /// The leader posts them.
    Webhook {
        /// The URL.
        url: Setting,
        /// The form of the body.
        format: Format,
    },
    /// The leader sends mail.
    Mail(Box<Mail>),
    /// This job gets a run with them in its environment.
    Job(JobName),
}

/// The body of a webhook's request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Format {
    /// drover's own JSON.
    Json,
    /// For the incoming webhooks of Slack and of the chats that imitate them.
    Slack,
    /// For a topic of ntfy.
    Ntfy,
}

/// A mail server with sender and recipients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mail {
    /// Name or IP address of the SMTP server, without brackets.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// How the connection is encrypted.
    pub tls: Tls,
    /// The address of the sender.
    pub from: Setting,
    /// The addresses of the recipients. Never empty.
    pub to: Vec<Setting>,
    /// The account at the server.
    pub user: Option<Setting>,
    /// Its password.
    pub password: Option<Setting>,
    /// The domains in which the [contacts](crate::model::jobs::job::Job::contact) of jobs get mail, in lower case; `*`: all. Deployers write
    /// contacts, so an administrator has to limit them.
    pub owners: BTreeSet<String>,
}

/// The encryption of a connection to a mail server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Tls {
    /// The server must offer `STARTTLS`.
    StartTls,
    /// From the start.
    Tls,
    /// None.
    None,
}

/// A text that is written in the definition, or is the current value of a secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Setting {
    /// The text itself.
    Plain(String),
    /// The name of the secret.
    Secret(SecretName),
}

/// What an app or a job says about notifications. Only masters use it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notify {
    /// The notifiers that get its notices.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub notifiers: BTreeSet<NotifierName>,
    /// How long an app must be down, or a run late, for a notice; `None`: [`DOWN_AFTER_DEFAULT`] or [`LATE_AFTER_DEFAULT`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Millis>,
    /// The URL of a job's watchdog.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ping: Option<Setting>,
}

unset!(Notify);

impl Notifier {
    /// The secrets that it names.
    pub fn secrets(&self) -> impl Iterator<Item = &SecretName> {
        let settings = match &self.channel {
            Channel::Webhook { url, .. } => vec![url],
            Channel::Mail(mail) => mail.to.iter().chain([&mail.from]).chain(&mail.user).chain(&mail.password).collect_vec(),
            Channel::Job(_) => Vec::new(),
        };
        settings.into_iter().filter_map(Setting::secret)
    }

    /// The job that it runs.
    pub fn job(&self) -> Option<&JobName> {
        if let Channel::Job(job) = &self.channel { Some(job) } else { None }
    }

    /// Whether it covers this app or group.
    pub(crate) fn covers_path(&self, path: &str) -> bool {
        self.covers.iter().any(|above| is_within(path, above.as_str()))
    }

    /// Whether it sends mail to this address in the contact of a job.
    pub(crate) fn serves_owner(&self, address: &str) -> bool {
        let (Channel::Mail(mail), Some((_, domain))) = (&self.channel, address.rsplit_once('@')) else { return false };
        mail.owners.iter().any(|served| served == "*" || served.eq_ignore_ascii_case(domain))
    }

    /// Whether its definition lists this recipient.
    pub(crate) fn lists(&self, address: &str) -> bool {
        let is_same = |to: &Setting| matches!(to, Setting::Plain(to) if to.eq_ignore_ascii_case(address));
        matches!(&self.channel, Channel::Mail(mail) if mail.to.iter().any(is_same))
    }
}

impl Format {
    /// All formats, the default first.
    pub const ALL: [Self; 3] = [Self::Json, Self::Slack, Self::Ntfy];

    /// Its name in definitions.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Slack => "slack",
            Self::Ntfy => "ntfy",
        }
    }
}

impl Tls {
    /// All modes, the default first.
    pub const ALL: [Self; 3] = [Self::StartTls, Self::Tls, Self::None];

    /// Its name in definitions.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::StartTls => "starttls",
            Self::Tls => "tls",
            Self::None => "none",
        }
    }

    /// The port on which servers usually offer it.
    pub fn default_port(self) -> u16 {
        match self {
            Self::StartTls => 587,
            Self::Tls => 465,
            Self::None => 25,
        }
    }
}

impl Setting {
    /// The secret, if it is one.
    pub fn secret(&self) -> Option<&SecretName> {
        if let Self::Secret(name) = self { Some(name) } else { None }
    }
}

/// Hides the text: the URL of a webhook is its password, and commands are logged.
impl std::fmt::Debug for Setting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Plain(_) => f.write_str("(hidden)"),
            Self::Secret(name) => write!(f, "secret {name}"),
        }
    }
}

/// Whether a text is a mail address without a name. `%` and `!` are excluded, because some servers take them for a route to another
/// domain.
pub fn is_mail_address(text: &str) -> bool {
    let is_word =
        |word: &str| !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "#$&'*+-/=?^_~".contains(c));
    let is_valid = |(local, domain): (&str, &str)| local.len() <= 64 && local.split('.').all(is_word) && is_domain(domain);
    text.len() <= 254 && text.split_once('@').is_some_and(is_valid)
}

/// The address in `Ann <ann@example.org>`, or the whole text if it has no brackets.
pub fn without_name(contact: &str) -> &str {
    let contact = contact.trim();
    contact.strip_suffix('>').and_then(|rest| rest.rsplit_once('<')).map_or(contact, |(_, address)| address)
}

/// Whether a text is a name in DNS.
pub fn is_domain(text: &str) -> bool {
    let is_label =
        |label: &str| (1..=63).contains(&label.len()) && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    text.len() <= 253 && text.split('.').all(is_label)
}
