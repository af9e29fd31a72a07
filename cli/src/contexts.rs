//! `drover context`: names for clusters, each with its addresses, its authority and its token.

mod choice;
mod file;

pub(crate) use choice::{Reach, choose};

use crate::client::{Access, Client};
use crate::exit::{Exit, Failure};
use crate::screen::{Listing, Screen, Table};
use clap::ArgMatches;
use file::{Context, Contexts, LOCAL};
use serde_json::json;
use std::path::PathBuf;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ContextCommand {
    /// Store --addr, --ca, --api-token-file and --insecure under a name
    #[command(after_help = "\
Stores the paths of the files, and not their contents. It needs no cluster, and takes nothing from DROVER_ADDR and the like.

Examples:
  drover context add prod --addr https://n1,https://n2 --ca ca.pem --api-token-file prod.token
  drover context add prod --addr https://n3 --ca ca.pem --api-token-file prod.token --replace")]
    Add {
        /// Up to 64 letters, digits, '_', '.' and '-'
        #[arg(value_parser = read_name)]
        name: String,
        /// Replace a context with this name
        #[arg(long)]
        replace: bool,
    },
    /// Choose the context of commands that name no context, address or token
    #[command(after_help = "\
Examples:
  drover context use prod
  drover context use local     the master on this machine")]
    Use {
        /// A name from `drover context list`, or local
        name: String,
    },
    /// List the contexts
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover context list
  drover context list -o json"
    )]
    List,
    /// Remove a context; its files stay, and its token stays valid
    #[command(
        visible_alias = "rm",
        after_help = "\
Examples:
  drover context remove staging
  drover context list -o name | xargs -r -n1 drover context remove     all of them"
    )]
    Remove {
        /// Its name
        name: String,
    },
}

/// `drover context …`.
pub(crate) fn run(screen: &Screen, command: ContextCommand, access: &Access, matches: &ArgMatches) -> Result<Exit, Failure> {
    match command {
        ContextCommand::Add { name, replace } => {
            let new = checked(choice::only_options(access, matches))?;
            Contexts::change(|all| match all.contexts.insert(name.clone(), new.clone()) {
                Some(old) if old != new && !replace => Err(Failure::new(Exit::Usage, format!("the context {name} exists"))
                    .remedy("run the command again with --replace")),
                _ => Ok(()),
            })?;
            screen.notice(&format!("the context {name} is stored"));
            screen.hint(&format!("next: drover context use {name}"));
        }
        ContextCommand::Use { name } => {
            Contexts::change(|all| {
                all.current = all.find(&name)?.map(|_| name.clone());
                Ok(())
            })?;
            screen.notice(&format!("the current context is {name}"));
            warn_if_overridden(screen, access);
        }
        ContextCommand::List => {
            list(screen, &Contexts::read()?)?;
            warn_if_overridden(screen, access);
        }
        ContextCommand::Remove { name } => {
            let was_current = Contexts::change(|all| {
                all.contexts.remove(&name).ok_or_else(|| file::unknown(&name))?;
                Ok(all.current.take_if(|current| *current == name).is_some())
            })?;
            let then = if was_current { "; the current one is local" } else { "" };
            screen.notice(&format!("the context {name} is removed{then}"));
        }
    }
    Ok(Exit::Ok)
}

fn read_name(text: &str) -> Result<String, &'static str> {
    match (1..=64).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c)) {
        true if text == LOCAL => Err("it stands for the master on this machine"),
        true => Ok(text.to_owned()),
        false => Err("it must have 1 to 64 letters, digits, '_', '.' and '-'"),
    }
}

/// The context for options that the client accepts.
fn checked(access: Access) -> Result<Context, Failure> {
    let mut because = Vec::from_iter(access.addr.is_none().then(|| "--addr is missing".to_owned()));
    // Links stay links: their targets change when a secret is replaced.
    let mut lasting = |path: &PathBuf| {
        let absolute = std::path::absolute(path).ok().filter(|path| path.is_file());
        because.extend(absolute.is_none().then(|| format!("{} is not a file", path.display())));
        absolute
    };
    let (ca, api_token_file) = (access.ca.as_ref().and_then(&mut lasting), access.api_token_file.as_ref().and_then(lasting));
    if !because.is_empty() {
        let failure = Failure::new(Exit::Usage, "the context is not stored")
            .remedy("drover context add NAME --addr https://MASTER:7070 --ca FILE --api-token-file FILE");
        return Err(Failure { because, ..failure });
    }
    Client::new(&access)?;
    Ok(Context { addr: access.addr.unwrap_or_default(), ca, api_token_file, insecure: access.insecure })
}

fn warn_if_overridden(screen: &Screen, access: &Access) {
    if access.context.is_some() || choice::names_cluster(access) {
        let warning = "DROVER_CONTEXT, DROVER_ADDR or DROVER_API_TOKEN_FILE is set, and overrides the current context";
        crate::warning::warn(screen, &[warning.to_owned()]);
    }
}

fn list(screen: &Screen, all: &Contexts) -> Result<(), Failure> {
    let (mut table, mut items) = (Table::new(&["NAME", "CURRENT", "ADDRESSES", "TOKEN FILE", "CA"]), Vec::new());
    for (name, Context { addr, ca, api_token_file, insecure }) in &all.contexts {
        let is_current = all.current.as_ref() == Some(name);
        items.push(json!({"name": name, "isCurrent": is_current, "addr": addr, "ca": ca, "apiTokenFile": api_token_file, "insecure": insecure}));
        let [token, ca] =
            [api_token_file, ca].map(|path| path.as_ref().map(|path| path.display().to_string()).unwrap_or_default());
        table.row(None, vec![name.clone(), if is_current { "yes" } else { "" }.to_owned(), addr.clone(), token, ca]);
    }
    let (names, empty) = (all.contexts.keys().cloned().collect(), "No contexts. Add one: drover context add");
    screen.list(&Listing { kind: "contexts", items: &items, names, table, empty })
}
