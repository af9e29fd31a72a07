//! The secrets whose values a Compose project has. The masters reject definitions that name a missing secret, so the client sets them first.

use crate::context::CommandContext;
use crate::documents::Documents;
use crate::exit::Failure;
use crate::warning::warn;
use drover_api::drover::{SecretChange, SecretOutcome, SecretValue};
use drover_api::routes;
use serde_json::{Value, json};

/// The documents for a plan, if they name secrets that only `apply` would create. An empty file stands for each.
pub(crate) async fn without_missing(context: &CommandContext, documents: &Documents) -> Option<Documents> {
    documents.secrets().next()?;
    // Without a master the plan fails too, and says why.
    let existing = context.client.read(routes::ListSecrets::at()).await.ok()?.secrets;
    let is_missing = |name: &str| !existing.iter().any(|secret| secret.name == name);
    let mut planned = documents.clone();
    let files = planned.apps.values_mut().filter_map(|app| app.get_mut("files").and_then(Value::as_array_mut)).flatten();
    for file in files {
        if file["secret"].as_str().is_some_and(|name| is_missing(name) && documents.secrets().any(|(own, _)| own == name)) {
            *file = json!({"path": file["path"], "text": ""});
        }
    }
    Some(planned)
}

/// Says what a plan cannot show.
pub(crate) fn print_planned(context: &CommandContext, documents: &Documents) {
    for (name, _) in documents.secrets() {
        context.screen.notice(&format!("apply sets the secret {name}; if its value is new, its apps are deployed"));
    }
}

/// Sets them. A value that a secret already has changes nothing.
pub(crate) async fn set(context: &CommandContext, documents: &Documents) -> Result<(), Failure> {
    for (name, secret) in documents.secrets() {
        let reply = context.client.send(routes::SetSecret::at(name.as_str()), &SecretValue::of(&secret.value)).await?;
        let change: SecretChange = reply.decode()?;
        warn(&context.screen, &change.warnings);
        if change.change != SecretOutcome::Unchanged {
            context.screen.notice(&format!("set secret {name}, version {}", change.secret.version));
        }
    }
    Ok(())
}
