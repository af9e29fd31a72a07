//! Finds the routes on whose port no ready instance accepts connections. HAProxy checks each instance anyway, and this reads its results.
//!
//! ```text
//!  unchecked ── an instance accepts ──▶ open ── all are down ──▶ unchecked ── all stay down ──▶ closed ── one accepts ──▶ open
//! ```
//! A route without a ready instance is none of these: the leader knows why it has none.

use crate::render::{Backend, Configuration};
use crate::worker::Worker;
use drover_core::decide::services::{APPS_WITH_ERRORS_MAX, EdgeReport};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tracing::debug;

/// How long all instances must be down. The leader withdraws one that has crashed sooner.
const CLOSED_AFTER: Duration = Duration::from_secs(5);

/// Shortest time between two readings.
const INTERVAL: Duration = Duration::from_millis(500);

/// A reading has at most this many unchecked backends, and as many others, which take turns.
const READ_MAX: usize = 100;

/// The verdicts of an edge.
#[derive(Default)]
pub(super) struct RouteChecks {
    /// By the name of the backend.
    verdicts: BTreeMap<String, Verdict>,
    read_at: Option<Instant>,
    /// The number of the backend whose turn is next.
    turn: usize,
}

#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    Open,
    /// These instances have been down since then.
    Down(BTreeSet<SocketAddr>, Instant),
    /// These instances have been down for [`CLOSED_AFTER`].
    Closed(BTreeSet<SocketAddr>),
}

impl RouteChecks {
    /// Follows the instances, and reads the next results from `worker`, which accepts the new connections.
    pub(super) async fn update(&mut self, configuration: &Configuration, worker: &Worker) {
        self.verdicts.retain(|name, verdict| configuration.backends.get(name).is_some_and(|backend| verdict.is_about(backend)));
        // Until the reload, its servers may have the results of other ports.
        if worker.digest != configuration.digest || self.read_at.is_some_and(|at| at.elapsed() < INTERVAL) {
            return;
        }
        let all: Vec<_> = routes(configuration).collect();
        let turn = self.turn % all.len().max(1);
        let unchecked = all.iter().filter(|(name, _)| self.is_closed(name).is_none()).take(READ_MAX);
        let due: BTreeMap<_, _> = unchecked.chain(all.iter().cycle().skip(turn).take(READ_MAX)).copied().collect();
        let addresses = due.values().flat_map(|backend| &backend.instances.ready).copied().collect();
        (self.read_at, self.turn) = (Some(Instant::now()), turn + READ_MAX);
        let servers = worker.statistics(&addresses).await.unwrap_or_else(|error| {
            debug!("cannot read the results of HAProxy's checks, trying again: {error}");
            Vec::new()
        });
        let results: BTreeMap<_, _> = servers
            .iter()
            .filter_map(|(statistics, (name, _), address)| Some(((name, address), statistics.accepts?)))
            .collect();
        for (name, backend) in due {
            let accept: Vec<_> = backend.instances.ready.iter().map(|address| results.get(&(name, address)).copied()).collect();
            let verdict = Verdict::after(self.verdicts.remove(name), backend, &accept, Instant::now());
            self.verdicts.extend(verdict.map(|verdict| (name.clone(), verdict)));
        }
    }

    /// Adds the verdicts to a report.
    pub(super) fn add_to(&self, configuration: &Configuration, report: &mut EdgeReport) {
        for (name, backend) in routes(configuration) {
            for (app, target) in &backend.apps {
                match self.is_closed(name) {
                    None if report.unchecked_routes.len() < APPS_WITH_ERRORS_MAX => {
                        _ = report.unchecked_routes.insert(app.clone())
                    }
                    Some(true) if report.closed_routes.len() < APPS_WITH_ERRORS_MAX => {
                        report.closed_routes.entry(app.clone()).or_default().insert(*target);
                    }
                    _ => {}
                }
            }
        }
    }

    /// `None`: it is unchecked.
    fn is_closed(&self, backend: &str) -> Option<bool> {
        match self.verdicts.get(backend)? {
            Verdict::Open => Some(false),
            Verdict::Down(..) => None,
            Verdict::Closed(_) => Some(true),
        }
    }
}

impl Verdict {
    /// Whether it still applies. A new instance may accept what the others refuse.
    fn is_about(&self, backend: &Backend) -> bool {
        let ready = &backend.instances.ready;
        match self {
            Self::Open => !ready.is_empty(),
            Self::Down(down, _) | Self::Closed(down) => !ready.is_empty() && ready.is_subset(down),
        }
    }

    /// `accept`: the result of each ready instance.
    fn after(before: Option<Self>, backend: &Backend, accept: &[Option<bool>], now: Instant) -> Option<Self> {
        match before {
            _ if accept.contains(&Some(true)) => Some(Self::Open),
            _ if accept.contains(&None) => before,
            // The tunnel to a new instance may not be up yet.
            None | Some(Self::Open) if backend.hold.is_some() => None,
            None | Some(Self::Open) => Some(Self::Down(backend.instances.ready.clone(), now)),
            Some(Self::Down(down, since)) if now >= since + CLOSED_AFTER => Some(Self::Closed(down)),
            Some(Self::Down(..) | Self::Closed(_)) => before,
        }
    }
}

/// The backends of routes that have a ready instance.
fn routes(configuration: &Configuration) -> impl Iterator<Item = (&String, &Backend)> {
    configuration.backends.iter().filter(|(_, backend)| backend.is_route && !backend.instances.ready.is_empty())
}
