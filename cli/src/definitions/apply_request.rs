//! Requests to `/drover/v1/apply` and `/drover/v1/plan`.

use crate::context::CommandContext;
use crate::definitions::documents::{Documents, Protected};
use crate::exit::{Exit, Failure};
use drover_api::drover::{ApplyRequest, SecretValue, code};
use drover_api::routes::{self, Call, Target};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The remedy for files that are too large for one request.
pub(crate) const TOO_LARGE_REMEDY: &str =
    "raise [master.limits] proposal on all masters, or divide the files among several owners (--owner)";

/// The cluster version that has the fields which every service of Compose gets.
const COMPOSE_VERSION: u32 = 13;

/// The first cluster version with `restart = "never"`, a number of restarts, `nocopy` and `egress`.
const ALL_FIELDS_VERSION: u32 = 14;

/// The owner of the apps and jobs in the files.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct OwnerArgs {
    /// Owner of the apps and jobs in the files; its other apps and jobs are deleted
    #[arg(long, value_name = "NAME", requires = "named")]
    pub(crate) owner: Option<String>,
    /// Take over apps and jobs of other owners
    #[arg(long, requires = "owner")]
    pub(crate) take_over: bool,
    /// Whether the owner is the name of a Compose project, and not an argument.
    #[arg(skip)]
    pub(crate) is_implied: bool,
}

impl OwnerArgs {
    /// Without `--owner`, a Compose project is its own.
    pub(crate) fn or_of(self, documents: &Documents) -> Self {
        Self { is_implied: self.owner.is_none(), owner: self.owner.or_else(|| documents.own_owner()), ..self }
    }

    /// What must not be removed. Without an owner nothing is.
    pub(crate) fn protected(&self, documents: &Documents) -> Protected {
        if self.owner.is_some() { documents.protected() } else { Protected::default() }
    }
}

/// The request for all definitions.
pub(crate) fn request_of(documents: &Documents, force: bool, owner: &OwnerArgs) -> ApplyRequest {
    ApplyRequest {
        apps: documents.apps.values().cloned().collect(),
        jobs: documents.jobs.iter().map(|(_, job)| job.clone()).collect(),
        notifiers: documents.notifiers.values().cloned().collect(),
        secrets: documents.secrets().map(|(name, secret)| (name.clone(), json!(SecretValue::of(&secret.value)))).collect(),
        force,
        owner: owner.owner.clone(),
        take_over: owner.take_over,
        keep_files: documents.choices.keep_file.clone(),
        overwrite_files: documents.choices.overwrite_file.clone(),
        ..ApplyRequest::default()
    }
}

/// Gives a service of Compose the definition that release 0.1.0 has made of it.
fn for_version_12(app: &mut Value) {
    // With a published port drover sets both to those of the node, and many programs would listen there.
    if let Some(port) = app.pointer("/container/portMappings/0/containerPort").map(Value::to_string) {
        for (name, value) in [("PORT", port.as_str()), ("HOST", "0.0.0.0")] {
            if app["env"].is_null() || app["env"].as_object().is_some_and(|env| !env.contains_key(name)) {
                app["env"][name] = value.into();
            }
        }
    }
    if let Some(members) = app.as_object_mut() {
        members.retain(|name, _| !["aliases", "stableAddress", "portVariables", "restart"].contains(&name.as_str()));
    }
}

/// Gives a service of Compose the `restart` that release 0.2.0 has given it, which has no limit.
fn for_version_13(app: &mut Value) {
    match app["restart"].as_str() {
        Some(restart) if restart.starts_with("always:") => app["restart"] = "always".into(),
        Some(restart) if restart == "never" || restart.starts_with("on-failure:") => app["restart"] = "on-failure".into(),
        _ => {}
    }
}

/// Sends the request to `/apply` or `/plan`. Errors name the file and the app or job.
pub(crate) async fn send<C: Call<Request = ApplyRequest, Response: DeserializeOwned> + Clone>(
    context: &CommandContext,
    target: Target<C>,
    documents: &Documents,
    request: &ApplyRequest,
) -> Result<C::Response, Failure> {
    let mut result = context.client.send(target.clone(), request).await.and_then(|reply| reply.decode());
    let is_rejected =
        result.as_ref().is_err_and(|failure| matches!(failure.code.as_deref(), Some(code::BAD_REQUEST | code::VERSION)));
    // Without a status, the rejection is reported.
    if let Some(project) = documents.project.as_ref().filter(|_| is_rejected)
        && let Ok(status) = context.client.read(routes::ShowStatus::at()).await
        && status.version < ALL_FIELDS_VERSION
    {
        let (convert, notice): (fn(&mut Value), _) = match status.version < COMPOSE_VERSION {
            true => {
                (for_version_12, "below cluster version 13, services are restarted after every exit, and get PORT and HOST")
            }
            false => (for_version_13, "below cluster version 14, services are restarted after every failure"),
        };
        let mut earlier = request.clone();
        let ids: BTreeSet<_> = project.translation.apps.values().filter_map(|app| app["id"].as_str()).collect();
        let internal = project.translation.internal.iter().filter_map(|name| project.translation.apps.get(name));
        let internal: Vec<&Value> = internal.map(|app| &app["id"]).collect();
        let mut notices = BTreeSet::new();
        for app in earlier.apps.iter_mut().filter(|app| app["id"].as_str().is_some_and(|id| ids.contains(id))) {
            let volumes = app.get_mut("volumes").and_then(Value::as_array_mut).into_iter().flatten();
            if volumes.filter_map(|volume| volume.as_object_mut()?.remove("nocopy")).count() > 0 {
                notices.insert("below cluster version 14, an empty volume gets the files that the image has at its path");
            }
            if internal.contains(&&app["id"]) && app.as_object_mut().and_then(|members| members.remove("egress")).is_some() {
                notices.insert("below cluster version 14, services on internal networks reach the outside");
            }
            let before = app.clone();
            convert(app);
            notices.extend((*app != before).then_some(notice));
        }
        if !notices.is_empty() {
            notices.into_iter().for_each(|notice| context.screen.notice(notice));
            result = context.client.send(target, &earlier).await.and_then(|reply| reply.decode());
        }
    }
    let Err(mut failure) = result else { return result };
    let faults = std::mem::take(&mut failure.faults);
    failure.because.extend(faults.iter().map(|fault| documents.with_source(fault)));
    // An old leader cannot decode a request with members that it lacks. The next leader may.
    if faults.iter().any(|fault| fault.path == "/")
        && let Some(old) = context.client.old_masters().await
    {
        return Err(Failure { exit: Exit::Unavailable, error: format!("{}; nothing was changed", old.error), ..old.clone() });
    }
    if failure.code.as_deref() == Some(code::BAD_REQUEST) {
        failure = Failure { exit: Exit::Usage, error: "the files are invalid; nothing was changed".to_owned(), ..failure };
    }
    // Applying the files in parts is no solution: with an owner, each part would delete the rest.
    if failure.code.as_deref() == Some(code::LIMIT) && failure.exit == Exit::Usage {
        failure = failure.remedy(TOO_LARGE_REMEDY);
    }
    Err(failure)
}
