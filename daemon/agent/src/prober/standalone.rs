//! Runs the prober without an agent, for `./bench probes` and tests.

use super::Prober;
use drover_core::model::cluster::permissions::Permissions;
use drover_core::model::ids::{AppId, TaskId};
use drover_core::model::tasks::health::{AddressKind, Checks, Endpoint, Health, HealthCheck, HttpRequest, PortRef, Probe};
use drover_core::model::tasks::task::{Program, Reason, TaskSpec, TaskState, TaskStatus, Workload};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::node::unit::{Ledger, LedgerTask, NodeFacts, Phase};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::Ipv4Addr;
use tokio::sync::watch;

/// Checks this many tasks each second by HTTP requests to one port of the loopback address.
pub async fn check_tasks(tasks: usize, port: u16) -> Infallible {
    let endpoint = Endpoint { port: PortRef::Number(port), address: AddressKind::Loopback };
    let request = HttpRequest { is_tls: false, path: Some("/health".into()), endpoint };
    let mut prober = Prober::new(facts(), watch::channel(Ipv4Addr::LOCALHOST.into()).1);
    prober.update(&ledger(tasks, &Probe::Http { request, ignores_1xx: false }), &BTreeMap::new());
    loop {
        prober.next().await;
    }
}

pub(crate) fn facts() -> NodeFacts {
    NodeFacts {
        permissions: Permissions { users: ["www-data".to_owned()].into(), ..Permissions::default() },
        ..NodeFacts::example()
    }
}

pub(crate) fn spec() -> TaskSpec {
    TaskSpec {
        env: [("PORT0".to_owned(), "31000".to_owned())].into(),
        kill_grace: Millis(3000),
        ..TaskSpec::new(
            Workload::App { app: AppId::parse("/web").expect("a valid id"), version: Timestamp(0) },
            Program::Argv(vec!["/usr/bin/web".into()]),
        )
    }
}

/// A ledger with running tasks that have this check.
pub(crate) fn ledger(tasks: usize, probe: &Probe) -> Ledger {
    let check = HealthCheck {
        probe: probe.clone(),
        grace: Millis(0),
        interval: Millis(1000),
        timeout: Millis(2000),
        max_failures: 3,
        delay: Millis(0),
    };
    let task = |n: usize| {
        let id = TaskId::new(format!("web.{n}"));
        let status = TaskStatus {
            task: id.clone(),
            seq: 2,
            state: TaskState::Running,
            reason: Reason::Normal,
            message: String::new(),
            at: crate::clock::now().time,
            exit: None,
            invocation: None,
            usage: None,
            health: Health::default(),
            update: None,
            restarts: None,
            is_provisional: false,
        };
        let task = LedgerTask {
            spec: TaskSpec { checks: Checks { health: vec![check.clone()], readiness: None }.into(), ..spec() }.into(),
            kill: None,
            is_assigned: true,
            phase: Phase::Started { manager_run: "b".into(), invocation: "i".into() },
            status: Some(status),
            acknowledged_seq: 2,
            assigned_generation: 1,
            ports: vec![31_000],
            earlier: Vec::new(),
            update_ids: Vec::new(),
            backoff: None,
            is_resized: false,
        };
        (id, task)
    };
    Ledger { tasks: (0..tasks).map(task).collect(), ..Ledger::default() }
}
