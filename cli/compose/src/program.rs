//! What a service runs, and how: its image, command, environment, rights and health check.

use crate::app::App;
use crate::field::{Field, number};
use crate::words;
use serde_json::{Value, json};

/// Limits that a unit with an image can have.
const ULIMITS: [&str; 4] = ["core", "memlock", "nofile", "stack"];

/// Compose never stops a container that is slow to start, and drover replaces it after its grace period. So that is at least drover's default.
const GRACE_SECONDS_MIN: f64 = 300.0;
const GRACE_SECONDS_MAX: f64 = 86400.0;

pub(crate) fn translate(service: &Field<'_>, app: &mut App) {
    image(service, app);
    command(service, app);
    app.set("user", user(&service.member("user")));
    for (name, value) in service.member("environment").members() {
        value.text().into_iter().for_each(|text| app.0["env"][name] = text.into());
    }
    for (key, parameter) in [("working_dir", "workdir"), ("hostname", "hostname")] {
        app.parameter(parameter, service.member(key).word());
    }
    for (key, parameter) in [("init", "init"), ("read_only", "read-only")] {
        app.parameter(parameter, service.member(key).is_true().then(|| "true".to_owned()));
    }
    app.parameter("shm-size", service.member("shm_size").bytes().filter(|bytes| *bytes > 0.0).map(|bytes| bytes.to_string()));
    app.set("unit.KillSignal", service.member("stop_signal").word().map(|signal| signal_name(&signal)));
    app.set("taskKillGracePeriodSeconds", service.member("stop_grace_period").seconds().map(number));
    rights(service, app);
    namespaces(service, app);
    ulimits(&service.member("ulimits"), app);
    health_check(&service.member("healthcheck"), app);
}

fn image(service: &Field<'_>, app: &mut App) {
    let (image, build) = (service.member("image"), service.member("build"));
    // Compose knows the context, the arguments and the target of the build.
    let name = words::join(&[service.path.strip_prefix("services.").unwrap_or_default().to_owned()]);
    let commands = format!("docker compose build {name} && docker compose push {name}");
    match (image.word(), build.is_set()) {
        (None, true) => {
            build.refuse(format!("drover builds no images; add image: REGISTRY/NAME:TAG to the service, and run: {commands}"))
        }
        (None, false) => image.refuse("is missing"),
        (Some(_), true) => build.report(format!("has no effect: the nodes pull the image, so first run: {commands}")),
        (Some(_), false) => {}
    }
    app.set("image", image.word());
    let policy = service.member("pull_policy");
    match policy.word().as_deref() {
        None | Some("missing" | "if_not_present") => {}
        Some("always") => app.set("container.docker.forcePullImage", true),
        Some(_) => policy.report("has no effect: a node pulls an image that it lacks"),
    }
    if service.member("platform").word().is_some() {
        service.member("platform").report("has no effect: each node pulls the image for its own processor");
    }
}

/// Unset variables leave `1000:` or `:`. Docker takes a missing user for root, and a missing group for that of the user.
fn user(at: &Field<'_>) -> Option<String> {
    let mut user = at.word()?;
    if user.starts_with(':') {
        at.report("has no user before its colon, which means root, as in Docker");
        user.insert(0, '0');
    }
    Some(user.trim_end_matches(':').to_owned())
}

/// Docker takes a program as the entry point, and its further words as the first arguments.
fn command(service: &Field<'_>, app: &mut App) {
    let mut args = words_of(&service.member("command")).unwrap_or_default();
    if let Some(entrypoint) = words_of(&service.member("entrypoint")) {
        args.splice(..0, entrypoint.into_iter().skip_while(String::is_empty));
        match args.is_empty() {
            true => service.member("entrypoint").refuse("is empty, so the service needs a command"),
            false => app.parameter("entrypoint", Some(args.remove(0))),
        }
    } else if args.is_empty() && service.member("command").is_set() {
        service.member("command").report("is empty, so that of the image is used; set entrypoint to run without it");
    }
    app.set("args", Some(args).filter(|args| !args.is_empty()));
}

fn words_of(at: &Field<'_>) -> Option<Vec<String>> {
    let Some(line) = at.value.as_str() else { return at.is_set().then(|| at.texts()) };
    let Some((words, is_cut)) = words::split(line) else {
        at.refuse("has a quote or a parenthesis that cannot be read; write it as a list");
        return None;
    };
    if is_cut {
        at.report("ends before its first ; & | < or >, as in Compose, which uses no shell; write [sh, -c, \"…\"]");
    }
    Some(words)
}

fn signal_name(signal: &str) -> String {
    let signal = signal.to_ascii_uppercase();
    if signal.starts_with("SIG") || signal.parse::<u8>().is_ok() { signal } else { format!("SIG{signal}") }
}

fn rights(service: &Field<'_>, app: &mut App) {
    if service.member("privileged").is_true() {
        app.set("container.docker.privileged", true);
        service.member("privileged").report("only nodes that list the app in [agent.tasks] privileged run it");
    } else {
        for (key, parameter) in [("cap_drop", "cap-drop"), ("cap_add", "cap-add")] {
            for at in service.member(key).items() {
                match at.text() {
                    // Images of VPNs ask for it in case the kernel lacks their module.
                    Some(name) if key == "cap_add" && name.to_ascii_uppercase().ends_with("SYS_MODULE") => {
                        at.report("has no effect: only a privileged service loads kernel modules; load them on the nodes");
                    }
                    name => app.parameter(parameter, name),
                }
            }
        }
    }
    for (name, value) in service.member("sysctls").members() {
        app.parameter("sysctl", Some(format!("{name}={}", value.text().unwrap_or_default())));
    }
}

fn namespaces(service: &Field<'_>, app: &mut App) {
    for key in ["pid", "ipc", "uts", "cgroup", "userns_mode"] {
        let at = service.member(key);
        match (key, at.word().as_deref()) {
            (_, None | Some("private")) | ("ipc", Some("shareable")) => {}
            ("pid", Some("host")) if service.member("privileged").is_true() => app.parameter("pid", at.word()),
            ("pid", Some("host")) => {
                at.refuse("is not supported without privileged: true; an app without an image sees the node")
            }
            ("ipc", Some("host")) => at.refuse("is not supported: remove it, and set shm_size for more shared memory"),
            _ => at.refuse("is not supported: a container has namespaces of its own; an app without an image sees the node"),
        }
    }
}

fn ulimits(at: &Field<'_>, app: &mut App) {
    let amount =
        |at: &Field<'_>| at.integer().map(|amount| if amount < 0 { "infinity".to_owned() } else { amount.to_string() });
    for (name, limit) in at.members() {
        let value = match limit.value {
            Value::Object(members) => match (
                amount(&limit.member("soft")),
                amount(&limit.member("hard")),
                members.keys().filter(|key| !key.starts_with("x-")).count(),
            ) {
                (Some(soft), Some(hard), 2) => Some(format!("{soft}:{hard}")),
                _ => {
                    limit.refuse("must be a number, or have soft and hard");
                    None
                }
            },
            _ => amount(&limit),
        };
        match ULIMITS.contains(&name) {
            true => app.set(&format!("unit.Limit{}", name.to_ascii_uppercase()), value),
            false => limit.report(format!("has no effect: there are {}, and pids_limit", ULIMITS.join(", "))),
        }
    }
}

fn health_check(at: &Field<'_>, app: &mut App) {
    let test = at.member("test");
    if !at.is_set() || at.member("disable").is_true() {
        return;
    }
    let words = test.value.as_str().map_or_else(|| test.texts(), |line| vec!["CMD-SHELL".to_owned(), line.to_owned()]);
    let line = match words.split_first().map(|(kind, rest)| (kind.as_str(), rest)) {
        None => return at.report("has no effect without test: drover does not run the HEALTHCHECK of an image"),
        Some(("NONE", _)) => return,
        Some(("CMD", words @ [_, ..])) => words::join(words),
        // The shell takes further words as its arguments.
        Some(("CMD-SHELL", [line])) => line.clone(),
        Some(("CMD-SHELL", words @ [_, ..])) => format!("/bin/sh -c {}", words::join(words)),
        Some(_) => return test.refuse("must start with CMD, CMD-SHELL or NONE, and have a command"),
    };
    let seconds = |key, default| at.member(key).seconds().filter(|seconds| *seconds > 0.0).unwrap_or(default);
    let (interval, retries) = (seconds("interval", 30.0), at.member("retries").count().filter(|count| *count > 0).unwrap_or(3));
    let grace = (seconds("start_period", 0.0) + interval * f64::from(retries)).clamp(GRACE_SECONDS_MIN, GRACE_SECONDS_MAX);
    let check = json!({
        "protocol": "COMMAND",
        "command": {"value": line},
        "intervalSeconds": number(interval.ceil()),
        "timeoutSeconds": number(seconds("timeout", 30.0).ceil()),
        "maxConsecutiveFailures": retries,
        "gracePeriodSeconds": number(grace.ceil()),
        "delaySeconds": 0,
    });
    app.push("healthChecks", check);
}
