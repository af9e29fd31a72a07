//! Reads and shows notifiers, and the members with which apps and jobs name them. Only drover's own API writes them.

use crate::field::Read::Own;
use crate::field::{self, Field};
use crate::members::Search;
use crate::read::{Dialect, JsonField, Reading};
use crate::schema::parts::{self, boolean, duration, list, object, text, word, words};
use crate::secret::Secret;
use crate::template::SECONDS_MAX;
use crate::template::secrets::{self, RefView, ValueView, read_object};
use crate::validation::ValidationErrors;
use drover_core::model::cluster::notifier::{
    Channel, Format, Mail, NAMED_MAX, NOTIFIERS_MAX, Notifier, Notify, Setting, Tls, is_domain, is_mail_address,
};
use drover_core::model::ids::{GroupId, JobName, NotifierName};
use drover_core::model::time::{Millis, Timestamp};
use itertools::Itertools;
use serde::Serialize;
use serde_json::{Number, Value, json};
use std::collections::BTreeSet;
use std::net::Ipv6Addr;

#[cfg(test)]
mod tests;

/// Longest URL, user or password, in bytes.
const SETTING_BYTES_MAX: usize = 2048;

/// Most items in `to`, in `owners` and in `covers`.
const ITEMS_MAX: usize = 50;

/// A notifier as it is written.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "NotifierSettings"))]
pub struct NotifierDefinition<'a> {
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    webhook: Option<ValueView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    format: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mail: Option<MailView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    job: Option<&'a str>,
    nodes: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    covers: Vec<&'a str>,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MailSettings"))]
struct MailView<'a> {
    server: String,
    tls: &'static str,
    from: ValueView<'a>,
    to: Vec<ValueView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<ValueView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    password: Option<ValueView<'a>>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    owners: &'a BTreeSet<String>,
}

/// The members of an app or a job about notifications: only those that are set.
#[derive(Debug, Clone, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct NotifyView<'a> {
    /// The notifiers that get its notices.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notify: Vec<&'a str>,
    /// How long an app must be down, or a run late, for a notice, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    notify_after: Option<Number>,
    /// The URL of a job's watchdog.
    #[serde(skip_serializing_if = "Option::is_none")]
    ping: Option<ValueView<'a>>,
}

impl<'a> From<&'a Notifier> for NotifierDefinition<'a> {
    fn from(notifier: &'a Notifier) -> Self {
        let none = Self {
            name: notifier.name.as_str(),
            webhook: None,
            format: None,
            mail: None,
            job: None,
            nodes: notifier.nodes,
            covers: notifier.covers.iter().map(|path| path.as_str()).collect_vec(),
        };
        match &notifier.channel {
            Channel::Webhook { url, format } => Self { webhook: Some(view(url)), format: Some(format.as_str()), ..none },
            Channel::Job(job) => Self { job: Some(job.as_str()), ..none },
            Channel::Mail(mail) => {
                let Mail { host, port, tls, from, to, user, password, owners } = mail.as_ref();
                let mail = MailView {
                    server: if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") },
                    tls: tls.as_str(),
                    from: view(from),
                    to: to.iter().map(view).collect_vec(),
                    user: user.as_ref().map(view),
                    password: password.as_ref().map(view),
                    owners,
                };
                Self { mail: Some(mail), ..none }
            }
        }
    }
}

impl<'a> NotifyView<'a> {
    pub(crate) fn of(Notify { notifiers, after, ping }: &'a Notify) -> Self {
        let seconds =
            |Millis(span)| if span % 1000 == 0 { Some((span / 1000).into()) } else { Number::from_f64(span as f64 / 1000.0) };
        Self {
            notify: notifiers.iter().map(NotifierName::as_str).collect_vec(),
            notify_after: after.and_then(seconds),
            ping: ping.as_ref().map(view),
        }
    }
}

/// Reads the notifiers of a `drover apply` request. Unknown members are errors. Returns the valid notifiers, and all errors of the
/// others (`/notifiers/1/webhook`).
pub fn read_applied(documents: &[Value]) -> (Vec<Notifier>, ValidationErrors) {
    let (mut notifiers, mut errors) = (Vec::<Notifier>::new(), ValidationErrors::default());
    if !errors.check_count("/notifiers", documents.len(), NOTIFIERS_MAX) {
        return (notifiers, errors);
    }
    let mut search = Search::default();
    for (index, document) in documents.iter().enumerate() {
        let reading = Reading::own(Dialect::Chronos);
        let at = reading.root(document, format!("/notifiers/{index}"));
        if !at.is_object(&mut errors) {
            continue;
        }
        let notifier = read(&at, &mut errors);
        for unknown in reading.unknown_in(document, &mut search) {
            errors.push(&format!("{}{}", at.path, unknown.path), unknown.why());
        }
        match notifier {
            Some(notifier) if notifiers.iter().any(|other| other.name == notifier.name) => {
                errors.push(&format!("{}/name", at.path), "must not be in the list twice");
            }
            notifier => notifiers.extend(notifier),
        }
    }
    (notifiers, errors)
}

#[rustfmt::skip]
pub(crate) fn schema() -> Value {
    let mail = object([
        ("server", text(), "The SMTP server: HOST or HOST:PORT. Default port: 587, 465 or 25, by tls."),
        ("tls", words("starttls tls none"), "How the connection is encrypted. Default: starttls, which the server must offer."),
        ("from", setting_schema(), "The address of the sender."),
        ("to", json!({ "anyOf": [text(), secrets::schema(), list(setting_schema())] }), "The addresses of the recipients."),
        ("user", setting_schema(), "The account at the server."),
        ("password", setting_schema(), "Its password."),
        ("owners", list(text()), "The domains in which the owners of jobs get mail through this server; * means all. Default: none."),
    ]);
    let notifier = object([
        ("name", word(), "Letters, digits, '_', '.' and '-'. Apps and jobs have it in notify."),
        ("webhook", setting_schema(), "The URL to which the leader posts messages."),
        ("format", words("json slack ntfy"), "The body for the webhook. Default: json."),
        ("mail", parts::required(mail, &["server", "from", "to"]), "In place of webhook: the leader sends mail."),
        ("job", word(), "In place of webhook: this job gets a run with the notices in its environment."),
        ("nodes", boolean(), "Whether it gets the problems of nodes, such as a loss or a full disk."),
        ("covers", list(text()), "Paths: it gets the problems of all apps and jobs there. / includes the nodes and the cluster."),
    ]);
    parts::required(notifier, &["name"])
}

/// Reads one notifier, which is an object.
pub(crate) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Notifier> {
    let name = required(at, "name", errors).and_then(|name| read_name(&name, errors));
    let nodes = at.get("nodes").and_then(|nodes| nodes.boolean(errors)).unwrap_or(false);
    let paths = at.get("covers").and_then(|list| list.list_up_to(ITEMS_MAX, errors)).unwrap_or_default();
    let covers: BTreeSet<GroupId> = paths.iter().filter_map(|path| read_path(path, errors)).collect();
    let webhook = at.get("webhook").map(|url| read_url(&url, errors));
    let format = read_choice(at.get("format"), Format::ALL, Format::as_str, errors);
    if let Some(format) = at.get("format").filter(|_| webhook.is_none()) {
        format.error(errors, "needs a `webhook`");
    }
    let mail = at.get("mail").map(|mail| read_mail(&mail, errors));
    let job = at.get("job").map(|job| JobName::parse(&job.word(errors)?).map_err(|bad| job.error(errors, bad.0)).ok());
    let channel = match (webhook, mail, job) {
        (Some(url), None, None) => Channel::Webhook { url: url?, format },
        (None, Some(mail), None) => Channel::Mail(Box::new(mail?)),
        (None, None, Some(job)) => Channel::Job(job?),
        _ => {
            at.error(errors, "must have exactly one of `webhook`, `mail` and `job`; declare a notifier for each");
            return None;
        }
    };
    Some(Notifier { name: name?, channel, nodes, covers, owner: None, changed_at: Timestamp(0) })
}

#[rustfmt::skip]
const NOTIFY: Field<Notify> = ("notify", || list(word()), "The notifiers to which drover reports the failures and recoveries of the app or job.",
    Own(|at, notify, errors| {
        let names = at.list_up_to(NAMED_MAX, errors).unwrap_or_default();
        notify.notifiers = names.iter().filter_map(|name| read_name(name, errors)).collect();
    }));

/// The fields of an app about notifications.
#[rustfmt::skip]
pub(crate) const APP_FIELDS: &[Field<Notify>] = &[
    NOTIFY,
    ("notifyAfter", duration, "How long the app must be down before drover reports that, and how long it must be up again before drover reports its recovery. Default: 1 min.", Own(read_after)),
];

/// The fields of a job about notifications.
#[rustfmt::skip]
pub(crate) const JOB_FIELDS: &[Field<Notify>] = &[
    NOTIFY,
    ("notifyAfter", duration, "How late a run must be before drover reports that to the notifiers. Default: 5 min.", Own(read_after)),
    ("ping", setting_schema, "The URL of a watchdog, which is called when a run starts, succeeds or fails. Only administrators set it.",
        Own(|at, notify, errors| notify.ping = read_url(at, errors))),
];

/// Reads the members of an app or a job, after the scope of its secrets has been set. The other APIs do not have them.
pub(crate) fn read_notify(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Notify {
    let mut notify = Notify::default();
    field::read(if at.is_job() { JOB_FIELDS } else { APP_FIELDS }, at, &mut notify, errors);
    notify
}

fn read_after(at: &JsonField<'_>, notify: &mut Notify, errors: &mut ValidationErrors) {
    notify.after = at.scaled(errors, 1000.0, 1.0..=SECONDS_MAX).map(Millis);
}

fn read_mail(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Mail> {
    if !at.is_object(errors) {
        return None;
    }
    let tls = read_choice(at.get("tls"), Tls::ALL, Tls::as_str, errors);
    let server = required(at, "server", errors).and_then(|server| read_server(&server, tls, errors));
    let address = |at: &JsonField<'_>, errors: &mut ValidationErrors| {
        read_setting(at, is_mail_address, "must be one mail address without a name, such as ops@example.org", errors)
    };
    let from = required(at, "from", errors).and_then(|from| address(&from, errors));
    let to = required(at, "to", errors).and_then(|to| {
        if to.value.as_array().is_some_and(Vec::is_empty) {
            to.error(errors, "must have at least one address");
        }
        if to.value.is_array() { to.list_up_to(ITEMS_MAX, errors) } else { Some(vec![to]) }
    });
    let to: Option<Vec<Setting>> = to.map(|to| to.iter().filter_map(|to| address(to, errors)).collect_vec());
    let is_line = |text: &str| !text.is_empty() && !text.contains(char::is_control);
    let [user, password] =
        ["user", "password"].map(|name| read_setting(&at.get(name)?, is_line, "must be one line of text", errors));
    match (at.get("user"), at.get("password")) {
        (Some(alone), None) | (None, Some(alone)) => alone.error(errors, "needs both `user` and `password`"),
        (Some(_), Some(password)) if tls == Tls::None => {
            password.error(errors, "would be sent unencrypted: set `tls` to \"starttls\" or \"tls\"");
        }
        _ => {}
    }
    let mut owners = BTreeSet::new();
    for item in at.get("owners").and_then(|list| list.list_up_to(ITEMS_MAX, errors)).unwrap_or_default() {
        match item.text(errors) {
            Some(domain) if domain == "*" || is_domain(domain) => _ = owners.insert(domain.to_ascii_lowercase()),
            Some(_) => item.error(errors, "must be a domain such as example.org, or * for all"),
            None => {}
        }
    }
    let (host, port) = server?;
    Some(Mail { host, port, tls, from: from?, to: to?, user, password, owners })
}

/// Reads `HOST`, `HOST:PORT` or `[IPV6]:PORT`.
fn read_server(at: &JsonField<'_>, tls: Tls, errors: &mut ValidationErrors) -> Option<(String, u16)> {
    let text = at.text(errors)?;
    let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
        Some((host, port)) => (host, port.parse().ok().filter(|port| *port != 0)),
        None => (text, Some(tls.default_port())),
    };
    let in_brackets = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let host = in_brackets.filter(|host| host.parse::<Ipv6Addr>().is_ok()).or(is_domain(host).then_some(host));
    let server = host.map(str::to_owned).zip(port);
    if server.is_none() {
        at.error(errors, "must be a host with an optional port, such as smtp.example.org:587");
    }
    server
}

fn read_url(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Setting> {
    let is_url = |text: &str| {
        text.parse::<http::Uri>().is_ok_and(|url| {
            let (host, authority) = (url.host().unwrap_or_default(), url.authority().map_or("", |all| all.as_str()));
            let has_valid_port = authority.ends_with(host) || url.port_u16().is_some_and(|port| port != 0);
            matches!(url.scheme_str(), Some("http" | "https")) && !host.is_empty() && has_valid_port
        })
    };
    read_setting(at, is_url, "must be a URL that starts with https:// or http://", errors)
}

fn setting_schema() -> Value {
    json!({ "anyOf": [text(), secrets::schema()] })
}

/// Reads a text or `{secret: NAME}`. No error repeats the text.
fn read_setting(at: &JsonField<'_>, is_valid: fn(&str) -> bool, rule: &str, errors: &mut ValidationErrors) -> Option<Setting> {
    if at.value.is_object() {
        return read_object(at, errors).map(|secret| Setting::Secret(secret.name));
    }
    let text = at.text(errors)?;
    if text.len() > SETTING_BYTES_MAX {
        at.error(errors, format!("must have at most {SETTING_BYTES_MAX} bytes"));
    } else if !is_valid(text) {
        at.error(errors, format!("{rule}, or {{ secret = \"/path\" }}"));
    } else {
        return Some(Setting::Plain(text.to_owned()));
    }
    None
}

fn read_path(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<GroupId> {
    let text = at.text(errors)?;
    if !text.starts_with('/') {
        at.error(errors, "must be the path of a group or an app, such as /shop, or / for the whole cluster");
        return None;
    }
    GroupId::parse(text).map_err(|bad| at.error(errors, bad.0)).ok()
}

fn read_name(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<NotifierName> {
    NotifierName::parse(&at.word(errors)?).map_err(|bad| at.error(errors, bad.0)).ok()
}

/// Reads one of three words. The first is the default.
fn read_choice<T: Copy>(
    at: Option<JsonField<'_>>,
    all: [T; 3],
    name: fn(T) -> &'static str,
    errors: &mut ValidationErrors,
) -> T {
    let chosen = at.and_then(|at| {
        let chosen = all.into_iter().find(|choice| at.value == name(*choice));
        if chosen.is_none() {
            at.error(errors, format!("must be one of {}", all.map(name).join(", ")));
        }
        chosen
    });
    chosen.unwrap_or(all[0])
}

fn required<'a>(at: &JsonField<'a>, name: &'static str, errors: &mut ValidationErrors) -> Option<JsonField<'a>> {
    let member = at.get(name);
    if member.is_none() {
        errors.push(&format!("{}/{name}", at.path), "must be given");
    }
    member
}

fn view(setting: &Setting) -> ValueView<'_> {
    match setting {
        Setting::Plain(text) => ValueView::Plain(Secret(text)),
        Setting::Secret(name) => ValueView::Named(RefView { secret: name.as_str() }),
    }
}
