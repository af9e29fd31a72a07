//! Log output: to the journal, with fields, if systemd started the process; otherwise to the terminal. `DROVER_LOG` has
//! directives of `tracing`'s `EnvFilter`, which are added to the default ones.

use std::io::{IsTerminal, stderr};
use tracing::warn;
use tracing_subscriber::filter::{EnvFilter, ParseError};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, fmt};

/// Without openraft, because `consensus` logs lost connections itself.
const DEFAULT_FILTER: &str = "info,openraft=off";

/// The folders into which modules of the agent have moved since 0.1.0, with their names.
const AGENT_FOLDERS: [&str; 4] = ["inspect", "listeners", "machine", "prepare"];

/// Starts logging for the process.
pub(crate) fn start() {
    let (filter, error) = match filter(&std::env::var("DROVER_LOG").unwrap_or_default()) {
        Ok(filter) => (filter, None),
        Err(error) => (EnvFilter::new(DEFAULT_FILTER), Some(error)),
    };
    // systemd sets JOURNAL_STREAM for services whose output is connected to the journal.
    let journal = std::env::var_os("JOURNAL_STREAM").and_then(|_| tracing_journald::layer().ok());
    let layer = match journal {
        Some(journal) => journal.with_field_prefix(Some("DROVER".to_owned())).boxed(),
        None => fmt::layer().with_writer(stderr).with_ansi(is_coloured()).with_target(false).boxed(),
    };
    tracing_subscriber::registry().with(layer).with(filter).init();
    if let Some(error) = error {
        warn!("DROVER_LOG is ignored: {error}; write it like `warn,drover_master=debug`");
    }
}

/// Whether to use colours: only on a terminal.
fn is_coloured() -> bool {
    stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// The default filter with `more` directives. One for the same target replaces the default.
fn filter(more: &str) -> Result<EnvFilter, ParseError> {
    let mut directives = vec![DEFAULT_FILTER.to_owned()];
    for directive in more.split(',').map(str::trim) {
        directives.push(directive.to_owned());
        // A filter for 0.1.0 names a module without its folder. In the other folders it matches nothing.
        if let Some(rest) = directive.strip_prefix("drover_agent::") {
            directives.extend(AGENT_FOLDERS.map(|folder| format!("drover_agent::{folder}::{rest}")));
        }
    }
    EnvFilter::try_new(directives.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directives_are_added_to_the_default_filter() {
        for (more, expect) in [
            ("", "openraft=off,info"),
            ("info,drover_master=debug", "drover_master=debug,openraft=off,info"),
            ("warn,openraft=debug", "openraft=debug,warn"),
            ("WARN, drover_agent=debug,", "drover_agent=debug,openraft=off,warn"),
        ] {
            assert_eq!(filter(more).unwrap().to_string(), expect, "{more}");
        }
        assert!(filter("drover_master=loud").is_err());
    }

    #[test]
    fn a_module_of_the_agent_is_found_without_its_folder() {
        for (more, expect) in [
            ("drover_agent::images=debug", "drover_agent::prepare::images=debug"),
            ("warn, drover_agent::files::output=off", "drover_agent::inspect::files::output=off"),
            ("drover_agent::api_listener=warn", "drover_agent::listeners::api_listener=warn"),
            ("drover_agent::upgrade=debug", "drover_agent::machine::upgrade=debug"),
            ("drover_agent::session=debug", "drover_agent::session=debug"),
            ("drover_agent::images=off,drover_agent::prepare::images=debug", "drover_agent::prepare::images=debug"),
        ] {
            let filter = filter(more).unwrap().to_string();
            assert!(filter.split(',').any(|directive| directive == expect), "{more}: {filter}");
        }
    }
}
