//! The sources of definitions for `drover apply`, `plan` and `validate`: files, directories, and outputs of Nix flakes.

use crate::definitions::documents::{self, ComposeArgs, Documents, VariableArgs};
use crate::definitions::nix_program::run_nix;
use crate::exit::{Exit, Failure};
use crate::screen::Screen;
use serde_json::Value;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("named").args(["file", "flake"]).multiple(true))]
pub(crate) struct SourceArgs {
    /// An output of a flake, such as .#prod, to be built by nix: a file made by drover.lib.appsFile, or a directory of files
    #[arg(value_name = "FLAKE#OUTPUT", value_parser = read_flake)]
    flake: Vec<String>,
    /// A file, a directory, or - for standard input; may be repeated [default: the files that docker compose finds]
    #[arg(short, long = "file", value_name = "FILE|DIR")]
    file: Vec<PathBuf>,
    /// Read directories with their subdirectories
    #[arg(short = 'R', long)]
    recursive: bool,
    #[command(flatten)]
    variables: VariableArgs,
    #[command(flatten)]
    compose: ComposeArgs,
}

impl SourceArgs {
    /// Whether the command line names a file, a directory or a flake.
    pub(crate) fn is_named(&self) -> bool {
        !(self.file.is_empty() && self.flake.is_empty())
    }

    /// Builds the flake outputs, and reads all sources. Returns the valid definitions, and all errors.
    pub(crate) async fn read(&self, screen: &Screen, may_be_empty: bool) -> Result<(Documents, Vec<String>), Failure> {
        let built = if self.flake.is_empty() { Vec::new() } else { build(&self.flake).await? };
        // A flake output without definitions is most likely a program's package, named by mistake.
        let may_be_empty = may_be_empty && !built.iter().any(|path| path.is_dir());
        let (paths, compose) = self.compose.or_find(self.file.iter().cloned().chain(built).collect(), screen)?;
        let (documents, errors) = documents::read_with(&paths, self.recursive, may_be_empty, &compose, &self.variables);
        documents.print_notices(screen);
        Ok((documents, errors))
    }
}

fn read_flake(text: &str) -> Result<String, &'static str> {
    if text.contains('#') {
        Ok(text.to_owned())
    } else {
        Err("use -f for a file or a directory, and .#NAME for an output of a flake")
    }
}

/// Builds outputs of flakes.
async fn build(flakes: &[String]) -> Result<Vec<PathBuf>, Failure> {
    // The nix of Debian 12 does not have `--print-out-paths`.
    let words = ["--no-link", "--json", "--print-build-logs", "--"].into_iter().chain(flakes.iter().map(String::as_str));
    let text = run_nix(&flakes.join(" "), "build", words).await.map_err(|failure| match failure.remedy {
        Some(_) => failure,
        None => failure.remedy("nix flake show   # lists the outputs; in a git repository flakes contain tracked files only"),
    })?;
    let built: Vec<Value> = serde_json::from_slice(&text)
        .map_err(|error| Failure::new(Exit::Failed, "the output of nix build is not JSON").caused_by(&error))?;
    let outputs: Vec<PathBuf> = built.iter().flat_map(outputs).map(PathBuf::from).collect();
    if outputs.is_empty() {
        return Err(Failure::new(Exit::Failed, format!("nix build has no result for {}", flakes.join(" "))));
    }
    Ok(outputs)
}

/// The paths in one element of nix's JSON: the outputs of a derivation, or the path itself if the flake output is a path or a string.
fn outputs(built: &Value) -> Vec<&str> {
    match (built.get("outputs").and_then(Value::as_object), built.get("path").unwrap_or(built)) {
        (Some(outputs), _) => outputs.values().filter_map(Value::as_str).collect(),
        (None, path) => path.as_str().into_iter().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn all_kinds_of_outputs_are_read() {
        for (built, paths) in [
            (
                json!({"drvPath": "/nix/store/a.drv", "outputs": {"out": "/nix/store/a", "doc": "/nix/store/b"}}),
                vec!["/nix/store/b", "/nix/store/a"],
            ),
            (json!("/nix/store/a"), vec!["/nix/store/a"]),
            (json!({"path": "/nix/store/a"}), vec!["/nix/store/a"]),
            (json!({"drvPath": "/nix/store/a.drv"}), vec![]),
        ] {
            let mut found = outputs(&built);
            found.sort_unstable_by(|a, b| b.cmp(a));
            assert_eq!(found, paths, "{built}");
        }
    }
}
