//! Requests to `/drover/v1/apply` and `/drover/v1/plan`.

use crate::context::CommandContext;
use crate::definitions::documents::{Documents, Protected};
use crate::exit::{Exit, Failure};
use drover_api::drover::{ApplyRequest, SecretValue, code};
use drover_api::routes::{Call, Target};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The remedy for files that are too large for one request.
pub(crate) const TOO_LARGE_REMEDY: &str =
    "raise [master.limits] proposal on all masters, or divide the files among several owners (--owner)";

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

/// Sends the request to `/apply` or `/plan`. Errors name the file and the app or job.
pub(crate) async fn send<C: Call<Request = ApplyRequest, Response: DeserializeOwned> + Clone>(
    context: &CommandContext,
    target: Target<C>,
    documents: &Documents,
    request: &ApplyRequest,
) -> Result<C::Response, Failure> {
    let mut result = context.client.send(target.clone(), request).await.and_then(|reply| reply.decode());
    // Every service of Compose has this field, which needs cluster version 13.
    let names_field = |failure: &Failure| failure.because.iter().any(|line| line.contains("portVariables"));
    if let Some(project) = documents.project.as_ref().filter(|_| result.as_ref().is_err_and(names_field)) {
        let mut request = request.clone();
        let ids: BTreeSet<_> = project.translation.apps.values().filter_map(|app| app["id"].as_str()).collect();
        request.apps.iter_mut().filter(|app| app["id"].as_str().is_some_and(|id| ids.contains(id))).for_each(for_version_12);
        context.screen.notice("below cluster version 13, services are restarted after every exit, and get PORT and HOST");
        result = context.client.send(target, &request).await.and_then(|reply| reply.decode());
    }
    result.map_err(|mut failure| {
        let lines = failure.because.iter().map(|line| documents.with_source(line));
        failure.because = lines.collect();
        // A leader of an earlier release does not support these. The next leader may.
        for (member, what) in [("owner", "owners"), ("notifiers", "notifiers"), ("secrets", "secrets")] {
            if failure.because.iter().chain([&failure.error]).any(|line| line.contains(&format!("unknown field `{member}`"))) {
                let error = format!("the release of the leader does not support {what}; nothing was changed");
                return Failure { exit: Exit::Unavailable, error, ..failure };
            }
        }
        if failure.code.as_deref() == Some(code::BAD_REQUEST) {
            failure = Failure { exit: Exit::Usage, error: "the files are invalid; nothing was changed".to_owned(), ..failure };
        }
        // Applying the files in parts is no solution: with an owner, each part would delete the rest.
        if failure.code.as_deref() == Some(code::LIMIT) && failure.exit == Exit::Usage {
            failure = failure.remedy(TOO_LARGE_REMEDY);
        }
        failure
    })
}
