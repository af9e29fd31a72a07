//! `droverd resolver`: the name server of the node's tasks. It has a unit of its own, so that names resolve while the agent is stopped.
//!
//! systemd opens its sockets in the router's network namespace. The process is in the node's, where it reaches the node's name servers.

use drover_agent::{Asker, ServicesReader, report_denied_name};
use drover_discovery::dns::{self, DnsConfig, Domain, InheritedSockets, NameServers, ReportDenial};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Options {
    /// The agent's copy of the services.
    #[arg(long)]
    services: PathBuf,
    /// The zone of all names.
    #[arg(long, value_parser = Domain::parse, default_value_t = DnsConfig::default().domain)]
    domain: Domain,
    /// The zone with the names of mesos-dns, if there is one.
    #[arg(long, value_parser = Domain::parse)]
    mesos_domain: Option<Domain>,
    /// The port of the masters' API.
    #[arg(long, default_value_t = DnsConfig::default().api_port)]
    api_port: u16,
}

pub(crate) fn main(Options { services, domain, mesos_domain, api_port }: Options) -> ExitCode {
    crate::logging::start();
    let sockets = InheritedSockets::take();
    let config = DnsConfig { domain, mesos_domain, api_port, ..DnsConfig::default() };
    let names = services.with_file_name("");
    let asker = Asker::new(&names);
    let report: ReportDenial = Arc::new(move |task, name| report_denied_name(&names, task, name));
    let mut reader = ServicesReader::new(services);
    let servers = NameServers { file: "/etc/resolv.conf".into(), port: 53 };
    let resolve = dns::resolve(
        config,
        sockets,
        Box::new(move || reader.read()),
        Box::new(move |topic| asker.ask(topic)),
        servers,
        report,
    );
    match tokio::runtime::Builder::new_current_thread().enable_all().build().and_then(|runtime| runtime.block_on(resolve)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!("the resolver has failed: {error}");
            ExitCode::FAILURE
        }
    }
}
