//! `drover plan`: shows what `drover apply` would do with the same files.

use crate::context::CommandContext;
use crate::definitions::apply_request::{OwnerArgs, request_of, send};
use crate::definitions::changes::{field_line, paint, without_variables};
use crate::definitions::documents::{self, Documents, FileChoices, Protected};
use crate::definitions::project_volumes;
use crate::definitions::sources::SourceArgs;
use crate::definitions::{copy_guard, node_losses, path_guard, project_guard, project_ports, spelling};
use crate::exit::{Exit, Failure};
use crate::screen::{Color, Style};
use crate::text;
use crate::warning::warn;
use drover_api::drover::{ApplyRequest, ChangeKind, FileChange, Plan, SubjectKind};
use drover_api::routes;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Shows each app and job of the files with the fields and contents that would change, the instances that would be replaced, and the nodes on which
they fit; with --owner also the apps and jobs that would be deleted. Changes nothing.

Exit code: 0 if nothing would change, 1 if something would, 2 or more after an error.
With --fits: 0 if everything fits, 5 if not.
With --without: 0 if everything would start again elsewhere, 3 if something would only wait for its data, 5 if anything else would stay
down, an app would lose all of several instances, or no majority of the masters or no edge would remain.

Examples:
  drover plan -f shop/
  drover plan --owner shop -f shop/
  drover plan -f compose.yaml
  drover plan --owner prod .#prod
  drover plan --without n2
  drover plan --without each -f shop/
  drover plan -f web.toml -o json | jq '.changes[].effect'")]
pub(crate) struct PlanArgs {
    #[command(flatten)]
    sources: SourceArgs,
    #[command(flatten)]
    owner: OwnerArgs,
    /// As if applied with --force
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    choices: FileChoices,
    /// Let the exit code say whether everything fits, in place of whether something would change
    #[arg(long, conflicts_with = "without")]
    fits: bool,
    /// Show what the loss of this node would cost, or of `each`, one at a time; after the change, if files are named
    #[arg(long, value_name = "NODE|each")]
    without: Option<String>,
}

/// `drover plan -f …`.
pub(crate) async fn run(context: &CommandContext, args: PlanArgs) -> Result<Exit, Failure> {
    context.name_cluster();
    let shown = async {
        if let Some(node) = args.without.as_deref().filter(|_| !args.sources.is_named()) {
            return node_losses::run(context, node, None).await;
        }
        let (mut documents, errors) = args.sources.read(&context.screen, args.owner.owner.is_some()).await?;
        documents.choices = args.choices;
        if errors.is_empty() {
            project_ports::complete(context, &mut documents, None).await?;
        }
        let documents = project_volumes::keep(context, &documents, &errors).await?;
        let owner = args.owner.clone().or_of(&documents);
        let plan = request(context, &documents, errors, args.force, &owner).await?;
        if let Some(node) = &args.without {
            let exit = node_losses::run(context, node, Some(&request_of(&documents, args.force, &owner))).await?;
            return if plan.fits == Some(false) { check_fit(&plan) } else { Ok(exit) };
        }
        show(context, &plan, &documents)?;
        if args.fits {
            return check_fit(&plan);
        }
        let is_same = plan.secrets.is_empty() && plan.changes.iter().all(|change| change.change == ChangeKind::None);
        Ok(if is_same { Exit::Ok } else { Exit::Changes })
    };
    // 1 means that something would change.
    shown.await.map_err(|failure: Failure| match failure.exit {
        Exit::Failed => Failure { exit: Exit::Usage, ..failure },
        _ => failure,
    })
}

fn check_fit(plan: &Plan) -> Result<Exit, Failure> {
    let names = text::listed(plan.unplaced.iter().take(5).map(String::as_str), plan.unplaced.len());
    match plan.fits {
        Some(true) => Ok(Exit::Ok),
        Some(false) => Err(Failure::new(Exit::CannotPlace, format!("not all tasks of {names} fit on the present nodes"))),
        None => Err(Failure::new(Exit::Failed, "it is unknown whether everything fits")
            .because("the change or the cluster is too large, or the masters are older than 0.3.0")),
    }
}

/// Requests a plan from the masters. If some files are invalid, the masters still check the other definitions, so that all errors are
/// reported together.
pub(crate) async fn request(
    context: &CommandContext,
    documents: &Documents,
    mut errors: Vec<String>,
    force: bool,
    owner: &OwnerArgs,
) -> Result<Plan, Failure> {
    if errors.is_empty() {
        return guarded(context, documents, &request_of(documents, force, owner), owner, &owner.protected(documents)).await;
    }
    // Without the owner: the definitions are incomplete, and the plan would delete the missing ones.
    let no_owner = OwnerArgs::default();
    let is_empty = documents.apps.is_empty() && documents.jobs.is_empty() && documents.notifiers.is_empty();
    // If no master responds, the errors in the files are reported nevertheless.
    if !is_empty
        && let Err(failure) = send(context, routes::Plan::at(), documents, &request_of(documents, force, &no_owner)).await
        && failure.exit == Exit::Usage
    {
        errors.extend(failure.because);
    }
    Err(documents::invalid_files(errors))
}

/// The plan of a request, unless it loses something that the files do not show.
pub(crate) async fn guarded(
    context: &CommandContext,
    documents: &Documents,
    request: &ApplyRequest,
    owner: &OwnerArgs,
    protected: &Protected,
) -> Result<Plan, Failure> {
    let plan = send(context, routes::Plan::at(), documents, request).await?;
    project_guard::check(context, documents, &plan, owner.is_implied).await?;
    path_guard::check(context, documents, &plan).await?;
    copy_guard::check(documents, &plan, request.force)?;
    protected.check(&plan).map(|()| plan)
}

/// Shows a plan. Its text has the names of fields that `documents` use, and its JSON those of the API.
pub(crate) fn show(context: &CommandContext, plan: &Plan, documents: &Documents) -> Result<(), Failure> {
    let screen = &context.screen;
    warn(&context.screen, &plan.warnings);
    let value = serde_json::to_value(plan).expect("it is plain data");
    let changing = plan.changes.iter().filter(|change| change.change != ChangeKind::None);
    let names: Vec<&str> = changing.map(|change| change.name.as_str()).collect();
    screen.object(&value, &names.join("\n"), || render(plan, documents, screen.out))?;
    screen.hint("nothing was changed: this is a plan");
    Ok(())
}

fn render(plan: &Plan, documents: &Documents, style: Style) -> String {
    let (mut out, definitions) = (String::new(), documents.by_name());
    for name in &plan.secrets {
        out.push_str(&format!("{} secret {name}\n", paint(style, ChangeKind::Update, "set")));
    }
    for change in &plan.changes {
        let (kind, file) = match change.kind {
            SubjectKind::Notifier => ("notifier", None),
            kind => (if kind == SubjectKind::Job { "job" } else { "app" }, definitions.get(change.name.as_str()).copied()),
        };
        let word = match change.change {
            ChangeKind::None => "unchanged",
            other => other.label(),
        };
        out.push_str(&format!("{} {kind} {}\n", paint(style, change.change, word), change.name));
        let fields = spelling::as_in(file, change.fields.clone());
        let fields = fields.into_iter().map(|field| field_line(&without_variables(field), style.arrow()));
        let files = change.files.iter().flat_map(|file| file_lines(file, style));
        fields.chain(files).chain(change.effect.iter().cloned()).for_each(|line| out.push_str(&format!("    {line}\n")));
    }
    out
}

/// The sizes of a content, and its difference. Control characters are escaped also in a pipe: they may be all that changes.
fn file_lines(file: &FileChange, style: Style) -> Vec<String> {
    let size = |bytes: Option<u64>| bytes.map_or_else(|| "(none)".to_owned(), |bytes| text::count(bytes, "byte"));
    let binary = if file.diff.is_none() && file.bytes_after.is_some() { ", binary" } else { "" };
    let head = format!("{}: {}{}{}{binary}", file.path, size(file.bytes_before), style.arrow(), size(file.bytes_after));
    let mut lines = vec![style.paint(Color::Bold, &head)];
    for line in file.diff.iter().flat_map(|diff| diff.split_terminator('\n')) {
        let mut shown = String::new();
        line.chars()
            .for_each(|letter| if letter == '\t' { shown.push(letter) } else { text::push_escaped(&mut shown, letter) });
        lines.push(match line.chars().next() {
            Some('+') => style.paint(Color::Green, &shown),
            Some('-') => style.paint(Color::Red, &shown),
            Some('@') => style.paint(Color::Grey, &shown),
            _ => shown,
        });
    }
    lines.extend(file.is_cut.then(|| "(more is not shown: the difference, or the whole plan, is too long)".to_owned()));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;

    #[test]
    fn a_difference_is_only_text() {
        let diff = Some("@@ -1 +1 @@\n-\ta\n+\x1b[2Ja\r\n".to_owned());
        let change = FileChange { path: "a".into(), bytes_before: Some(3), bytes_after: Some(7), diff, is_cut: false };
        assert_eq!(file_lines(&change, PLAIN), ["a: 3 bytes→7 bytes", "@@ -1 +1 @@", "-\ta", r"+\x1b[2Ja\r"]);
        let binary = FileChange { bytes_before: None, diff: None, ..change };
        assert_eq!(file_lines(&binary, PLAIN), ["a: (none)→7 bytes, binary"]);
    }
}
