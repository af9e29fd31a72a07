//! Reads the description of a task, and of its executor.

use super::container::{check_endpoint, is_empty, read_host_volumes, read_image, read_network};
use super::parameters::as_fields;
use super::resource::read_resources;
use super::{Errors, MEGABYTE, NOT_SUPPORTED, duration, wire};
use data_encoding::BASE64;
use drover_api::ITEMS_MAX;
use drover_api::{CPUS_MAX, MEBIBYTES_MAX};
use drover_core::model::frameworks::framework::{EXECUTOR_DATA_BYTES_MAX, ExecutorInfo, TaskInfo};
use drover_core::model::frameworks::reservation::{NamedResources, check_container_paths};
use drover_core::model::ids::{AgentId, FrameworkTaskId};
use drover_core::model::tasks::container::Network;
use drover_core::model::tasks::download::{DOWNLOADS_MAX, Download, DownloadPart};
use drover_core::model::tasks::health::{AddressKind, Checks, Endpoint, HealthCheck, HttpRequest, PortRef, Probe};
use drover_core::model::tasks::resource_limits::{ResourceLimits, UNLIMITED};
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::tasks::sandbox;
use drover_core::model::tasks::task::Program;
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::model::tasks::variables::Variables;
use drover_core::model::time::Millis;
use itertools::Itertools;
use prost::Message;
use std::collections::BTreeMap;

/// Maximum length of the id of an agent in a task, in bytes. Those of drover's agents are shorter.
const AGENT_ID_BYTES_MAX: usize = 255;

/// Time between SIGTERM and SIGKILL if the framework has not set it, as in Mesos.
const KILL_GRACE: Millis = Millis::from_secs(3);

/// Time between the request to an executor to exit and SIGKILL if the framework has not set it, as in Mesos.
const SHUTDOWN_GRACE: Millis = Millis::from_secs(5);

/// Maximum timeout of a health check. Also the timeout of one without.
const CHECK_TIMEOUT_MAX: Millis = Millis::from_secs(86_400);

/// Memory of a task that requests none, because it would have no limit then. In Mesos such a task has the memory of its executor.
const MEM_BYTES_DEFAULT: u64 = 32 * MEGABYTE;

/// Reads the description of a task. The discovery information is ignored, and the labels are only passed to an executor: in
/// Mesos they are only displayed.
///
/// # Errors
/// The message of the `TASK_ERROR` status.
pub fn task_info(info: &wire::TaskInfo) -> Result<TaskInfo, String> {
    let mut errors = Errors::default();
    let task = read_task(info, "task_id", info.executor.is_some(), &mut errors);
    task.filter(|_| errors.0.is_empty()).ok_or_else(|| errors.0.join("; "))
}

/// [`task_info`] for a task of a group that an executor of its framework runs. It may have a command, which is only passed on.
pub(super) fn task_in_custom_group(info: &wire::TaskInfo) -> Result<TaskInfo, String> {
    let mut errors = Errors::default();
    let task = read_task(&wire::TaskInfo { command: None, ..info.clone() }, "task_id", true, &mut errors);
    // Secrets would get lost on the way to the executor.
    if let Some(command) = &info.command {
        let mut variables = command.environment.iter().flat_map(|environment| &environment.variables);
        let has_secret = variables.any(|variable| variable.r#type() == wire::VariableType::Secret);
        errors.add_if(has_secret, "command.environment", "must not have secrets");
    }
    task.filter(|_| errors.0.is_empty()).ok_or_else(|| errors.0.join("; "))
}

/// `id`: the field that contains the id. `has_executor`: whether an executor runs it. Returns `None` only after an error.
fn read_task(info: &wire::TaskInfo, id: &str, has_executor: bool, errors: &mut Errors) -> Option<TaskInfo> {
    let changed = as_fields(info, errors);
    let info = changed.as_ref().unwrap_or(info);
    let is_unusable = has_executor && info.container.as_deref().is_some_and(|container| !is_empty(container));
    errors.add_if(is_unusable, "container", "is not supported in a task with an executor: give it to the executor");
    errors.add_if(info.check.is_some(), "check", NOT_SUPPORTED);
    errors.add_if(!info.limits.is_empty() && has_executor, "limits", "is not supported in a task with an executor");
    errors.add_if(info.command.is_some() && has_executor, "command", "must not be set with 'executor'");
    let task = errors.check(id, FrameworkTaskId::parse(&info.task_id.value));
    errors.add_if(info.agent_id.value.len() > AGENT_ID_BYTES_MAX, "agent_id", "is not that of an agent");
    let parts = read_resources(&info.resources, errors);
    let mut resources = parts.iter().fold(Scalars::default(), |sum, part| sum.plus(&part.scalars));
    if resources.mem_bytes == 0 && !has_executor {
        resources.mem_bytes = MEM_BYTES_DEFAULT;
    }
    let limits = read_limits(&info.limits, &resources, errors);
    // The ranges were merged, which limits the number of ports.
    let ports = parts.iter().fold(Ports::default(), |sum, part| sum.plus(&part.ports));
    let paths = parts.iter().filter_map(|part| part.volume.as_ref()).map(|volume| volume.container_path.as_str());
    errors.check("resources.disk.disk.volume.container_path", check_container_paths(paths));
    let has_volume = parts.iter().any(|part| part.volume.is_some());
    errors.add_if(has_volume && has_executor, "resources.disk.disk", "must be among the resources of the executor");
    let container = info.container.as_deref().filter(|_| !has_executor);
    let network = container.and_then(|container| read_network(container, &ports, errors));
    let mem_bytes = limits.mem_bytes.unwrap_or(resources.mem_bytes);
    let read = |container| read_image(container, info.command.as_deref(), &ports, mem_bytes, network.is_some(), errors);
    let (image, properties) = container.and_then(read).unzip();
    // Only a container can have a terminal. No client can attach to it, so a task without an image runs without one.
    let has_terminal = image.is_some() && container.is_some_and(|container| container.tty_info.is_some());
    let without_image = container.filter(|_| image.is_none());
    let host_volumes = without_image.map(|container| read_host_volumes(container, errors)).unwrap_or_default();
    errors.add_if(has_volume && image.is_some(), "resources.disk.disk", "is not supported in a task with an image");
    errors.add_if(info.command.is_none() && !has_executor && image.is_none(), "command", "is missing");
    let is_reserved = |part: &NamedResources| part.volume.is_some() || !part.reservations.is_empty() && !part.scalars.is_zero();
    let reserved = parts.into_iter().filter(is_reserved).collect_vec();
    // An image has the program and the user.
    let on_node = info.command.as_deref().filter(|_| image.is_none());
    let program = on_node.map_or(Program::Argv(Vec::new()), |command| read_program(command, errors));
    let env = info.command.as_ref().map(|command| read_environment(command, errors)).unwrap_or_default();
    let downloads = info.command.as_ref().map(|command| read_downloads(&command.uris, image.is_some(), errors));
    let user = on_node.and_then(|command| command.user.clone()).filter(|user| !user.is_empty());
    let user_error = user.as_deref().and_then(sandbox::check_user);
    errors.0.extend(user_error.map(|error| format!("command.user {}", error.why)));
    let grace_period = info.kill_policy.as_ref().and_then(|policy| policy.grace_period.as_ref());
    let kill_grace = read_nanoseconds("kill_policy.grace_period", grace_period, errors).unwrap_or(KILL_GRACE);
    // An executor observes these itself.
    let run_time_max = info.max_completion_time.as_ref().filter(|_| !has_executor);
    let run_time_max = read_nanoseconds("max_completion_time", run_time_max, errors);
    let health = info.health_check.as_ref().filter(|_| !has_executor);
    let health = health.and_then(|check| read_health_check(check, errors));
    if let Some((image, endpoint)) = image.as_ref().zip(health.as_ref().and_then(HealthCheck::endpoint)) {
        errors.check("health_check", check_endpoint(&image.options.network, endpoint));
    }
    let is_ipv6 =
        health.as_ref().and_then(HealthCheck::endpoint).is_some_and(|endpoint| endpoint.address == AddressKind::LoopbackV6);
    errors.add_if(is_ipv6 && network.is_some(), "health_check", "must have the protocol IPv4: the cluster network has no IPv6");
    let executor = info.executor.as_ref().and_then(|executor| read_executor(executor, info, errors));
    Some(TaskInfo {
        task: task?,
        agent: AgentId::new(info.agent_id.value.as_str()),
        resources,
        reserved,
        ports: ports.iter().collect_vec(),
        program,
        user,
        env,
        kill_grace,
        run_time_max,
        checks: Checks { health: health.into_iter().collect(), readiness: None },
        executor: executor.map(Box::new),
        image: image.map(Box::new),
        properties: properties.unwrap_or_default(),
        options: TaskOptions {
            has_terminal,
            limits,
            network,
            host_volumes,
            downloads: downloads.unwrap_or_default(),
            ..TaskOptions::default()
        },
    })
}

fn read_limits(
    limits: &std::collections::BTreeMap<String, wire::Scalar>,
    reserved: &Scalars,
    errors: &mut Errors,
) -> ResourceLimits {
    errors.add_if(limits.keys().any(|name| name != "cpus" && name != "mem"), "limits", "must only have cpus and mem");
    let mut read = |name: &str, unit: f64, max: f64| {
        let limit = match limits.get(name)?.value {
            f64::INFINITY => Ok(UNLIMITED),
            value if (0.0..=max).contains(&value) => Ok((value * unit).round() as u64),
            _ => Err(format!("must be from 0 to {max}, or Infinity")),
        };
        errors.check(&format!("limits.{name}"), limit)
    };
    let read =
        ResourceLimits { cpus_milli: read("cpus", 1000.0, CPUS_MAX), mem_bytes: read("mem", MEGABYTE as f64, MEBIBYTES_MAX) };
    read.check(reserved).into_iter().for_each(|(name, why)| errors.add(&format!("limits.{name}"), why));
    read
}

/// Reads the executor of a task. Both are passed to the executor as the framework has sent them.
pub(super) fn read_executor(executor: &wire::ExecutorInfo, task: &wire::TaskInfo, errors: &mut Errors) -> Option<ExecutorInfo> {
    errors.add_if(executor.r#type() == wire::ExecutorType::Default, "executor.type", "must be CUSTOM");
    let grace_period = executor.shutdown_grace_period.as_ref();
    let kill_grace = read_nanoseconds("executor.shutdown_grace_period", grace_period, errors).unwrap_or(SHUTDOWN_GRACE);
    let mut process = wire::TaskInfo {
        task_id: executor.executor_id.clone(),
        resources: executor.resources.clone(),
        command: executor.command.clone().map(Box::new),
        container: executor.container.clone(),
        ..wire::TaskInfo::default()
    };
    if process.resources.is_empty() {
        // Unlike a task, it needs none. Then it has the same memory as a task that requests none.
        let none = wire::Resource { name: "mem".to_owned(), scalar: Some(wire::Scalar { value: 0.0 }), ..Default::default() };
        process.resources.push(none);
    }
    let mut own_errors = Errors::default();
    let process = read_task(&process, "executor_id", false, &mut own_errors);
    let image = process.as_ref().and_then(|process| process.image.as_ref());
    let why = "must be HOST: the executor connects to its agent at the node's loopback address";
    own_errors.add_if(image.is_some_and(|image| image.options.network != Network::Host), "container.docker.network", why);
    let has_limit = process.as_ref().is_some_and(|process| process.options.limits.mem_bytes.is_some());
    own_errors.add_if(has_limit, "container.docker.parameters", "must not have memory: the limit follows from the resources");
    errors.0.extend(own_errors.0.into_iter().map(|error| format!("executor.{error}")));
    // The leader fills these in, so they do not distinguish executors.
    let mut info = wire::ExecutorInfo { framework_id: None, ..executor.clone() };
    info.resources.iter_mut().for_each(|resource| resource.allocation_info = None);
    let info = encode("executor", &info, errors);
    let task_info = encode("the task", &wire::TaskInfo { executor: None, ..task.clone() }, errors);
    let agent = AgentId::new(task.agent_id.value.as_str());
    Some(ExecutorInfo { process: TaskInfo { agent, kill_grace, ..process? }, info, task_info })
}

/// A message in protobuf and base64.
pub(super) fn encode(field: &str, message: &impl Message, errors: &mut Errors) -> String {
    if message.encoded_len() > EXECUTOR_DATA_BYTES_MAX {
        errors.add(field, format_args!("must have at most {EXECUTOR_DATA_BYTES_MAX} bytes"));
        return String::new();
    }
    BASE64.encode(&message.encode_to_vec())
}

/// Reads the program of a task without an image.
fn read_program(command: &wire::CommandInfo, errors: &mut Errors) -> Program {
    let value = command.value.clone().unwrap_or_default();
    errors.add_if(value.trim().is_empty(), "command.value", "must not be empty");
    if command.shell() {
        Program::Shell(value)
    } else {
        // The first argument is what the program sees as its own name. drover always passes `value` there.
        Program::Argv([value].into_iter().chain(command.arguments.iter().skip(1).cloned()).collect())
    }
}

/// Checks what applies to all commands, and returns the environment.
fn read_environment(command: &wire::CommandInfo, errors: &mut Errors) -> Variables {
    let has_zero_byte = command.value.iter().chain(&command.arguments).any(|text| text.contains('\0'));
    errors.add_if(has_zero_byte, "command", "must not contain a zero byte");
    let variables = command.environment.as_ref().map_or(&[][..], |environment| &environment.variables);
    for (field, count) in [("command.arguments", command.arguments.len()), ("command.environment", variables.len())] {
        if count > ITEMS_MAX {
            errors.add(field, format_args!("must have at most {ITEMS_MAX} items, and has {count}"));
        }
    }
    let mut env = BTreeMap::new();
    for variable in variables.iter().take(ITEMS_MAX) {
        let field = format!("command.environment.{}", variable.name);
        match &variable.value {
            _ if variable.r#type() == wire::VariableType::Secret => errors.add(&field, "is a secret, which is not supported"),
            Some(value) => _ = env.insert(variable.name.as_str(), value.as_str()),
            None => errors.add(&field, "needs a value"),
        }
    }
    let invalid = sandbox::check_env(env.iter().map(|(name, value)| (*name, *value)));
    errors.0.extend(invalid.into_iter().map(|error| format!("command.environment.{error}")));
    env.into()
}

fn read_downloads(uris: &[wire::Uri], has_image: bool, errors: &mut Errors) -> Vec<Download> {
    if uris.len() > DOWNLOADS_MAX {
        errors.add("command.uris", format_args!("must have at most {DOWNLOADS_MAX} items, and has {}", uris.len()));
        return Vec::new();
    }
    let read = |(index, uri): (usize, &wire::Uri)| {
        let download = Download {
            path: uri.output_file.clone().filter(|path| !path.is_empty()),
            is_extracted: uri.extract(),
            is_executable: uri.executable(),
            is_cached: uri.cache(),
            ..Download::new(&uri.value)
        };
        for (part, why) in download.check() {
            let field = if part == DownloadPart::Path { "output_file" } else { "value" };
            errors.add(&format!("command.uris.{index}.{field}"), why);
        }
        if let Some(why) = download.check_with_image().filter(|_| has_image) {
            errors.add("command.uris", why);
        }
        download
    };
    uris.iter().enumerate().map(read).collect()
}

fn read_nanoseconds(field: &str, time: Option<&wire::Nanoseconds>, errors: &mut Errors) -> Option<Millis> {
    let nanoseconds = u64::try_from(time?.nanoseconds).map_err(|_| "must not be negative");
    errors.check(field, nanoseconds).map(|nanoseconds| Millis(nanoseconds.div_ceil(1_000_000)))
}

fn read_health_check(check: &wire::HealthCheck, errors: &mut Errors) -> Option<HealthCheck> {
    let kind = match check.r#type() {
        // As in Mesos.
        wire::CheckType::Unknown if check.command.is_some() => wire::CheckType::Command,
        wire::CheckType::Unknown if check.http.is_some() => wire::CheckType::Http,
        kind => kind,
    };
    let probe = match (kind, &check.command, &check.http, &check.tcp) {
        (wire::CheckType::Command, Some(command), ..) => command_probe(command),
        (wire::CheckType::Http, _, Some(http), _) => http_probe(http),
        (wire::CheckType::Tcp, .., Some(tcp)) => endpoint(tcp.port, tcp.protocol()).map(Probe::Tcp),
        _ => Err("must have a type and the field for this type"),
    };
    let probe = errors.check("health_check", probe);
    let mut seconds =
        |field: &str, value: f64| errors.check(&format!("health_check.{field}"), duration(value)).unwrap_or_default();
    let timeout = seconds("timeout_seconds", check.timeout_seconds());
    Some(HealthCheck {
        grace: seconds("grace_period_seconds", check.grace_period_seconds()),
        interval: seconds("interval_seconds", check.interval_seconds()),
        timeout: if timeout == Millis(0) { CHECK_TIMEOUT_MAX } else { timeout.min(CHECK_TIMEOUT_MAX) },
        max_failures: check.consecutive_failures(),
        delay: seconds("delay_seconds", check.delay_seconds()),
        probe: probe?,
    })
}

fn command_probe(command: &wire::CommandInfo) -> Result<Probe, &'static str> {
    let value = command.value.as_deref().unwrap_or_default();
    if !command.shell() {
        return Err("must have a command with 'shell'");
    }
    let has_variables = command.environment.as_ref().is_some_and(|environment| !environment.variables.is_empty());
    if !command.uris.is_empty() || has_variables || !command.user().is_empty() {
        return Err("must have a command without uris, environment and user: it has the environment and the user of the task");
    }
    if value.trim().is_empty() || value.contains('\0') {
        return Err("must have a command that is not empty and has no zero byte");
    }
    Ok(Probe::Command(value.to_owned()))
}

fn http_probe(http: &wire::HttpCheck) -> Result<Probe, &'static str> {
    // The characters that a request line can contain.
    let is_valid = |c: char| c.is_ascii_graphic() && !matches!(c, '"' | '#' | '<' | '>' | '`');
    if http.path.as_ref().is_some_and(|path| !path.starts_with('/') || !path.chars().all(is_valid)) {
        return Err("must have a path that starts with '/' and is percent-encoded");
    }
    let is_tls = match http.scheme() {
        "http" => false,
        "https" => true,
        _ => return Err("must have the scheme http or https"),
    };
    let request = HttpRequest { is_tls, path: http.path.clone(), endpoint: endpoint(http.port, http.protocol())? };
    Ok(Probe::Http { request, ignores_1xx: false })
}

fn endpoint(port: u32, protocol: wire::IpProtocol) -> Result<Endpoint, &'static str> {
    let port = u16::try_from(port).ok().filter(|port| *port > 0).ok_or("must have a port from 1 to 65535")?;
    let address = match protocol {
        wire::IpProtocol::IPv4 => AddressKind::Loopback,
        wire::IpProtocol::IPv6 => AddressKind::LoopbackV6,
    };
    Ok(Endpoint { port: PortRef::Number(port), address })
}
