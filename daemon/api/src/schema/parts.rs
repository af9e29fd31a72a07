//! The schemas of the values of fields. They import no reader, so that a reader can name them.

use itertools::Itertools;
use serde_json::{Map, Value, json};

/// The name of a member, its schema, and its description.
pub(crate) type Member = (&'static str, Value, &'static str);

pub(crate) fn resource_limits() -> Value {
    let limit = |amount: Value| json!({ "anyOf": [words("unlimited"), amount] });
    object([
        ("cpus", limit(amount("^\\s*[0-9.]+m?\\s*$")), "The most CPUs: at least cpus. Default: unlimited."),
        ("mem", limit(size()), "The memory at which the task is killed: at least mem. Default: mem."),
    ])
}

pub(crate) fn device() -> Value {
    let counted = object([("name", text(), "The name of the device."), ("count", whole(), "How many of them. Default: 1.")]);
    json!({ "anyOf": [text(), required(counted, "name")] })
}

#[rustfmt::skip]
pub(crate) fn task_file() -> Value {
    let file = object([
        ("path", text(), "Where the task sees the file. Without an image, a relative path is in the task's directory."),
        ("text", word(), "The content, as it is."),
        ("source", text(), "In place of text: a file or directory, relative to this definition. The client reads it."),
        ("secret", text(), "In place of text: the name of a secret."),
        ("template", text(), "In place of text: a text with the values of secrets, as ${secret.NAME}."),
        ("base64", text(), "In place of text: a binary content."),
        ("sha256", text(), "In place of text: the hash of a content that this app or job already has, as the API shows it."),
        ("mode", json!({ "type": ["string", "integer"] }), "Permissions in octal. Default: \"0644\", with secrets \"0400\"."),
        ("writable", boolean(), "With an image: it is copied into the volume that contains its path, until a task changes that volume."),
        ("owner", text(), "With system: USER or USER:GROUP in it. Default: root."),
    ]);
    required(file, "path")
}

#[rustfmt::skip]
pub(crate) fn health_check() -> Value {
    object([
        ("protocol", words("HTTP HTTPS TCP MESOS_HTTP MESOS_HTTPS MESOS_TCP COMMAND"), "MESOS_ connects to loopback. Default: HTTP."),
        ("path", text(), "The path of the request. Status codes from 200 to 399 pass."),
        ("port", whole(), "A port number, in place of portIndex."),
        ("portIndex", whole(), "The index of one of the app's ports. Default: 0."),
        ("command", object([("value", text(), "A command line. Exit status 0 passes.")]), "For the protocol COMMAND."),
        ("gracePeriodSeconds", duration(), "How long failures are ignored after the start, until the first success. Default: 5 min."),
        ("intervalSeconds", duration(), "The time from the end of one check to the start of the next. Default: 1 min."),
        ("timeoutSeconds", duration(), "A check that takes longer fails. Default: 20 s."),
        ("delaySeconds", duration(), "The time before the first check; only for MESOS_ and COMMAND. Default: 0; in /v2, 15 s."),
        ("maxConsecutiveFailures", whole(), "How many failures in a row are tolerated. Default: 3."),
        ("ignoreHttp1xx", boolean(), "Whether status codes from 100 to 199 are ignored."),
        ("ipProtocol", words("IPv4 IPv6"), "Only for MESOS_. Default: IPv4."),
    ])
}

#[rustfmt::skip]
pub(crate) fn status_check() -> Value {
    let port = || [
        ("port", whole(), "A port number, in place of portIndex."),
        ("portIndex", whole(), "The index of one of the app's ports. Default: 0."),
    ];
    let request = [("path", text(), "The path of the request."), ("scheme", words("HTTP HTTPS"), "Default: HTTP.")];
    let command = object([("shell", text(), "A command line for /bin/sh -c.")]);
    object([
        ("http", object(port().into_iter().chain(request)), "The result is a status code."),
        ("tcp", object(port()), "The result is whether a connection succeeds."),
        ("exec", object([("command", command, "The command.")]), "The result is an exit status."),
        ("intervalSeconds", duration(), "The time from the end of one probe to the start of the next. Default: 1 min."),
        ("timeoutSeconds", duration(), "A probe that takes longer has an empty result. Default: 20 s."),
        ("delaySeconds", duration(), "The time before the first probe. Default: 15 s."),
    ])
}

pub(crate) fn readiness_check() -> Value {
    object([
        ("name", text(), "Its name in results."),
        ("protocol", words("HTTP HTTPS"), "Default: HTTP."),
        ("path", text(), "The path of the request."),
        ("portName", text(), "The name of one of the app's ports. Default: http-api."),
        ("intervalSeconds", duration(), "The time between requests. Default: 30 s."),
        ("timeoutSeconds", duration(), "A request that takes longer fails. Default: 10 s."),
        ("httpStatusCodesForReady", list(whole()), "The status codes that pass. Default: 200."),
        ("preserveLastResponse", boolean(), "Whether the API shows the last response."),
    ])
}

pub(crate) fn rollout() -> Value {
    object([
        ("deadline", duration(), "The rollout fails if no further new instance comes up for this time."),
        ("canary", whole(), "How many instances of a new version run in addition to the old ones until they are promoted."),
        ("promote", duration(), "Canaries are promoted when they have been up for this time. Default: by drover apps promote."),
        (
            "maxErrors",
            json!({ "type": "string", "pattern": "^[0-9.]+ *%$" }),
            "The rollout fails if a larger share of the canaries' requests at the edges gets a 5xx or no response, such as 5%.",
        ),
        ("rollback", boolean(), "Whether a failed rollout restores the last healthy version."),
    ])
}

/// The description of `backup`.
pub(crate) const BACKUP: &str = "How its volumes are backed up, or false. Default: daily, once the cluster has a destination.";

#[rustfmt::skip]
pub(crate) fn backup() -> Value {
    let keep = object([
        ("within", duration(), "All backups of this time are kept. Default: 1d."),
        ("daily", whole(), "The last backup of each of this many days is kept. Default: 14."),
        ("monthly", whole(), "The last backup of each of this many months is kept. Default: 6."),
    ]);
    let tuned = object([
        ("schedule", text(), "A cron line, or OnCalendar= with a calendar event of systemd. Default: @daily."),
        ("keep", keep, "Which backups stay besides the newest."),
        ("maxFreeze", duration(), "How long a snapshot may freeze the tasks. Default: 5 s."),
        ("cmd", text(), "In place of a snapshot: a command line in the instance that prints a tar archive of the volume."),
        ("check", duration(), "The time between two trial restores; 0 for none. Default: 30d."),
    ]);
    json!({ "anyOf": [boolean(), tuned] })
}

pub(crate) fn before_deploy() -> Value {
    object([
        ("cmd", text(), "A command line for /bin/sh -c."),
        ("args", list(word()), "In place of cmd: a program with its arguments, or the arguments of the image's entry point."),
        ("timeout", duration(), "It fails if it runs longer. Default: 1h."),
    ])
}

pub(crate) fn upgrade() -> Value {
    let share = || json!({ "type": "number", "minimum": 0, "maximum": 1 });
    object([
        ("minimumHealthCapacity", share(), "The share of instances that must stay up. Default: 1."),
        ("maximumOverCapacity", share(), "The share of additional instances. Default: 1."),
    ])
}

pub(crate) fn unreachable() -> Value {
    let times = object([
        ("inactiveAfterSeconds", duration(), "When they are replaced. Default: 0."),
        ("expungeAfterSeconds", duration(), "When they are expunged. Default: 0."),
    ]);
    json!({ "anyOf": [words("disabled"), times] })
}

pub(crate) fn object(members: impl IntoIterator<Item = Member>) -> Value {
    let mut properties = Map::new();
    for (name, mut schema, description) in members {
        schema["description"] = description.into();
        properties.insert(name.to_owned(), schema);
    }
    json!({ "type": "object", "properties": properties, "additionalProperties": false })
}

pub(crate) fn required(mut object: Value, name: &str) -> Value {
    object["required"] = json!([name]);
    object
}

pub(crate) fn list(items: Value) -> Value {
    json!({ "type": "array", "items": items })
}

pub(crate) fn map(values: Value) -> Value {
    json!({ "type": "object", "additionalProperties": values })
}

pub(crate) fn text() -> Value {
    json!({ "type": "string" })
}

/// Text that needs no quotes in TOML and YAML.
pub(crate) fn word() -> Value {
    json!({ "type": ["string", "number", "boolean"] })
}

pub(crate) fn words(all: &str) -> Value {
    json!({ "type": "string", "enum": all.split(' ').collect_vec() })
}

pub(crate) fn boolean() -> Value {
    json!({ "type": "boolean" })
}

pub(crate) fn whole() -> Value {
    json!({ "type": "integer", "minimum": 0 })
}

/// A number, or a text with a unit.
pub(crate) fn amount(pattern: &str) -> Value {
    json!({ "type": ["number", "string"], "minimum": 0, "pattern": pattern })
}

/// MiB, or a text such as `512M`.
pub(crate) fn size() -> Value {
    amount("^\\s*[0-9.]+\\s*([KMGTPkmgtp][Ii]?)?[Bb]?\\s*$")
}

/// Seconds, or a text such as `5min`.
pub(crate) fn duration() -> Value {
    amount("^\\s*[0-9Pp]")
}
