//! The options of `drover cluster init` with which the cluster orders certificates. They become settings of the cluster.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::operate::settings::read_value;
use crate::retry::{AttemptError, HANDOVER_TIMEOUT, retry};
use crate::setup::defaults::DATA_DIR;
use crate::setup::machine::MachineArgs;
use crate::warning::warn;
use drover_api::drover::SettingsRequest;
use drover_api::routes;
use drover_api::settings::{self, ACME_CA, ACME_CONTACT, ACME_DIRECTORY};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub(crate) struct AcmeArgs {
    /// Order certificates for the host names of routes, with this mail address; that agrees to the authority's terms of service
    #[arg(long, value_name = "EMAIL", conflicts_with = "no_start")]
    acme: Option<String>,
    /// The directory of the ACME authority [default: that of Let's Encrypt]
    #[arg(long, value_name = "URL", requires = "acme")]
    acme_directory: Option<String>,
    /// A PEM file with the CA certificate of that authority's server, if this machine does not trust it
    #[arg(long, value_name = "FILE", requires = "acme")]
    acme_ca: Option<PathBuf>,
}

impl AcmeArgs {
    /// Checks the options. `None` without them.
    pub(crate) fn request(&self, machine: &MachineArgs) -> Result<Option<SettingsRequest>, Failure> {
        let (mut request, mut because) = (SettingsRequest::default(), Vec::new());
        for (option, key, value) in [
            ("--acme", ACME_CONTACT, self.acme.clone().map(Ok)),
            ("--acme-directory", ACME_DIRECTORY, self.acme_directory.clone().map(Ok)),
            ("--acme-ca", ACME_CA, self.acme_ca.as_deref().map(read_value)),
        ] {
            match value.map(|value| value.and_then(|value| settings::check(key, &value).map(|()| value))) {
                Some(Ok(value)) => _ = request.set.insert(key.to_owned(), value),
                Some(Err(why)) => because.push(format!("{option}: {why}")),
                None => {}
            }
        }
        if self.acme.is_some() && machine.data_dir != Path::new(DATA_DIR) {
            because.push("--acme: needs the default --data-dir; otherwise use `drover cluster settings set` later".to_owned());
        }
        match because.is_empty() {
            true => Ok(self.acme.is_some().then_some(request)),
            false => {
                Err(Failure { because, ..Failure::new(Exit::Usage, "the options are not valid, and nothing was changed") })
            }
        }
    }
}

/// Gives the running cluster these settings.
pub(crate) async fn set(context: &CommandContext, request: &SettingsRequest) -> Result<(), Failure> {
    let attempt = async || {
        let reply = context.client.send(routes::ChangeSettings::at(), request).await;
        reply.map_err(|failure| AttemptError::temporary_if_handover(vec![failure]))
    };
    let settings = retry(&context.screen, Some(HANDOVER_TIMEOUT), attempt).await?.decode()?.settings;
    let overridden = settings.iter().filter(|it| request.set.contains_key(&it.key) && !it.overridden_on.is_empty());
    let overridden = overridden.map(|it| format!("drover.toml overrides {} on {}", it.key, it.overridden_on.join(", ")));
    warn(&context.screen, &overridden.collect::<Vec<_>>());
    context.screen.notice("the cluster orders certificates for the host names of routes");
    Ok(())
}
