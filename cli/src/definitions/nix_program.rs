//! Runs this machine's nix, to build flake outputs and to copy store paths.

use crate::exit::{Exit, Failure};
use std::io::ErrorKind;
use std::process::Stdio;
use tokio::process::Command;

/// Runs `nix COMMAND WORDS…` and returns its standard output. The messages of nix are shown.
///
/// `purpose`: the option or argument that needs nix, for the message if it is not installed.
pub(crate) async fn run_nix(purpose: &str, command: &str, words: impl IntoIterator<Item = &str>) -> Result<Vec<u8>, Failure> {
    let mut nix = Command::new("nix");
    nix.args(["--extra-experimental-features", "nix-command flakes", command]).args(words).stdout(Stdio::piped());
    // nix inherits standard input: it may ask a question.
    let output = async { nix.spawn()?.wait_with_output().await };
    match output.await {
        Ok(output) if output.status.success() => Ok(output.stdout),
        Ok(_) => Err(Failure::new(Exit::Failed, format!("nix {command} failed; nothing was applied"))),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            Err(Failure::new(Exit::Failed, format!("{purpose} needs nix on this machine; nothing was applied"))
                .remedy("apt install nix-bin   # on Debian"))
        }
        Err(error) => Err(Failure::new(Exit::Failed, "nix cannot be run; nothing was applied").caused_by(&error)),
    }
}
