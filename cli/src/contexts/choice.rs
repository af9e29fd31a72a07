//! Which cluster a command uses. Options override variables, and those the current context. A context applies wholly or not at all, so
//! its token goes to no other address, and no other token to its addresses.

use super::file::{Context, Contexts, LOCAL};
use crate::client::Access;
use crate::exit::{Exit, Failure};
use clap::ArgMatches;
use clap::parser::ValueSource;

/// What a command is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// Only files.
    Files,
    /// This machine as a node. A context could name another cluster than its own.
    Machine {
        /// If not, it ignores `DROVER_ADDR` and `DROVER_API_TOKEN_FILE`, and so works before the token file exists.
        asks_masters: bool,
    },
    /// Any cluster.
    Cluster,
}

/// The access for a command. Its `context` is the one that applies.
pub(crate) fn choose(given: &Access, matches: &ArgMatches, reach: Reach) -> Result<Access, Failure> {
    let options = only_options(given, matches);
    let without_context = Access { context: None, ..given.clone() };
    let given = match reach {
        Reach::Machine { .. } if !cfg!(target_os = "linux") => {
            return Err(
                Failure::new(Exit::Usage, "this command is about a node, which needs Linux").remedy("run it on the node")
            );
        }
        Reach::Machine { .. } if options.context.as_ref().is_some_and(|name| name != LOCAL) => {
            return Err(Failure::new(Exit::Usage, "this command is about this machine, and takes no context")
                .remedy("run it on the node, without --context"));
        }
        Reach::Files | Reach::Machine { asks_masters: false } => return Ok(Access::default()),
        _ if options.context.is_some() => &options,
        Reach::Cluster if options.addr.is_none() => given,
        _ => return Ok(without_context),
    };
    let all = match (&given.context, names_cluster(given)) {
        (Some(name), true) => {
            return Err(Failure::new(Exit::Usage, format!("both the context {name:?} and an address or a token are given"))
                .remedy("use either --context (DROVER_CONTEXT), or --addr and --api-token-file (DROVER_ADDR, DROVER_API_TOKEN_FILE)"));
        }
        (None, true) => return Ok(without_context),
        (Some(name), false) if name == LOCAL => Contexts::default(),
        (_, false) => Contexts::read()?,
    };
    let Some(name) = given.context.as_ref().or(all.current.as_ref()) else { return Ok(without_context) };
    let base = Access { context: Some(name.clone()), ..options.clone() };
    Ok(match all.find(name)? {
        Some(Context { addr, ca, api_token_file, insecure }) => {
            Access { addr: Some(addr), api_token_file, ca: base.ca.or(ca), insecure: insecure || base.insecure, ..base }
        }
        None => base,
    })
}

/// A token without an address is for the port of this machine.
pub(super) fn names_cluster(access: &Access) -> bool {
    access.addr.is_some() || access.api_token_file.is_some()
}

/// Leaves out what comes from the environment.
pub(super) fn only_options(access: &Access, matches: &ArgMatches) -> Access {
    let is_option = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
    Access {
        context: access.context.clone().filter(|_| is_option("context")),
        addr: access.addr.clone().filter(|_| is_option("addr")),
        api_token_file: access.api_token_file.clone().filter(|_| is_option("api_token_file")),
        ca: access.ca.clone().filter(|_| is_option("ca")),
        ..*access
    }
}
