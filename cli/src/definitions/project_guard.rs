//! Rejects the plan of a Compose project if it loses what its files do not show. A project gets its owner, and a volume its app, without
//! the user naming them.

use crate::client::own_code;
use crate::context::CommandContext;
use crate::definitions::documents::Documents;
use crate::definitions::project_volumes;
use crate::exit::{Exit, Failure};
use drover_api::drover::{ChangeKind, Plan};

/// `is_owner_implied`: the owner is the name of the project, which is often only that of a directory.
pub(crate) async fn check(
    context: &CommandContext,
    documents: &Documents,
    plan: &Plan,
    is_owner_implied: bool,
) -> Result<(), Failure> {
    let Some(project) = documents.project.as_ref().map(|project| &project.translation.name) else { return Ok(()) };
    let group = format!("/{project}/");
    let failure = |error: &str, because| Failure { because, ..Failure::new(Exit::Usage, error).code(own_code::BAD_FILE) };

    let keeps_any = plan.changes.iter().any(|change| matches!(change.change, ChangeKind::Update | ChangeKind::None));
    let removed = plan.changes.iter().filter(|change| is_owner_implied && change.change == ChangeKind::Remove);
    let foreign = removed.filter(|change| !keeps_any || !change.name.starts_with(&group));
    let because: Vec<String> = foreign.map(|change| format!("{} would be removed", change.name)).collect();
    if !because.is_empty() {
        return Err(failure(&format!("other files seem to use the owner {project}; nothing was changed"), because)
            .remedy(format!("choose another --project-name, or confirm the removal with --owner {project}")));
    }

    let mut owned: Vec<(&str, &str)> = Vec::new();
    for (id, app) in &documents.apps {
        let own = app["volumes"].as_array().into_iter().flatten().filter(|volume| volume["of"].is_null());
        owned.extend(own.filter_map(|volume| Some((id.as_str(), volume["name"].as_str()?))));
    }
    if owned.is_empty() {
        return Ok(());
    }
    let volumes = project_volumes::list(context, project).await?;
    let exists = |app: &str, name: &str| volumes.iter().any(|volume| volume.app.as_deref() == Some(app) && volume.name == name);
    let mut because = Vec::new();
    for volume in &volumes {
        let Some(old) = volume.app.as_deref() else { continue };
        let is_left = !owned.contains(&(old, volume.name.as_str()));
        let heirs = owned.iter().filter(|(app, name)| is_left && *name == volume.name && !exists(app, name));
        because
            .extend(heirs.map(|(app, name)| format!("the data is in {}, and {app}:{name} would be empty", volume.reference)));
    }
    if because.is_empty() {
        return Ok(());
    }
    Err(failure("a volume would go to another app without its data; nothing was changed", because).remedy(
        "keep the service that has it, copy it first with drover volumes export and drover volumes import, \
         or give the empty volume another name",
    ))
}
