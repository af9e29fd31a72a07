//! JSON Schemas (2020-12) of definitions in files and in drover's own API, for editors and for the OpenAPI document. They describe
//! names and types; the reader checks the rest. The readers' own tables, `template::options::FIELDS` and
//! `v2::definition::FIELDS`, give a part of the members. A test compares the others with those that the reader asks for.

pub(crate) mod parts;

use crate::read::Field;
use crate::template::options;
use crate::{chronos, v2};
use parts::{Member, amount, boolean, duration, list, map, object, required, size, text, whole, word, words};
use serde_json::{Value, json};

/// A file of definitions: `{apps, jobs, notifiers}`, one app, one job, or a list of them.
pub fn file() -> Value {
    let [app_ref, job_ref] = ["app", "job"].map(|name| json!({ "$ref": format!("#/$defs/{name}") }));
    let [mut app, mut job] = [app(), job()];
    for definition in [&mut app, &mut job] {
        definition["patternProperties"] = json!({ "^\\$schema$": text() });
    }
    // Outside the list of jobs, only these members show that it is one.
    let single_job = json!({ "allOf": [job_ref], "anyOf": [{ "required": ["schedule"] }, { "required": ["schedules"] }, { "required": ["parents"] }] });
    // As in Compose files, `x-` marks a place for YAML anchors.
    let lists = json!({ "patternProperties": { "^(apps$|jobs$|notifiers$|vars$|\\$schema$|x-)": true }, "additionalProperties": false });
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "Apps and jobs of drover",
        "type": ["object", "array"],
        "items": { "$ref": "#" },
        "properties": {
            "vars": { "type": "object", "description": "Variables for ${var.NAME} in this file: NAME = DEFAULT, or NAME = { required = true }." },
            "apps": { "type": "array", "items": app_ref, "description": "Apps: programs that are kept running." },
            "jobs": { "type": "array", "items": job_ref, "description": "Jobs: programs that run on a schedule, after other jobs, or on request." },
            "notifiers": { "type": "array", "items": notifier(), "description": "Notifiers: where notices of failures are sent." },
        },
        "if": { "type": "object", "required": ["id"] },
        "then": app_ref,
        "else": { "if": { "type": "object", "required": ["name"] }, "then": single_job, "else": lists },
        "$defs": { "app": app, "job": job },
    })
}

/// An app. The schema has no references.
#[rustfmt::skip]
pub fn app() -> Value {
    let residency = object([("taskLostBehavior", words("WAIT_FOREVER"), "An instance waits for the node with its volumes.")]);
    let network = object([
        ("mode", words("host container container/bridge"), "The network of the node, the cluster network (the default), or a bridge."),
        ("name", text(), "With the mode container. Every name means the cluster network."),
    ]);
    let discovery = object([("ports", list(object(port("number"))), "Ports of each instance. number is the one on which it listens.")]);
    let ip_address = object([("networkName", text(), "Every name means the cluster network."), ("discovery", discovery, "Its ports.")]);
    let members = [
        ("id", text(), "A path of lower-case segments, such as /shop/web. The segments above the last are the app's groups."),
        ("container", app_container(), "The options of an image."),
        ("secrets", map(object([("source", text(), "The path of the secret.")])), "Marathon's names for secrets. A path needs none."),
        ("instances", whole(), "How many instances drover keeps running. Default: the current number, or 1."),
        ("everyNode", boolean(), "One instance on each node that fits the constraints, in place of instances."),
        ("labels", map(word()), "Labels. Those that begin with HAPROXY_ configure how edges serve the app."),
        ("portDefinitions", list(object(port("port"))), "Ports on the node, available as $PORT0 and $PORT_NAME. Default: one; on the cluster network only if it is used."),
        ("ports", list(whole()), "Older form of portDefinitions: only the service ports."),
        ("networks", list(unsupported(network, &["labels"])), "Marathon's spelling of network."),
        ("ipAddress", unsupported(ip_address, &["groups", "labels"]), "Older form of networks with the mode container."),
        ("routes", list(route()), "Host names and paths under which edges serve it. A change replaces no instance."),
        ("init", list(sidecar(("timeout", duration(), "It fails if it runs longer. Default: 1h."))), "Programs that run to success before each instance starts, one after the other."),
        ("sidecars", list(sidecar(("mayFinish", boolean(), "Whether the instance continues when it has exited with success."))), "Programs that run beside that of each instance, in its network. They start before it, and stop after it."),
        ("scratch", list(mount()), "Directories that are empty at the start of an instance, and that its init and its sidecars can mount too."),
        ("residency", ignored(residency, &["relaunchEscalationTimeoutSeconds"]), "Accepted for an app with volumes; it changes nothing."),
        notify(),
        ("notifyAfter", duration(), "How long the app must be down for a notice, and up again for the next. Default: 1 min."),
    ];
    let app = unsupported(object(template().chain(members).chain(members_of(v2::definition::FIELDS))), &v2::fields::UNSUPPORTED);
    let app = ignored(ignored(unsupported(app, &["executor"]), &v2::definition::OBSOLETE), &v2::definition::READ_ONLY);
    required(app, "id")
}

/// A job. The schema has no references.
#[rustfmt::skip]
pub fn job() -> Value {
    let period = || json!({ "type": "string", "pattern": "^\\s*([0-9Pp]|$)" });
    let name = || json!({ "type": ["string", "number"] });
    let variable = object([("name", word(), "Its name."), ("value", word(), "Its value.")]);
    let members = [
        ("name", name(), "Letters, digits, '_', '.' and '-'. It is unique in the cluster."),
        ("group", text(), "The group that the job belongs to, such as /shop, for tokens and for the grants of nodes."),
        ("schedule", json!({ "anyOf": [list(text()), text()] }), "A cron line (30 2 * * *), OnCalendar= with a calendar event of systemd, or R/START/PERIOD. Or a list of up to 16."),
        ("schedules", list(text()), "All schedules, as the API shows a list. Then schedule is the first."),
        ("scheduleTimeZone", text(), "The time zone of the schedule, such as Europe/Berlin. Default: UTC."),
        ("parents", list(name()), "In place of a schedule: the job runs when each of these jobs has succeeded."),
        ("container", job_container(), "The options of an image."),
        ("arguments", list(word()), "Arguments of the command: $1, $2 and so on."),
        ("service", text(), "In place of a program: the service that a run starts and waits for, in app or in its own system."),
        ("app", text(), "With service: the app with a system, of which one running instance gets the run."),
        ("backup", parts::backup(), parts::BACKUP),
        ("retries", whole(), "The number of attempts after the first. Default: 2."),
        ("retryDelay", period(), "The delay before a retry, such as \"90s\". Default: 1 min."),
        ("maxCompletionTime", duration(), "An attempt is stopped after this time. Default: no limit."),
        ("epsilon", period(), "How late a slot may be and still get a run of its own. Default: 1 min."),
        ("lease", period(), "How long a run continues on a node without contact to the masters. Default: 5 min."),
        ("concurrent", boolean(), "Whether a run may start while another one is active."),
        ("overlap", words("wait skip replace allow"), "What a start does while a run is active. allow is concurrent. Default: wait."),
        ("missed", words("latest skip all"), "Which of the slots that are more than epsilon late get a run. Default: latest."),
        ("missedMax", whole(), "With missed = all: how many of the newest missed slots get a run. Default: 100; at most 1000."),
        ("startDeadline", period(), "A slot whose run has not been launched this long after it was due is skipped."),
        ("spread", period(), "Starts are delayed by a fixed part of this time, which depends on the name."),
        ("retryBackoff", json!({ "type": "number", "minimum": 1, "maximum": 10 }), "Each retry waits this many times longer than the one before. Default: 1."),
        ("retryDelayMax", period(), "With retryBackoff: the longest delay before a retry. Default: 1 h."),
        ("disableAfter", whole(), "The job is disabled after this many failed runs in a row."),
        ("pools", map(whole()), "Names of pools in the job's group, each with the most runs that its jobs may have active."),
        ("everyNode", boolean(), "Whether each start makes one run for each node that fits the constraints."),
        ("runOn", words("success failure always"), "With parents: whether all must succeed, one must fail, or all must end. Default: success."),
        ("async", boolean(), "Whether an attempt whose process has succeeded waits for PUT /scheduler/task/$MESOS_TASK_ID."),
        ("dataProcessingJobType", boolean(), "Whether its tasks may report how many elements they have processed."),
        ("disabled", boolean(), "If true, neither the schedule nor parents start the job. Default: the current value."),
        ("softError", boolean(), "Whether dependent jobs run even if this one has failed."),
        ("highPriority", boolean(), "Whether the job is placed before other jobs."),
        notify(),
        ("notifyAfter", duration(), "How late a run must be for a notice. Default: 5 min."),
        ("ping", setting(), "The URL of a watchdog, which is called when a run starts, succeeds or fails. Only administrators set it."),
        ("description", text(), "Information for people."),
        ("owner", text(), "Mail addresses, separated by commas, that get its notices. Also available as $CHRONOS_JOB_OWNER."),
        ("ownerName", text(), "The name of the contact."),
        ("command", text(), "Chronos' spelling of cmd."),
        ("shell", boolean(), "If false, command is the path of a program. Chronos' spelling of args."),
        ("runAsUser", text(), "Chronos' spelling of user."),
        ("environmentVariables", list(required(variable, "name")), "Chronos' spelling of env."),
    ];
    let job = unsupported(object(template().chain(members)), &chronos::definition::UNSUPPORTED.map(|(name, _)| name));
    required(ignored(job, &chronos::definition::READ_ONLY), "name")
}

/// A notifier. The schema has no references.
#[rustfmt::skip]
pub fn notifier() -> Value {
    let mut mail = object([
        ("server", text(), "The SMTP server: HOST or HOST:PORT. Default port: 587, 465 or 25, by tls."),
        ("tls", words("starttls tls none"), "How the connection is encrypted. Default: starttls, which the server must offer."),
        ("from", setting(), "The address of the sender."),
        ("to", json!({ "anyOf": [text(), secret(), list(setting())] }), "The addresses of the recipients."),
        ("user", setting(), "The account at the server."),
        ("password", setting(), "Its password."),
        ("owners", list(text()), "The domains in which the owners of jobs get mail through this server; * means all. Default: none."),
    ]);
    mail["required"] = json!(["server", "from", "to"]);
    let notifier = object([
        ("name", word(), "Letters, digits, '_', '.' and '-'. Apps and jobs have it in notify."),
        ("webhook", setting(), "The URL to which the leader posts messages."),
        ("format", words("json slack ntfy"), "The body for the webhook. Default: json."),
        ("mail", mail, "In place of webhook: the leader sends mail."),
        ("job", word(), "In place of webhook: this job gets a run with the notices in its environment."),
        ("nodes", boolean(), "Whether it gets the problems of nodes, such as a loss or a full disk."),
        ("covers", list(text()), "Paths: it gets the problems of all apps and jobs there. / includes the nodes and the cluster."),
    ]);
    required(notifier, "name")
}

fn notify() -> Member {
    ("notify", list(word()), "The notifiers that get a notice of its failures and recoveries.")
}

/// A text, or the secret that has it.
fn setting() -> Value {
    json!({ "anyOf": [text(), secret()] })
}

/// The members that [`crate::template`] reads for both apps and jobs.
#[rustfmt::skip]
fn template() -> impl Iterator<Item = Member> {
    let operator = words("UNIQUE CLUSTER GROUP_BY MAX_PER LIKE UNLIKE IS EQUALS");
    let constraint = json!({ "type": "array", "prefixItems": [word(), operator, word()], "minItems": 2, "maxItems": 3 });
    members_of(options::FIELDS).chain([
        ("cmd", text(), "A command line for /bin/sh -c."),
        ("args", list(word()), "In place of cmd: a program with its arguments, or the arguments of the image's entry point."),
        ("user", text(), "The account on the node, or in the image. Default: a dynamic user, or the user of the image."),
        ("env", map(json!({ "anyOf": [word(), secret(), secret_template()] })), "Environment variables. A value may be { secret = \"/shop/password\" }, or a template with secrets."),
        ("fetch", list(download()), "Files that are downloaded into each task's directory before it starts. Archives are unpacked."),
        ("uris", list(text()), "Older form of fetch: only the addresses."),
        ("image", text(), "An OCI image to run in: [REGISTRY/]NAME[:TAG][@DIGEST]."),
        ("system", text(), "In place of a program: the store path of a NixOS system, which each task boots."),
        ("network", words("cluster host bridge none"), "Default: cluster with image or system, otherwise host. What exists in host stays there."),
        ("reachableFrom", list(text()), "Groups, apps and jobs that reach it on the cluster network, besides its top-level group. / means all."),
        ("volumes", list(volume()), "Directories that outlive tasks: one for each instance, on the node where it first runs."),
        ("constraints", list(constraint), "Rules about nodes: [hostname or an attribute, an operator, perhaps a value]."),
        ("taskKillGracePeriodSeconds", duration(), "The time between SIGTERM and SIGKILL. Default: 10 s."),
        ("unit", map(word()), "Properties of the systemd unit, by name."),
    ])
}

fn members_of<Read>(fields: &[Field<Read>]) -> impl Iterator<Item = Member> {
    fields.iter().map(|(name, schema, description, _)| (*name, schema(), *description))
}

/// An entry of `init` or of `sidecars`. `own` is the member that only its list has.
#[rustfmt::skip]
fn sidecar(own: Member) -> Value {
    let never = v2::container::UNSUPPORTED.map(|(name, _)| name);
    let docker = [("privileged", boolean(), "Whether root in the container is root of the node."), pull_config()];
    let docker = object(image().into_iter().filter(|(name, ..)| *name != "network").chain(docker));
    let container = object([
        ("type", words("DOCKER MESOS"), "Both run in the same way."),
        ("docker", unsupported(docker, &never), "The image and how it runs."),
        volumes(&["external", "persistent", "secret"]),
    ]);
    let shared = ["cmd", "args", "env", "fetch", "uris", "resourceLimits", "unit"];
    let members = [
        ("name", text(), "Lower-case letters, digits and '-'. Logs, units and messages have it."),
        ("image", text(), "Its own image. Default: that of the app. Empty: it runs on the node, even if the app has an image."),
        ("container", unsupported(unsupported(container, &never), &["pullConfig"]), "The options of its own image."),
        ("user", text(), "The account on the node, or in the image. Default: that of the app, unless it has another image."),
        ("cpus", amount("^\\s*[0-9.]+m?\\s*$"), "The CPUs that it adds to the instance. Default: 0.1; an init uses those of the app."),
        ("mem", size(), "The memory that it adds to the instance, and its limit. Default: 64 MiB; an init uses that of the app."),
        ("inheritEnv", boolean(), "Whether it also gets the env of the app. Default: true."),
        ("volumes", list(mount()), "The volumes of the app that it mounts. Default: all, at the same paths."),
        ("scratch", list(mount()), "The scratch directories that it mounts, besides the one in $DROVER_SCRATCH."),
        ("taskKillGracePeriodSeconds", duration(), "The time between SIGTERM and SIGKILL. Default: that of the app."),
        own,
    ];
    required(object(template().filter(|(name, ..)| shared.contains(name)).chain(members)), "name")
}

fn mount() -> Value {
    let mut mount = object([
        ("name", text(), "The name of the volume or directory."),
        ("path", text(), "Where the program sees it. A relative path is in the program's directory."),
        ("readOnly", boolean(), "Whether the program may only read it."),
    ]);
    mount["required"] = json!(["name", "path"]);
    mount
}

#[rustfmt::skip]
fn route() -> Value {
    let auth = object([
        ("users", list(text()), "NAME:HASH, as htpasswd -nB NAME prints it."),
        ("realm", text(), "What the client is asked a password for. Default: Restricted."),
    ]);
    let mut redirect = object([
        ("from", text(), "A whole path. A final * matches any rest."),
        ("to", text(), "A URL or a path. A final * stands for that rest, with the query."),
        ("permanent", boolean(), "Whether the status is 308 instead of 307."),
    ]);
    redirect["required"] = json!(["from", "to"]);
    let route = object([
        ("host", text(), "A host name, such as shop.example.org, or a wildcard for one label: *.example.org."),
        ("path", text(), "It includes the paths below it. Default: /."),
        ("port", json!({ "type": ["integer", "string"] }), "The port on which the program listens, or the name of a declared one. Default: the first."),
        ("portIndex", whole(), "In place of port: the index of a declared port."),
        ("https", boolean(), "Whether the host name gets a certificate. Default: true."),
        ("redirect", boolean(), "Whether HTTP is redirected to HTTPS. Default: as https."),
        ("shared", boolean(), "Whether apps of other top-level groups may use other paths of the host name."),
        ("basicAuth", required(auth, "users"), "Clients need the password of a user."),
        ("redirects", list(redirect), "Paths that the edge redirects. The first match wins."),
        ("stripPrefix", text(), "A prefix such as /api, which is removed from paths before the app receives them."),
        ("requestHeaders", map(text()), "Headers that replace those of the client. An empty value removes one."),
        ("responseHeaders", map(text()), "Headers that replace those of the app. An empty value removes one."),
        ("compress", boolean(), "Whether the edge compresses text with gzip."),
    ]);
    required(route, "host")
}

#[rustfmt::skip]
fn download() -> Value {
    let download = object([
        ("uri", text(), "An http or https address. Without an image also a file of the node: file:///PATH."),
        ("sha256", text(), "The hash that the file must have, as sha256sum prints it."),
        ("extract", boolean(), "Whether a file whose name ends like that of an archive is unpacked. Default: true."),
        ("executable", boolean(), "Whether the file gets the mode 0755. Then it is not unpacked."),
        ("cache", boolean(), "Whether the node keeps it for later tasks of this app or job, without asking the server again."),
        ("destPath", text(), "Its path in the task's directory. Default: the last part of the address."),
        ("outputFile", text(), "Older spelling of destPath."),
        ("output_file", text(), "Chronos' spelling of destPath."),
    ]);
    required(download, "uri")
}

fn app_container() -> Value {
    let mapping = [
        ("containerPort", whole(), "The port in the container. Default: the same as on the node."),
        ("hostPort", whole(), "The port on the node; 0 means any. Default: on a bridge 0, on the cluster network none."),
        ("networkNames", list(text()), "At most one. Every name means the cluster network."),
    ];
    let mappings = list(object(port("servicePort").into_iter().chain(mapping)));
    let docker = [
        ("privileged", boolean(), "Whether root in the container is root of the node."),
        pull_config(),
        ("portMappings", mappings.clone(), "Older form of container.portMappings."),
    ];
    let never = v2::container::UNSUPPORTED.map(|(name, _)| name);
    let container = object([
        ("type", words("DOCKER MESOS"), "Both run in the same way."),
        ("docker", unsupported(object(image().into_iter().chain(docker)), &never), "The image and how it runs."),
        ("portMappings", mappings, "The ports of an app on the cluster network or on a bridge."),
        app_volumes(),
    ]);
    unsupported(unsupported(container, &never), &["pullConfig"])
}

fn app_volumes() -> Member {
    let options =
        object([("type", words("root"), "The kind of disk. drover has only this one."), ("size", size(), "Its limit in MiB.")]);
    let persistent = object([(
        "persistent",
        unsupported(options, &v2::persistent::UNSUPPORTED),
        "Marathon's spelling of a volume. containerPath is its name, which another entry can have as its hostPath.",
    )]);
    let (name, mut list, description) = volumes(&["external"]);
    list["items"]["properties"]["secret"] = secret()["properties"]["secret"].clone();
    list["items"]["properties"]["persistent"] = persistent["properties"]["persistent"].clone();
    (name, list, description)
}

#[rustfmt::skip]
fn volume() -> Value {
    let mut volume = object([
        ("name", text(), "Its name among the volumes of the app or job. Another name is another volume."),
        ("path", text(), "Where the task sees it. Without an image, a relative path is in the task's directory."),
        ("size", size(), "Its limit, which also counts as disk for placement: \"10G\", or a number of MiB. Default: none."),
        ("of", word(), "The app or job of the same group whose volume is mounted. The task runs on that node."),
        ("readOnly", boolean(), "Whether the task may only read it. Then it can run beside the task that writes it."),
        ("shared", boolean(), "Whether all instances, and the apps and jobs that set this too, write one volume together."),
        ("subPath", text(), "With an image: the file or directory in the volume that is mounted. Default: the whole volume."),
    ]);
    volume["required"] = json!(["name", "path"]);
    volume
}

fn job_container() -> Value {
    let name = |member| (member, text(), "Every name means the cluster network.");
    let info = unsupported(object([name("name"), ("protocol", words("IPv4"), "The only one.")]), &["labels", "portMappings"]);
    let members = [
        ("type", words("DOCKER MESOS docker mesos"), "Both run in the same way."),
        name("networkName"),
        ("networkInfos", list(info), "Chronos' spelling of the cluster network."),
        volumes(&["external"]),
        pull_config(),
    ];
    object(image().into_iter().chain(members))
}

fn secret() -> Value {
    required(object([("secret", text(), "The path of a secret; it may be relative to the group.")]), "secret")
}

fn secret_template() -> Value {
    required(
        object([("template", text(), "A text with ${secret.NAME}, or percent-encoded with ${secret.NAME|url}.")]),
        "template",
    )
}

fn pull_config() -> Member {
    ("pullConfig", secret(), "A secret with credentials for the registry, in the form of Docker's config.json.")
}

fn image() -> [Member; 4] {
    let parameter = object([("key", text(), "The option, without dashes."), ("value", word(), "Its value.")]);
    [
        ("image", text(), "Longer form of the image of the app or job."),
        ("forcePullImage", boolean(), "Whether to ask the registry before each start."),
        ("network", words("HOST BRIDGE USER NONE"), "Older spelling of network. USER is the cluster network."),
        ("parameters", list(parameter), "Some options of docker run, such as shm-size."),
    ]
}

fn volumes(other_kinds: &[&str]) -> Member {
    let volume = object([
        ("containerPath", text(), "The path in the container."),
        ("hostPath", text(), "A path of the node, or a relative one in the task's directory."),
        ("mode", words("RO RW"), "Read-only or writable. An app must set it; for a job the default is RW."),
    ]);
    ("volumes", list(unsupported(volume, other_kinds)), "Paths of the node in the container.")
}

/// `number` is the member with the service port.
fn port(number: &'static str) -> [Member; 4] {
    [
        (number, whole(), "The service port, on which edges serve it. Default: drover assigns one."),
        ("protocol", words("tcp udp udp,tcp tcp,udp"), "Default: tcp."),
        ("name", text(), "If it is http, $PORT_HTTP contains the port."),
        ("labels", map(word()), "Labels of the port."),
    ]
}

fn unsupported(object: Value, names: &[&str]) -> Value {
    with_deprecated(object, names, "Not supported; it must be empty.")
}

fn ignored(object: Value, names: &[&str]) -> Value {
    with_deprecated(object, names, "Accepted, so that a definition from the API can be applied.")
}

fn with_deprecated(mut object: Value, names: &[&str], description: &str) -> Value {
    for name in names {
        let member = &mut object["properties"][*name];
        if member.is_null() {
            *member = json!({ "deprecated": true, "description": description });
        }
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::Search;
    use crate::read::{Dialect, Reading};
    use crate::validation::ValidationErrors;
    use drover_core::model::time::Timestamp;
    use serde_json::Map;
    use std::collections::BTreeSet;

    /// The last of the alternatives, which has the most members.
    fn fullest(schema: &Value) -> &Value {
        schema["anyOf"].as_array().and_then(|all| all.last()).unwrap_or(schema)
    }

    /// A value that has every member of the schema. Where the schema says nothing about a member, it is an object, so that the test
    /// sees if the reader looks into it.
    fn example(schema: &Value) -> Value {
        let schema = fullest(schema);
        match (schema["type"].as_str(), schema["properties"].as_object(), schema["enum"].as_array()) {
            (_, Some(members), _) => members.iter().map(|(name, member)| (name.clone(), example(member))).collect(),
            (.., Some(words)) => words.last().unwrap().clone(),
            (Some("array"), ..) => json!([example(&schema["items"])]),
            _ => json!({ "any": 1 }),
        }
    }

    /// Returns the number of objects that were compared.
    fn compare(schema: &Value, value: &Value, reading: &Reading, path: &str) -> usize {
        let schema = fullest(schema);
        match value {
            Value::Array(items) => compare(&schema["items"], &items[0], reading, path),
            Value::Object(members) => {
                let described = schema["properties"].as_object().into_iter().flat_map(Map::keys);
                let described: BTreeSet<&str> = described.map(String::as_str).collect();
                assert_eq!(described, reading.asked.names(members), "the schema and the reader differ at {path}");
                let inner =
                    |name: &&str| compare(&schema["properties"][*name], &members[*name], reading, &format!("{path}/{name}"));
                described.iter().map(inner).sum::<usize>() + usize::from(!described.is_empty())
            }
            _ => 0,
        }
    }

    #[test]
    fn the_schemas_have_the_members_of_the_reader_at_every_depth() {
        let (mut document, reading) = (example(&app()), Reading::own(Dialect::Marathon));
        // The reader looks into only one of two spellings.
        document["container"]["docker"]["portMappings"].take();
        let at = reading.root(&document, String::new());
        v2::definition::read(&at, None, v2::definition::Mode::Apply, &|_| None, &mut ValidationErrors::default());
        assert!(compare(&app(), &document, &reading, "app") >= 13);
        let (mut document, reading) = (example(&job()), Reading::own(Dialect::Chronos));
        document["env"].take();
        chronos::definition::read_in(&reading, &document, chronos::Kind::Scheduled, None, Timestamp(0), &mut Search::default())
            .unwrap_err();
        assert!(compare(&job(), &document, &reading, "job") >= 5);
        let (document, reading) = (example(&notifier()), Reading::own(Dialect::Chronos));
        crate::notifier::read(&reading.root(&document, String::new()), &mut ValidationErrors::default());
        assert!(compare(&notifier(), &document, &reading, "notifier") >= 6);
    }
}
