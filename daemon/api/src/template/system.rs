//! Reads and checks `system` of an app or a job, and `service` and `app` of a job.

use crate::read::JsonField;
use crate::validation::ValidationErrors;
use drover_core::model::apps::app::App;
use drover_core::model::cluster::permissions::overlaps;
use drover_core::model::ids::{AppId, GroupId};
use drover_core::model::jobs::job::Job;
use drover_core::model::tasks::container::Network;
use drover_core::model::tasks::image::{Container, ContainerKind, SANDBOX};
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::store_paths::is_whole_path;
use drover_core::model::tasks::system::{STATE_DIRECTORY, Service, is_variable_name, service_name};
use drover_core::model::tasks::task::Program;
use drover_core::model::tasks::template::Template;
use drover_core::model::time::Millis;
use drover_core::model::volumes::volume::VolumeRequest;
use std::collections::BTreeMap;

const MEM_BYTES: u64 = 512 << 20;

/// Longer than the two minutes that NixOS gives PostgreSQL.
const KILL_GRACE: Millis = Millis::from_secs(150);

/// What drover itself puts into a system.
const OWN_PATHS: [&str; 4] = ["/nix/store", "/run/drover", "/run/systemd", "/etc/machine-id"];

/// The member `system` of the app or job `at`. Neither Marathon nor Chronos has one, so anything else of that name is ignored in their APIs.
pub(crate) fn member<'a>(at: &JsonField<'a>) -> Option<JsonField<'a>> {
    let is_meant = at.is_own() || at.value["system"].as_str().is_some_and(|text| text.starts_with("/nix/store/"));
    is_meant.then(|| at.get("system"))?
}

/// Turns a container that was read with the member `system` in place of its image into that system.
pub(super) fn complete(system: &JsonField<'_>, container: &mut Container, errors: &mut ValidationErrors) {
    if system.value.as_str().is_some_and(|text| !is_whole_path(text)) {
        system.error(errors, "must be a whole path of the Nix store, such as /nix/store/HASH-nixos-system-git");
    }
    (container.source.is_system, container.kind) = (true, ContainerKind::Mesos);
}

/// Gives a definition that becomes a system its defaults. Returns its volumes.
pub(crate) fn set_defaults(at: &JsonField<'_>, reserved: &mut Scalars, kill_grace: &mut Option<Millis>) -> Vec<VolumeRequest> {
    if at.get("mem").is_none() {
        reserved.mem_bytes = MEM_BYTES;
    }
    kill_grace.get_or_insert(KILL_GRACE);
    vec![VolumeRequest { name: "var".to_owned(), path: STATE_DIRECTORY.to_owned(), ..VolumeRequest::default() }]
}

/// Reads `service` and `app` of the job `at`. In Chronos' API they stay unknown members of a job with a program.
pub(crate) fn read_service(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Box<Service>> {
    let is_blank = |pointer| at.value.pointer(pointer).is_none_or(|value| value.is_null() || value == "");
    let has_program = !is_blank("/command") || !is_blank("/container/image");
    if !at.is_job() || (has_program && !at.is_own()) {
        return None;
    }
    let (service, app) = (at.get("service"), at.get("app"));
    let unit = match (&service, &app) {
        (None, None) => return None,
        (None, Some(app)) => {
            app.error(errors, "needs 'service', the unit that a run starts in that app");
            None
        }
        (Some(service), _) => {
            service.text(errors).and_then(|text| service_name(text).map_err(|why| service.error(errors, why)).ok())
        }
    };
    let group = at.value["group"].as_str().and_then(|group| GroupId::parse(group).ok()).unwrap_or_else(GroupId::root);
    let app = app.map(|app| {
        let id = app.text(errors).and_then(|text| AppId::resolve(text, &group).map_err(|bad| app.error(errors, bad.0)).ok());
        // Any valid id, so that there is no second error.
        id.unwrap_or_else(|| {
            AppId::resolve("app", &group).unwrap_or_else(|_| AppId::parse("/app").expect("/app is a valid id"))
        })
    });
    Some(Box::new(Service { unit: unit.unwrap_or_default(), app, instance: None }))
}

/// Checks the complete app at `path`.
pub(crate) fn check_app(app: &App, path: &str, errors: &mut ValidationErrors) {
    check(app.template(), &app.env, path, errors);
    if app.template().system().is_none() {
        return;
    }
    if app.before_deploy.is_some() {
        errors.push(&format!("{path}/beforeDeploy"), "must be left out with 'system': make the command a unit of the system");
    }
    for (list, all) in [("init", &app.options.init), ("sidecars", &app.options.sidecars)] {
        for (index, _) in all.iter().enumerate().filter(|(_, one)| one.is_like_app(true)) {
            let why =
                "cannot run in a system: make it a unit there, give it an 'image', or run it on the node with image = \"\"";
            errors.push(&format!("{path}/{list}({index})"), why);
        }
    }
}

/// Checks a complete job.
pub(crate) fn check_job(job: &Job, errors: &mut ValidationErrors) {
    let (template, options) = (job.template(), &job.options);
    check(template, &job.env, "", errors);
    let Some(app) = options.app_of_service() else {
        match (template.system(), &options.service) {
            (Some(_), None) => errors.push("/system", "needs 'service', the unit that a run starts in it"),
            (None, Some(_)) => errors.push("/service", "needs 'app' or 'system', which has that unit"),
            _ => {}
        }
        return;
    };
    if let Some(group) = options.group.as_ref().filter(|group| !group.contains(app) && group.as_str() != app.as_str()) {
        errors.push("/app", format!("must be in the job's group, {group}"));
    }
    let others = [
        ("a command", job.program != Program::Argv(Vec::new())),
        ("an image or a system", job.container.is_some()),
        ("a user", job.user.is_some()),
        ("variables", !job.env.is_empty() || !options.secret_env.is_empty()),
        ("'files'", !options.files.is_empty()),
        ("'fetch'", !options.downloads.is_empty()),
        ("'volumes'", !options.volumes.is_empty()),
        // An image or a system brings a default network.
        ("'network'", options.network.is_some() && job.container.is_none()),
        ("devices", !options.devices.is_empty() || job.resources.gpus > 0),
        ("'unit'", !job.properties.is_empty()),
        ("'everyNode'", job.policies.every_node),
    ];
    for (what, _) in others.into_iter().filter(|(_, is_set)| *is_set) {
        errors.push("/app", format!("must not be combined with {what}: the service runs as its system defines it"));
    }
}

fn check(template: Template<'_>, env: &BTreeMap<String, String>, path: &str, errors: &mut ValidationErrors) {
    let options = template.options;
    let Some((image, container)) = template.system().and(template.image.zip(template.container_options())) else {
        for file in options.files.iter().filter(|file| file.owner.is_some()) {
            let why = "'owner' needs 'system'; other tasks get their files as their own user";
            errors.push(&format!("{path}/files"), format!("{}: {why}", file.path));
        }
        return;
    };
    let others = [
        ("'cmd' or 'args': make the program a unit of the system", *template.program != Program::Argv(Vec::new())),
        ("'user': each of its services has its own", template.user.is_some()),
        ("'tty'", options.has_terminal),
        ("'privileged' or 'parameters'", container.is_privileged || !container.parameters.is_empty()),
        ("'forcePullImage' or 'pullConfig'", image.source().force_pull || options.pull_secret.is_some()),
        ("the network 'none'", container.network == Network::None),
        ("KillSignal in 'unit': a system is shut down", template.properties.contains_key("KillSignal")),
    ];
    for (what, _) in others.into_iter().filter(|(_, is_set)| *is_set) {
        errors.push(&format!("{path}/system"), format!("must not be combined with {what}"));
    }
    for name in env.keys().chain(options.secret_env.keys()).filter(|name| !is_variable_name(name)) {
        errors.push(&format!("{path}/env/{name}"), "must have only letters, digits and '_', or systemd gives it to no service");
    }
    let mounts = [
        ("files", options.files.iter().map(|file| &file.path).collect::<Vec<_>>()),
        ("volumes", options.volumes.iter().map(|volume| &volume.path).collect()),
        ("scratch", options.scratch.iter().map(|mount| &mount.path).collect()),
        ("container/volumes", container.volumes.iter().map(|volume| &volume.container_path).collect()),
    ];
    for (member, target) in mounts.iter().flat_map(|(member, targets)| targets.iter().map(move |target| (member, target))) {
        let absolute = if target.starts_with('/') { target.trim_end_matches('/') } else { SANDBOX };
        if let Some(own) = OWN_PATHS.iter().find(|own| !absolute.is_empty() && overlaps(absolute, own)) {
            errors.push(&format!("{path}/{member}"), format!("{target}: must not be in or above {own}, which a system needs"));
        }
    }
}

#[cfg(test)]
mod tests;
