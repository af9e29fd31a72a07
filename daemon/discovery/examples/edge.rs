//! An edge of `./bench edge`: `edge APPS INSTANCES CHANGES PORT...` leads visitors to one app whose instances listen on the ports, and to
//! APPS others with INSTANCES each. It makes CHANGES changes one after the other, tells as JSON what they cost beyond what is done without
//! any, and serves until its input ends.

use drover_core::decide::services::{
    EdgeReport, InstanceState, Service, ServiceChange, ServiceInstance, ServicePort, Services, ServicesRevision,
};
use drover_core::model::ids::{AppId, TaskId};
use drover_core::model::tasks::resources::Ports;
use drover_discovery::{EdgeConfig, edge};
use std::collections::BTreeSet;
use std::io::Read;
use std::net::{IpAddr, Ipv4Addr};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The service port of the app that is visited; the others' follow.
const PORT: u16 = 10_000;

type Failure = Box<dyn std::error::Error>;

fn service(port: u16, instances: impl Iterator<Item = (IpAddr, u16)>) -> Arc<Service> {
    let mut service = Service::default();
    service.definition.labels.insert("HAPROXY_0_MODE".to_owned(), "http".to_owned());
    let labels = Default::default();
    service.definition.ports.push(ServicePort { port, name: None, tcp: true, udp: false, has_http_check: true, labels });
    let instance = |(at, (address, port)): (usize, (IpAddr, u16))| {
        (TaskId::new(format!("task.{at}")), ServiceInstance::new(address, vec![port], InstanceState::Ready))
    };
    service.instances = instances.enumerate().map(instance).collect();
    Arc::new(service)
}

/// The app that is visited, and the others: each instance on an address of its own, where one of the ports answers HAProxy's checks.
fn services(apps: u16, instances: u16, ports: &[u16]) -> Result<Services, Failure> {
    let visited = service(PORT, ports.iter().map(|port| (Ipv4Addr::LOCALHOST.into(), *port)));
    let mut services = Services { apps: [(AppId::parse("/visited")?, visited)].into(), ..Services::default() };
    for app in 0..apps {
        let at = |instance: u16| {
            let [high, low] = (app * instances + instance).to_be_bytes();
            (IpAddr::V4(Ipv4Addr::new(127, 1, high, low)), ports[0])
        };
        services.apps.insert(AppId::parse(&format!("/other/{app}"))?, service(PORT + 1 + app, (0..instances).map(at)));
    }
    Ok(services)
}

/// CPU seconds so far of this process and of HAProxy's workers.
fn used(haproxy: u32) -> [f64; 2] {
    let read = |path: String| std::fs::read_to_string(path).unwrap_or_default();
    let cpu = |pid: &str| {
        let stat = read(format!("/proc/{pid}/stat"));
        // Behind the name: the state, and utime and stime as 12th and 13th, in hundredths (proc_pid_stat(5)).
        let fields = stat.rsplit(") ").next().unwrap_or_default().split(' ').skip(11).take(2);
        fields.filter_map(|field| field.parse::<f64>().ok()).sum::<f64>() / 100.0
    };
    let workers = read(format!("/proc/{haproxy}/task/{haproxy}/children"));
    [cpu("self"), workers.split_whitespace().map(cpu).sum()]
}

fn since(before: [f64; 2], after: [f64; 2]) -> [f64; 2] {
    [after[0] - before[0], after[1] - before[1]]
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let numbers: Vec<u16> = std::env::args().skip(1).map(|argument| argument.parse()).collect::<Result<_, _>>()?;
    let [apps, instances, changes, ports @ ..] = &numbers[..] else { return Err("edge APPS INSTANCES CHANGES PORT...".into()) };
    let mut services = services(*apps, *instances, ports)?;
    let directory = tempfile::tempdir()?;
    let config = EdgeConfig {
        directory: directory.path().to_owned(),
        listen: vec![Ipv4Addr::LOCALHOST.into()],
        http_port: None,
        https_port: None,
        statistics: None,
        user: None,
        unit: None,
        ports: Ports::from_ranges([(PORT, u16::MAX)]),
        ..EdgeConfig::default()
    };
    let (offer, offered) = watch::channel(ServicesRevision { number: 1, services: Arc::new(services.clone()) });
    let (tell, mut applied) = watch::channel(EdgeReport::default());
    let shutdown = CancellationToken::new();
    let running = tokio::spawn(edge::run(
        config,
        || Ok(BTreeSet::new()),
        offered,
        tell,
        tokio::sync::mpsc::channel(1).1,
        watch::channel(false).1,
        shutdown.clone(),
    ));
    drop(applied.wait_for(|applied| applied.revision == 1).await?);
    let mut haproxy = Command::new("haproxy");
    haproxy.arg("-W").arg("-f").arg(directory.path().join(edge::FILE)).arg("-S").arg(directory.path().join(edge::SOCKET));
    let mut haproxy = haproxy.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
    while std::net::TcpStream::connect((Ipv4Addr::LOCALHOST, PORT)).is_err() {
        if let Some(status) = haproxy.try_wait()? {
            return Err(format!("HAProxy has ended: {status}").into());
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let idle = if *changes > 0 {
        let (before, began) = (used(haproxy.id()), Instant::now());
        tokio::time::sleep(Duration::from_secs(5)).await;
        since(before, used(haproxy.id())).map(|cpu| cpu / began.elapsed().as_secs_f64())
    } else {
        [0.0; 2]
    };
    let (before, began, mut bytes) = (used(haproxy.id()), Instant::now(), 0);
    for change in 0..*changes {
        // An instance leaves, or is back.
        let (app, task) = (AppId::parse(&format!("/other/{}", change / 2 % apps))?, TaskId::new("task.0"));
        let mut instance = services.apps[&app].instances[&task].clone();
        instance.state = if change % 2 == 0 { InstanceState::NotReady } else { InstanceState::Ready };
        let change = ServiceChange::SetInstance { app, task, instance };
        bytes += serde_json::to_string(&change)?.len();
        services.apply(change);
        let revision = offer.borrow().number + 1;
        offer.send_replace(ServicesRevision { number: revision, services: Arc::new(services.clone()) });
        drop(applied.wait_for(|applied| applied.revision >= revision).await?);
    }
    let (seconds, cpu) = (began.elapsed().as_secs_f64(), since(before, used(haproxy.id())));
    let cpu = since(idle.map(|share| share * seconds), cpu);
    let found = serde_json::json!({ "port": PORT, "seconds": seconds, "bytes": bytes, "cpu": cpu, "idle": idle });
    println!("{found}");
    tokio::task::spawn_blocking(|| std::io::stdin().read_to_end(&mut Vec::new())).await??;
    shutdown.cancel();
    running.await?;
    drop(Command::new("kill").arg(haproxy.id().to_string()).status());
    haproxy.wait()?;
    Ok(())
}
