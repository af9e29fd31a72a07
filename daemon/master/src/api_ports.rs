//! Opens the TCP ports of the API: the one in this master's configuration, and the one in the cluster's setting `api_listen`.
//!
//! The setting only adds a way in. The default address on the loopback interface keeps working, a master that cannot listen on the new
//! address keeps the ports that it has, and connections that exist stay open.

use crate::api_listener;
use crate::config::{Anonymous, MasterConfig, Protection};
use crate::connections::BACKLOG;
use crate::http::api::{Api, Listening};
use anyhow::Context;
use drover_core::model::cluster::settings::API_LISTEN;
use drover_pki::tls;
use socket2::SockRef;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};
use tokio::time::{Instant, sleep_until};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tracing::{info, warn};

/// The pause after an address could not be opened.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// The open ports.
pub(crate) struct ApiPorts {
    api: Arc<Api>,
    open: Vec<(SocketAddr, AbortOnDropHandle<()>)>,
    shutdown: CancellationToken,
}

impl ApiPorts {
    /// Opens the port of the configuration.
    pub(crate) fn open(api: Arc<Api>, shutdown: CancellationToken) -> anyhow::Result<Self> {
        let mut ports = Self { api, open: Vec::new(), shutdown };
        if let Some(address) = ports.api.config.api_listen {
            ports.add(address, false, "[master] api_listen")?;
        }
        Ok(ports)
    }

    /// Follows the setting until consensus stops. Dropping the future closes the ports.
    pub(crate) async fn follow(mut self) {
        let (api, mut in_effect, mut retry_at) = (Arc::clone(&self.api), None, None::<Instant>);
        let mut applied = api.consensus.applied();
        loop {
            applied.borrow_and_update();
            let setting = api.consensus.read(|state| state.settings.api_listen());
            let is_new = setting != api.listening.borrow().setting;
            if is_new || retry_at.is_some_and(|at| at <= Instant::now()) {
                let wanted = setting.filter(|_| !api.config.own_settings.contains(API_LISTEN));
                let error = self.switch(wanted).await.err().map(|error| format!("{error:#}"));
                match &error {
                    None => in_effect = wanted,
                    Some(error) => {
                        warn!("the setting api_listen has no effect, trying again later: {error}");
                        if let Err(error) = self.switch(in_effect).await {
                            warn!("the API has lost a port, trying again later: {error:#}");
                        }
                    }
                }
                retry_at = error.as_ref().map(|_| Instant::now() + RETRY_PAUSE);
                api.listening.send_replace(Listening { setting, address: in_effect.or(api.config.api_listen), error });
            }
            tokio::select! {
                changed = applied.changed() => if changed.is_err() { return },
                () = sleep_until(retry_at.unwrap_or_else(Instant::now)), if retry_at.is_some() => {}
            }
        }
    }

    async fn switch(&mut self, setting: Option<SocketAddr>) -> anyhow::Result<()> {
        let wanted = addresses(&self.api.config, setting)?;
        for &address in &wanted {
            if self.open.iter().all(|(open, _)| *open != address) {
                // An address for all interfaces cannot share its port.
                self.close(|open| open.port() == address.port()).await;
                self.add(address, Some(address) == setting, "the setting api_listen")?;
                info!("the API listens on {address}");
            }
        }
        self.close(|open| !wanted.contains(&open)).await;
        Ok(())
    }

    async fn close(&mut self, is_closed: impl Fn(SocketAddr) -> bool) {
        let (closed, open): (Vec<_>, _) = std::mem::take(&mut self.open).into_iter().partition(|(open, _)| is_closed(*open));
        self.open = open;
        for (_, task) in closed {
            task.abort();
            // The socket is closed when the task has stopped.
            let _aborted = task.await;
        }
    }

    /// `includes_ipv4`: programs on this machine use 127.0.0.1, whatever the kernel's default for `[::]` is.
    fn add(&mut self, address: SocketAddr, includes_ipv4: bool, source: &str) -> anyhow::Result<()> {
        let tls = self.api.config.speaks_tls(address).then(|| acceptor(&self.api)).transpose()?;
        let listener =
            listen(address, includes_ipv4).with_context(|| format!("cannot listen for the API on {address} ({source})"))?;
        let task = tokio::spawn(api_listener::run(listener, tls, Arc::clone(&self.api), self.shutdown.clone()));
        self.open.push((address, AbortOnDropHandle::new(task)));
        Ok(())
    }
}

/// Opens a TCP port.
pub(crate) fn listen(address: SocketAddr, includes_ipv4: bool) -> std::io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    if includes_ipv4 && address.is_ipv6() {
        SockRef::from(&socket).set_only_v6(false)?;
    }
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// The addresses to listen on. Fails if the setting would extend to the network what the configuration has only granted to this machine.
fn addresses(config: &MasterConfig, setting: Option<SocketAddr>) -> anyhow::Result<Vec<SocketAddr>> {
    let is_open = config.api.anonymous != Anonymous::None || config.api.protection == Protection::Insecure;
    anyhow::ensure!(
        setting.is_none() || !is_open,
        "its [master.api] has anonymous or insecure, so only its own [master] api_listen opens the API to the network"
    );
    let own = config.api_listen.filter(|own| setting.is_none_or(|setting| setting.port() != own.port()));
    Ok(setting.into_iter().chain(own).collect())
}

fn acceptor(api: &Api) -> anyhow::Result<TlsAcceptor> {
    let tls = match &api.config.api.protection {
        Protection::Certificate { certificate, key } => tls::api_config_from_files(certificate, key)
            .context("the API has no certificate ([master.api] certificate, key)")?,
        Protection::Default | Protection::Insecure => tls::api_config(&api.credentials),
    };
    Ok(TlsAcceptor::from(tls))
}

#[cfg(test)]
mod tests {
    use super::*;
    use itertools::Itertools;

    #[test]
    fn the_setting_keeps_the_loopback_address_and_opens_no_anonymous_access() {
        let check = |config: &MasterConfig, setting: &str| {
            addresses(config, setting.parse().ok()).ok().map(|addresses| addresses.iter().join(" "))
        };
        let mut config = MasterConfig::new("m1", std::path::PathBuf::new());
        assert_eq!(check(&config, "0.0.0.0:7070").unwrap(), "0.0.0.0:7070");
        assert_eq!(check(&config, "[::]:8443").unwrap(), "[::]:8443 127.0.0.1:7070");
        config.api.anonymous = Anonymous::Admin;
        assert_eq!(check(&config, "0.0.0.0:7070"), None);
        assert_eq!(check(&config, "").unwrap(), "127.0.0.1:7070");
    }
}
