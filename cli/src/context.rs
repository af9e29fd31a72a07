//! What every command needs: the HTTP client and the output.

use crate::client::{Client, own_code};
use crate::exit::{Exit, Failure};
use crate::screen::Screen;

/// The context of a command.
#[derive(Debug)]
pub(crate) struct CommandContext {
    pub(crate) client: Client,
    pub(crate) screen: Screen,
    /// The name from `drover context` that the client uses.
    pub(crate) cluster: Option<String>,
}

impl CommandContext {
    /// Names the cluster on standard error.
    pub(crate) fn name_cluster(&self) {
        self.cluster.iter().for_each(|name| self.screen.notice(&format!("context {name}")));
    }

    /// Asks for confirmation. Without a terminal the user has to set `--yes`.
    pub(crate) fn confirm(&self, what: &str, yes: bool) -> Result<(), Failure> {
        if yes {
            return Ok(());
        }
        if !self.screen.interactive {
            return Err(Failure::new(Exit::Usage, what)
                .because("this needs to be confirmed, and there is no terminal to ask on")
                .remedy("run the command again with --yes")
                .code(own_code::UNCONFIRMED));
        }
        let place = self.cluster.as_ref().map(|name| format!(" in context {name}")).unwrap_or_default();
        self.screen.message(&format!("{what}. Continue{place}? [y/N] "));
        let mut answer = String::new();
        match std::io::stdin().read_line(&mut answer) {
            Ok(_) if matches!(answer.trim().to_lowercase().as_str(), "y" | "yes") => Ok(()),
            Ok(_) => Err(Failure::new(Exit::Failed, "not confirmed; nothing was changed")),
            Err(error) => Err(Failure::new(Exit::Failed, "the answer could not be read").caused_by(&error)),
        }
    }
}
