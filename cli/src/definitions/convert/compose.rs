//! `drover convert compose`: what `drover apply` makes of a Compose project, as a file of TOML or as a module of NixOS.

use super::definition::comment;
use super::nix;
use crate::context::CommandContext;
use crate::definitions::apply_request::{OwnerArgs, request_of};
use crate::definitions::documents::{self, ComposeArgs, Project};
use crate::definitions::project_volumes::{by_hand, owner_of};
use crate::exit::{Exit, Failure};
use drover_api::drover::Time;
use drover_compose::Origin;
use serde_json::{Value, json};
use std::path::PathBuf;

/// The members that are printed first, in this order. The others follow by their names.
const FIRST: [&str; 9] = ["id", "image", "args", "beforeDeploy", "instances", "dependencies", "cpus", "mem", "resourceLimits"];

/// A longer list has a line for each item.
const LINE_BYTES_MAX: usize = 100;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
drover apply -f compose.yaml needs no conversion; use this to continue in drover's own format. Save the output in the directory of the
project, because it names files relative to it. Variables are replaced, so it can contain passwords.

Examples:
  drover convert compose > shop.toml
  drover convert compose compose.yaml compose.prod.yaml --to nix > shop.nix")]
pub(crate) struct ConvertArgs {
    /// A Compose file and its overrides; - is standard input [default: those that docker compose finds]
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The same, as for drover apply
    #[arg(short, long = "file", value_name = "FILE", conflicts_with = "files")]
    file: Vec<PathBuf>,
    /// The format of the output
    #[arg(long, value_enum, value_name = "FORMAT", default_value = "toml")]
    to: Target,
    #[command(flatten)]
    compose: ComposeArgs,
}

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
enum Target {
    /// For drover apply
    Toml,
    /// A module with services.drover.apps
    Nix,
}

pub(super) fn run(context: &CommandContext, args: &ConvertArgs) -> Result<Exit, Failure> {
    let (paths, compose) = args.compose.or_find([args.files.as_slice(), args.file.as_slice()].concat(), &context.screen)?;
    let (documents, mut errors) = documents::read_with(&paths, false, true, &compose, &documents::VariableArgs::default());
    documents.print_notices(&context.screen);
    let found = request_of(&documents, false, &OwnerArgs::default()).check(Time(jiff::Timestamp::now().as_microsecond()));
    errors.extend(found.iter().map(|error| documents.with_source(error)));
    let project = documents.project.as_ref().filter(|_| documents.own_owner().is_some());
    if errors.is_empty() && project.is_none() {
        errors.push("each must be a Compose file, with services".to_owned());
    }
    let Some(project) = project.filter(|_| errors.is_empty()) else {
        return Err(Failure {
            error: "the files are invalid; nothing was converted".to_owned(),
            ..documents::invalid_files(errors)
        });
    };
    let text = match args.to {
        _ if context.screen.is_for_programs() => {
            format!("{:#}\n", json!({ "apps": project.translation.apps.values().collect::<Vec<_>>() }))
        }
        Target::Toml => render(project, &toml_of),
        Target::Nix => format!("{{\n{}}}\n", render(project, &|app| nix::app(&ordered(app)))),
    };
    context.screen.print_bytes(text.as_bytes()).map(|()| Exit::Ok)
}

/// Both formats have the same comments.
fn render(project: &Project, definition: &dyn Fn(&Value) -> String) -> String {
    let translation = &project.translation;
    let mut text = comment(&format!("The project {} of {}. Its owner is {0}.", translation.name, project.source));
    for (name, secret) in &translation.secrets {
        text += &comment(&match &secret.origin {
            Origin::File(file) => format!("First: drover secrets set {name} --raw < {}", file.display()),
            Origin::Variable(variable) => format!("First: printf %s \"${variable}\" | drover secrets set {name} --raw"),
        });
    }
    for (name, source) in &translation.volumes {
        if let Some((source, owner)) =
            source.as_ref().and_then(|source| Some((source, owner_of(translation.apps.values(), name)?)))
        {
            text += &comment(&format!("First: {}", by_hand(source, &format!("{owner}:{name}"))));
        }
    }
    text.extend(translation.grant.iter().flat_map(|grant| grant.lines()).map(comment));
    let differences = |belongs: &dyn Fn(&str) -> bool| -> String {
        let reports = translation.reports.iter().filter(|report| belongs(&report.key));
        reports.map(|report| comment(&format!("Differs: {report}"))).collect()
    };
    text += &differences(&|key| !key.starts_with("services."));
    for (service, app) in &translation.apps {
        let prefix = format!("services.{service}.");
        text += &format!("\n{}{}", differences(&|key| key.starts_with(&prefix)), definition(app));
    }
    text
}

fn ordered(app: &Value) -> Vec<(&str, &Value)> {
    let members = || app.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value));
    let first = FIRST.into_iter().filter_map(|first| members().find(|(name, _)| *name == first));
    first.chain(members().filter(|(name, _)| !FIRST.contains(name))).collect()
}

fn toml_of(app: &Value) -> String {
    // A null, which only `x-drover` can have, means the same as a missing member.
    let inline = |value: &Value| toml::Value::try_from(value).map(|value| value.to_string()).ok();
    let line = |name: &str, value: &Value| {
        let is_bare = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        let name = if is_bare { name.to_owned() } else { Value::from(name).to_string() };
        Some(match (inline(value)?, value.as_array()) {
            (text, Some(items)) if text.len() > LINE_BYTES_MAX => {
                format!(
                    "{name} = [\n{}]\n",
                    items.iter().filter_map(inline).map(|item| format!("  {item},\n")).collect::<String>()
                )
            }
            (text, _) => format!("{name} = {text}\n"),
        })
    };
    let (mut text, mut tables) = ("[[apps]]\n".to_owned(), String::new());
    for (name, value) in ordered(app) {
        match value.as_object().filter(|_| ["env", "labels", "container"].contains(&name)) {
            Some(members) => {
                tables += &format!("[apps.{name}]\n");
                tables.extend(members.iter().filter_map(|(name, value)| line(name, value)));
            }
            None => text.extend(line(name, value)),
        }
    }
    text + &tables
}
