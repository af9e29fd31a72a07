//! `drover apply --copy-to URL`: copies the Nix store paths in the definitions to a binary cache before they are applied.

use crate::context::CommandContext;
use crate::definitions::closures::named_in;
use crate::definitions::documents::Documents;
use crate::definitions::nix_program::run_nix;
use crate::exit::Failure;
use crate::text;

#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct CopyArgs {
    /// First upload the Nix store paths in the definitions, with their dependencies, to the masters, from which the nodes fetch them.
    /// Without the role admin, this only warns
    #[arg(long)]
    pub(crate) push: bool,
    /// First copy the Nix store paths in the definitions, with their dependencies, to a store that the nodes fetch from
    #[arg(long, value_name = "URL")]
    copy_to: Option<String>,
}

/// Copies the store paths with this machine's nix, if requested.
pub(crate) async fn copy(
    context: &CommandContext,
    args: &CopyArgs,
    documents: &Documents,
    dry_run: bool,
) -> Result<(), Failure> {
    let Some(url) = &args.copy_to else { return Ok(()) };
    let paths = named_in(documents);
    let count = text::count(paths.len() as u64, "store path");
    // The query of a URL may contain the path of a key, or a password.
    let target = url.split('?').next().unwrap_or(url);
    if paths.is_empty() || dry_run {
        context.screen.notice(&format!("{count} to copy to {target}"));
        return Ok(());
    }
    context.screen.notice(&format!("copying {count} to {target}, with all dependencies"));
    let words = ["--to", url].into_iter().chain(paths.iter().map(String::as_str));
    run_nix("--copy-to", "copy", words).await.map(|_| ())
}
