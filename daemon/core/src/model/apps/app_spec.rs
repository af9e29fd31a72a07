//! Describes the task of an app's instance, with the same environment as in Marathon. Called when an instance is launched; the
//! description does not change afterwards.

use crate::model::apps::app::App;
use crate::model::cluster::agent::HOST_BYTES_MAX;
use crate::model::ids::TaskId;
use crate::model::tasks::container::{Network, PortMapping};
use crate::model::tasks::task::{TaskSpec, Workload};
use crate::model::tasks::variables::{NODE_ADDRESS_VARIABLE, NamedValues, Variables};
use crate::model::tasks::written_paths::{SHARED_LABEL, SHARED_VARIABLE};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// Labels with longer keys or values are omitted from the environment, as in Marathon.
const LABEL_BYTES_MAX: usize = 512;

/// Describes the instance `task` of `app` on `host`. `ports`: its host ports, in the order of the app's definition.
pub fn task_spec(app: &App, task: &TaskId, ports: &[u16], host: &str) -> TaskSpec {
    let mut spec = app.template().spec(Workload::App { app: app.id.clone(), version: app.version }, Variables::default());
    // Its port is resolved like those of the health checks.
    if let Some(check) = app.options.status_check.as_deref() {
        spec.checks.health.push(check.clone());
    }
    // Changing the checks allocates them, and most tasks have none.
    let has_checks = !spec.checks.is_empty();
    if let Some(network) = spec.image.as_mut().map(|image| &mut image.options.network) {
        network.assign(ports);
        if has_checks {
            network.map_checks(&mut spec.checks);
        }
    }
    let mut env = NamedValues::with_capacity(OWN_VARIABLES + app.env.len() + app.labels.len());
    let mut mappings = spec.image.as_ref().map_or(&[][..], |image| image.options.network.mappings());
    let (mut checked, mut announced) = (Cow::Borrowed(ports), Cow::Borrowed(ports));
    // Borrowing the options mutably would allocate them, and most tasks have none.
    if spec.options.network.is_some()
        && let Some(network) = &mut spec.options.network
    {
        let published = network.mappings.iter_mut().enumerate().filter(|(index, _)| app.has_host_port(*index));
        published.zip(ports).for_each(|((_, mapping), port)| mapping.assign(*port));
        mappings = &network.mappings;
        checked = mappings.iter().map(|mapping| mapping.container_port).collect();
        // As in Marathon, the variables of a port that is not published contain the task's own.
        announced = mappings.iter().map(|to| if to.host_port == 0 { to.container_port } else { to.host_port }).collect();
    }
    if !app.omits_port_variables {
        port_variables(app, &announced, mappings, &mut env);
    }
    if app.pod.is_some() {
        endpoint_variables(app, &announced, mappings, &mut env);
    }
    app_variables(app, &mut env);
    // Many programs listen on it, which they cannot on the cluster network. There it is only of use together with a published port.
    if !app.omits_port_variables && (spec.options.network.is_none() || !ports.is_empty()) {
        env.insert("HOST".into(), host.into());
    }
    // All services of a system get its variables, and some would prefer these to their own settings.
    if app.template().system().is_some() {
        _ = (env.remove("HOST"), env.remove("PORT"));
    }
    env.insert("MESOS_TASK_ID".into(), task.as_str().into());
    for (name, value) in &app.env {
        env.insert(name.into(), value.into());
    }
    // Agents read it, so only the label itself may set it.
    match app.labels.get(SHARED_LABEL).filter(|paths| !paths.contains('\0')) {
        Some(paths) => env.insert(SHARED_VARIABLE.into(), paths.into()),
        None => env.remove(SHARED_VARIABLE),
    };
    spec.env = env.into();
    add_node_address(&mut spec, host);
    if has_checks {
        *spec.checks = std::mem::take(&mut *spec.checks).of_instance(&checked);
    }
    if app.options.status_check.is_some() {
        spec.options.status_check = spec.checks.health.pop().map(Box::new);
    }
    spec
}

/// Sets [`NODE_ADDRESS_VARIABLE`] if the task has containers in a network of their own.
pub(crate) fn add_node_address(spec: &mut TaskSpec, host: &str) {
    let is_apart =
        spec.options.network.is_some() || spec.image.as_ref().is_some_and(|image| image.options.network != Network::Host);
    if is_apart && spec.template().images().next().is_some() {
        spec.env.extend([(NODE_ADDRESS_VARIABLE.to_owned(), host.to_owned())]);
    }
}

/// Whether a label is part of the environment.
pub fn reaches_instances(key: &str, value: &str) -> bool {
    key.len() < LABEL_BYTES_MAX && value.len() < LABEL_BYTES_MAX && !value.contains('\0')
}

/// The largest possible description of an instance, for checking a definition.
pub fn largest_spec(app: &App) -> TaskSpec {
    let ports: Vec<u16> = (0..=u16::MAX).rev().take(app.ports.len()).collect();
    task_spec(app, &TaskId::of_app(&app.id, &"0".repeat(UNIQUE_BYTES)), &ports, &"h".repeat(HOST_BYTES_MAX))
}

/// Length of the UUID in a task id.
pub(crate) const UNIQUE_BYTES: usize = 36;

/// About as many variables come from drover.
pub(crate) const OWN_VARIABLES: usize = 16;

fn port_variables(app: &App, ports: &[u16], mappings: &[PortMapping], env: &mut NamedValues<'_>) {
    let Some(first) = ports.first() else { return };
    let all: Vec<String> = ports.iter().map(u16::to_string).collect();
    env.insert("PORT".into(), first.to_string().into());
    env.insert("PORTS".into(), all.join(",").into());
    for (index, port) in ports.iter().enumerate() {
        let mut set = |name: String| env.insert(name.into(), port.to_string().into());
        set(format!("PORT{index}"));
        set(format!("PORT_{}", mappings.get(index).map_or(*port, |mapping| mapping.container_port)));
        if let Some(name) = app.ports.get(index).and_then(|definition| definition.name.as_deref()) {
            // As in Marathon, a hyphen in the name is kept. Shells cannot read such a variable, and some remove it, so there is
            // a second one with `_`.
            set(format!("PORT_{}", name.to_ascii_uppercase()));
            set(format!("PORT_{}", variable_part(name)));
        }
    }
    // Last, because a service port may have the number of another port's host port.
    for (definition, port) in app.ports.iter().zip(ports).filter(|(definition, _)| mappings.is_empty() && definition.port != 0)
    {
        env.insert(format!("PORT_{}", definition.port).into(), port.to_string().into());
    }
}

/// The names of ports in Marathon's pods. `ENDPOINT_` has the one on which the program listens.
fn endpoint_variables(app: &App, ports: &[u16], mappings: &[PortMapping], env: &mut NamedValues<'_>) {
    for (index, (definition, port)) in app.ports.iter().zip(ports).enumerate() {
        let name = definition.name.as_deref().unwrap_or_default().to_ascii_uppercase().replace('-', "_");
        let own = mappings.get(index).map(|mapping| mapping.container_port);
        let of_node = app.has_host_port(index).then_some(*port);
        for (prefix, port) in [("ENDPOINT", own.or(of_node)), ("EP_HOST", of_node), ("EP_CONTAINER", own)] {
            if let Some(port) = port {
                env.insert(format!("{prefix}_{name}").into(), port.to_string().into());
            }
        }
    }
}

fn app_variables<'a>(app: &'a App, env: &mut NamedValues<'a>) {
    let mut set = |name: &'static str, value: Cow<'a, str>| env.insert(name.into(), value);
    set("MARATHON_APP_ENFORCE_GROUP_ROLE", "FALSE".into());
    set("MARATHON_APP_ID", app.id.as_str().into());
    if let Some(container) = app.container.as_ref().filter(|container| !container.source.is_system) {
        set("MARATHON_APP_DOCKER_IMAGE", container.source.reference.as_str().into());
    }
    let resources = &app.resources;
    set("MARATHON_APP_RESOURCE_CPUS", cpus(resources.cpus_milli).into());
    set("MARATHON_APP_RESOURCE_DISK", mebibytes(resources.disk_bytes).into());
    set("MARATHON_APP_RESOURCE_GPUS", resources.gpus.to_string().into());
    set("MARATHON_APP_RESOURCE_MEM", mebibytes(resources.mem_bytes).into());
    set("MARATHON_APP_VERSION", app.version.to_string().into());
    let (mut keys, mut seen) = (Vec::new(), BTreeSet::new());
    for (key, value) in &app.labels {
        if !reaches_instances(key, value) {
            continue;
        }
        let key = variable_part(key);
        env.insert(format!("MARATHON_APP_LABEL_{key}").into(), value.into());
        if seen.insert(key.clone()) {
            keys.push(key);
        }
    }
    env.insert("MARATHON_APP_LABELS".into(), keys.join(" ").into());
}

/// The number of CPUs with at least one fraction digit.
pub(crate) fn cpus(milli: u64) -> String {
    format!("{:?}", milli as f64 / 1000.0)
}

/// The amount in MiB with at least one fraction digit, as in Marathon: `32.0`, `0.5`.
pub(crate) fn mebibytes(bytes: u64) -> String {
    format!("{:?}", bytes as f64 / f64::from(1 << 20))
}

/// Converts text to upper case and replaces each sequence of other characters than letters, digits and `_` by one `_`.
fn variable_part(text: &str) -> String {
    let mut part = String::with_capacity(text.len());
    let mut in_run = false;
    for c in text.chars() {
        if c.is_ascii_alphanumeric() || c == '_' {
            part.push(c.to_ascii_uppercase());
            in_run = false;
        } else if !in_run {
            part.push('_');
            in_run = true;
        }
    }
    part
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::apps::app::{KILL_GRACE_DEFAULT, PortDefinition, Program};
    use crate::model::ids::AppId;
    use crate::model::time::Timestamp;
    use std::collections::BTreeMap;

    fn app(id: &str) -> App {
        let mut app = App::new(AppId::parse(id).unwrap(), Program::Shell("sleep 600".into()));
        app.resources.cpus_milli = 100;
        app.resources.mem_bytes = 32 << 20;
        app
    }

    fn port(port: u16, name: Option<&str>) -> PortDefinition {
        PortDefinition { port, protocol: "tcp".into(), name: name.map(str::to_owned), labels: BTreeMap::new() }
    }

    #[test]
    fn a_pod_gets_the_variables_of_its_endpoints() {
        let mut pod = App { pod: Some("{}".into()), ports: vec![port(1, Some("web-ui")), port(2, Some("db"))], ..app("/p") };
        let variables = |app: &App, ports: &[u16]| {
            let spec = task_spec(app, &TaskId::new("p.1"), ports, "n1");
            let own = spec.env.iter().filter(|(name, _)| name.starts_with('E'));
            own.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(variables(&pod, &[7, 8]), "ENDPOINT_DB=8 ENDPOINT_WEB_UI=7 EP_HOST_DB=8 EP_HOST_WEB_UI=7");
        let mappings = [80, 5432].map(|container_port| PortMapping { host_port: 0, container_port, protocol: "tcp".into() });
        pod.options.network = Some(crate::model::cluster::network::ClusterNetwork {
            mappings: mappings.into(),
            unpublished: vec![1],
            ..Default::default()
        });
        assert_eq!(
            variables(&pod, &[7]),
            "ENDPOINT_DB=5432 ENDPOINT_WEB_UI=80 EP_CONTAINER_DB=5432 EP_CONTAINER_WEB_UI=80 EP_HOST_WEB_UI=7"
        );
        assert_eq!(variables(&App { pod: None, ..pod }, &[7]), "");
    }

    #[test]
    fn an_instance_gets_the_same_environment_as_in_marathon() {
        let mut web = app("/prod/web");
        web.version = Timestamp(1_704_103_200_000);
        web.ports = vec![port(10000, Some("http-api")), port(10001, None)];
        web.labels =
            [("HAPROXY_0_VHOST".into(), "a.b".into()), ("a..é b".into(), "x".into()), ("big".into(), "y".repeat(512))].into();
        web.env = [("HOST".into(), "mine".into()), ("GREETING".into(), "hello".into())].into();
        let spec = task_spec(&web, &TaskId::new("prod_web.1"), &[31005, 31002], "n1");
        let env: Vec<String> = spec.env.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(
            env,
            [
                "GREETING=hello",
                "HOST=mine",
                "MARATHON_APP_ENFORCE_GROUP_ROLE=FALSE",
                "MARATHON_APP_ID=/prod/web",
                "MARATHON_APP_LABELS=HAPROXY_0_VHOST A_B",
                "MARATHON_APP_LABEL_A_B=x",
                "MARATHON_APP_LABEL_HAPROXY_0_VHOST=a.b",
                "MARATHON_APP_RESOURCE_CPUS=0.1",
                "MARATHON_APP_RESOURCE_DISK=0.0",
                "MARATHON_APP_RESOURCE_GPUS=0",
                "MARATHON_APP_RESOURCE_MEM=32.0",
                "MARATHON_APP_VERSION=2024-01-01T10:00:00.000Z",
                "MESOS_TASK_ID=prod_web.1",
                "PORT=31005",
                "PORT0=31005",
                "PORT1=31002",
                "PORTS=31005,31002",
                "PORT_10000=31005",
                "PORT_10001=31002",
                "PORT_31002=31002",
                "PORT_31005=31005",
                "PORT_HTTP-API=31005",
                "PORT_HTTP_API=31005",
            ]
        );
        assert_eq!(crate::model::tasks::sandbox::check_env(spec.env.iter()), []);
        assert_eq!(spec.kill_grace, KILL_GRACE_DEFAULT);
    }

    #[test]
    fn an_instance_on_a_bridge_gets_its_host_ports_by_the_ports_of_its_container() {
        use crate::model::tasks::container::{ContainerOptions, Network};
        use crate::model::tasks::image::{Container, ContainerKind, ImageSource};
        let mapping = |host_port, container_port| PortMapping { host_port, container_port, protocol: "tcp".into() };
        let options = ContainerOptions { network: Network::Bridge(vec![mapping(0, 80), mapping(0, 0)]), ..Default::default() };
        let source = ImageSource::new("nginx");
        let container = Some(Box::new(Container { source, kind: ContainerKind::Docker, options }));
        let web = App { container, ports: vec![port(10000, None), port(10001, None)], ..app("/web") };
        let spec = task_spec(&web, &TaskId::new("web.1"), &[31005, 31002], "n1");
        let env: Vec<_> = spec.env.iter().filter(|(name, _)| name.starts_with("PORT_")).collect();
        assert_eq!(env, [("PORT_31002", "31002"), ("PORT_80", "31005")]);
        assert_eq!(spec.image.unwrap().options.network.mappings(), [mapping(31005, 80), mapping(31002, 31002)]);
    }

    #[test]
    fn on_the_cluster_network_only_published_ports_take_a_host_port() {
        use crate::model::tasks::health::{AddressKind, Endpoint, HealthCheck, PortRef, Probe};
        use crate::model::time::Millis;
        let mapping = |host_port, container_port| PortMapping { host_port, container_port, protocol: "tcp".into() };
        let mappings = vec![mapping(0, 5432), mapping(0, 80), mapping(0, 0)];
        let mut web = App { ports: vec![port(10000, None); 3], ..app("/web") };
        web.options.network =
            Some(crate::model::cluster::network::ClusterNetwork { mappings, unpublished: vec![0], ..Default::default() });
        let probe = Probe::Tcp(Endpoint { port: PortRef::Index(1), address: AddressKind::Node });
        let [grace, interval, timeout, delay] = [Millis(1); 4];
        web.checks.health.push(HealthCheck { probe, grace, interval, timeout, max_failures: 3, delay });
        assert_eq!(crate::decide::matcher::port_requests(&web).len(), 2);
        let spec = task_spec(&web, &TaskId::new("web.1"), &[31005, 31002], "n1");
        assert_eq!(spec.env.get("PORTS"), Some("5432,31005,31002"));
        assert_eq!(spec.checks.health[0].endpoint().unwrap().port, PortRef::Number(80));
        let expect = [mapping(0, 5432), mapping(31005, 80), mapping(31002, 31002)];
        assert_eq!(spec.options.network.as_ref().unwrap().mappings, expect);
        assert_eq!(spec.env.get("HOST"), Some("n1"));
        web.options.network.as_mut().unwrap().unpublished = vec![0, 1, 2];
        assert_eq!(task_spec(&web, &TaskId::new("web.1"), &[], "n1").env.get("HOST"), None);
    }

    #[test]
    fn a_status_check_gets_its_port_and_is_no_health_check() {
        use crate::model::tasks::health::{AddressKind, Endpoint, HealthCheck, PortRef, Probe};
        let [grace, interval, timeout, delay] = [crate::model::time::Millis(1); 4];
        let check = |port| {
            let probe = Probe::Tcp(Endpoint { port, address: AddressKind::Loopback });
            Some(Box::new(HealthCheck { probe, grace, interval, timeout, max_failures: 0, delay }))
        };
        let mut web = App { ports: vec![port(10000, None); 2], ..app("/web") };
        web.options.status_check = check(PortRef::Index(1));
        let spec = task_spec(&web, &TaskId::new("web.1"), &[31005, 31002], "n1");
        assert_eq!((&spec.options.status_check, spec.checks.is_empty()), (&check(PortRef::Number(31002)), true));
    }

    #[test]
    fn an_app_that_omits_the_variables_of_ports_keeps_its_own() {
        let mut web = App { omits_port_variables: true, ports: vec![port(10000, Some("http"))], ..app("/web") };
        web.env.insert("PORT1".into(), "mine".into());
        let spec = task_spec(&web, &TaskId::new("web.1"), &[31005], "n1");
        assert_eq!(Vec::from_iter(spec.env.iter().filter(|(name, _)| !name.starts_with('M'))), [("PORT1", "mine")]);
    }

    #[test]
    fn no_ports_no_port_variables() {
        let spec = task_spec(&app("/a"), &TaskId::new("a.1"), &[], "n1");
        assert!(!spec.env.iter().any(|(name, _)| name.starts_with("PORT")), "{:?}", spec.env);
    }
}
