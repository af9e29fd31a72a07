//! Log output: to the journal, with fields, if systemd started the process; otherwise to the terminal. `DROVER_LOG` has
//! directives such as `warn` or `drover_master=debug`, which are added to the default ones.

use std::io::{IsTerminal, stderr};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, warn};
use tracing_subscriber::filter::{ParseError, Targets};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, fmt};

/// Without openraft, because `consensus` logs lost connections itself.
const DEFAULT_FILTER: &str = "info,openraft=off";

/// Starts logging for the process.
pub(crate) fn start() {
    let given = filter(&std::env::var("DROVER_LOG").unwrap_or_default());
    let filter = given.as_ref().cloned().or_else(|_| filter("")).expect("the default is valid");
    // systemd sets JOURNAL_STREAM for services whose output is connected to the journal.
    let journal = std::env::var_os("JOURNAL_STREAM").and_then(|_| tracing_journald::layer().ok());
    let layer = match journal {
        Some(journal) => journal.with_field_prefix(Some("DROVER".to_owned())).boxed(),
        None => fmt::layer().with_writer(stderr).with_ansi(is_coloured()).with_target(false).boxed(),
    };
    tracing_subscriber::registry().with(WithRequests(layer)).with(filter).init();
    if let Err(error) = given {
        warn!("DROVER_LOG is ignored: {error}; write it like `warn,drover_master=debug`");
    }
}

/// An output whose lines have the fields of the request that is being handled. Only the global subscriber can make a span while it
/// handles an event.
struct WithRequests(Box<dyn Layer<Registry> + Send + Sync>);

impl Layer<Registry> for WithRequests {
    fn on_new_span(&self, attributes: &Attributes<'_>, span: &Id, context: Context<'_, Registry>) {
        self.0.on_new_span(attributes, span, context);
    }

    fn on_record(&self, span: &Id, values: &Record<'_>, context: Context<'_, Registry>) {
        self.0.on_record(span, values, context);
    }

    fn on_event(&self, event: &Event<'_>, context: Context<'_, Registry>) {
        drover_master::request_span().in_scope(|| self.0.on_event(event, context));
    }
}

/// Whether to use colours: only on a terminal.
fn is_coloured() -> bool {
    stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// The default filter with `more` directives. One for the same target replaces the default.
fn filter(more: &str) -> Result<Targets, ParseError> {
    // `Targets` would read an empty one as `error`.
    let more = more.split(',').map(str::trim).filter(|directive| !directive.is_empty());
    more.fold(DEFAULT_FILTER.to_owned(), |all, directive| all + "," + directive).parse()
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
}
