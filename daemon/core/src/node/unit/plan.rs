//! Plans the transient unit of a task.

use super::container::{add_system, check_container, container_file, run_image};
use super::contents;
use super::devices::{self, DeviceGrant};
use super::environment::EnvironmentFile;
use super::exec_start::exec;
use super::facts::NodeFacts;
use super::lease;
use super::limits::{self, limits};
use super::name::{part_of_slice, sandbox_directory, slice_for_one, slice_of, unit_name, volume_directory};
use super::network;
use super::output::with_pipe;
use super::scratch;
use super::shared;
use super::sockets;
use super::volumes::{check_volumes, mount_volumes};
use super::{FIELD_APP, FIELD_FRAMEWORK, FIELD_JOB, FIELD_RUN, FIELD_STEP_OF, FIELD_TASK};
use crate::model::apps::sidecar_spec::lasting;
use crate::model::cluster::permissions::overlaps;
use crate::model::frameworks::reservation::check_container_paths;
use crate::model::ids::TaskId;
use crate::model::tasks::command_line::{Environment, command_line};
use crate::model::tasks::sandbox::{self, Manager, PropertyError, PropertyValue};
use crate::model::tasks::task::{Program, TaskSpec, VolumeMount, Workload};
use crate::model::tasks::task_options::TaskOptions;
use crate::model::time::Millis;
use itertools::Itertools;
use std::collections::BTreeMap;

/// Maximum number of units in one slice. PID 1 needs more time to start a unit that has more siblings, so further units go to
/// the next part of the slice.
pub const SLICE_UNITS_MAX: usize = 100;

/// Directory below [`NodeFacts::runtime`] that tasks see as `/run/systemd`.
pub const SKELETON: &str = "systemd";

/// The first version of systemd that keeps the peak memory and the IO of a unit when it removes its control group.
pub const SYSTEMD_KEEPS_USAGE: u32 = 257;

/// Number of units per slice.
pub type UnitsPerSlice = BTreeMap<String, usize>;

/// A transient unit to start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnitPlan {
    /// Its name.
    pub name: String,
    /// Its slice, which is also in the properties.
    pub slice: String,
    /// Its description, which is also in the properties.
    pub description: String,
    /// Arguments of `StartTransientUnit`.
    pub properties: Vec<(String, PropertyValue)>,
    /// A file that must be written before the start.
    pub environment: EnvironmentFile,
    /// The paths of its devices. Without a container, the caller adds [`device_properties`](super::device_properties) for them.
    pub devices: Vec<String>,
    /// Limits that this node cannot enforce, because a cgroup controller is missing.
    pub unenforced: Vec<&'static str>,
    /// Whether it starts a container. Then it is drover, not the task's program, that tells systemd when the unit is ready.
    pub has_container: bool,
}

/// Plans the unit of a task that gets no devices.
///
/// # Errors
/// Lists everything in the task that this node's systemd does not support.
pub fn plan(
    task: &TaskId,
    spec: &TaskSpec,
    facts: &NodeFacts,
    units_per_slice: &UnitsPerSlice,
) -> Result<UnitPlan, Vec<PropertyError>> {
    plan_with_devices(task, spec, facts, units_per_slice, &DeviceGrant::default())
}

/// Plans the unit of a task.
///
/// # Errors
/// As [`plan`].
pub fn plan_with_devices(
    task: &TaskId,
    spec: &TaskSpec,
    facts: &NodeFacts,
    units_per_slice: &UnitsPerSlice,
    grant: &DeviceGrant,
) -> Result<UnitPlan, Vec<PropertyError>> {
    let mut errors = sandbox::check_env(spec.env.iter());
    let sandbox = match &spec.image {
        Some(image) => sandbox::resolve_with_image(&spec.properties, image.user.as_deref()),
        None => sandbox::resolve(&spec.properties, spec.user.as_deref(), facts.manager, facts.systemd),
    };
    if let Some(image) = &spec.image {
        errors.extend(check_container(spec, image, facts));
    } else if matches!(&spec.program, Program::Argv(argv) if argv.first().is_none_or(|program| program.is_empty())) {
        errors.push(PropertyError { property: "args".into(), why: "the program is missing".into() });
    }
    errors.extend(contents::check(spec, facts));
    errors.extend(network::check(spec));
    for download in &spec.options.downloads {
        let own = download.check().into_iter().map(|(_, why)| why.to_owned());
        let all = own.chain(download.check_with_image().filter(|_| spec.image.is_some()));
        errors.extend(all.map(|why| PropertyError { property: "fetch".into(), why }));
    }
    let permissions = shared::permissions(spec, facts);
    let missing = spec.template().privileges().into_iter().filter(|privilege| !permissions.grant(privilege));
    errors.extend(missing.map(|privilege| PropertyError { property: privilege.key().to_owned(), why: privilege.to_string() }));
    let images = facts.images.as_ref().map(|images| &images.directory);
    let own: Vec<&str> = [&facts.runtime, &facts.data_dir].into_iter().chain(images).map(String::as_str).collect_vec();
    let is_own = |path: &str| own.iter().any(|own| overlaps(path, own));
    let of_drover = sandbox::credentials(&spec.properties).into_iter().filter(|(_, path)| is_own(path));
    errors.extend(of_drover.map(|(name, path)| PropertyError {
        property: "credentials".into(),
        why: format!("{name} cannot be {path}, which is a directory of drover's own files on this node"),
    }));
    errors.extend(check_volumes(spec, facts, &own));
    errors.extend(scratch::check(spec, facts, &own));
    errors.extend(shared::check(spec, facts, &own));
    if let Err(error) = check_container_paths(spec.volumes.iter().map(|mount| mount.path.as_str())) {
        errors.push(PropertyError { property: "volumes".into(), why: error.to_string() });
    }
    let sandbox = match sandbox {
        Ok(sandbox) if errors.is_empty() => sandbox,
        Ok(_) => return Err(errors),
        Err(more) => return Err(errors.into_iter().chain(more).collect()),
    };
    let name = unit_name(task);
    let shared = || slice_with_space(&slice_of(&facts.task_slice, &spec.workload), units_per_slice);
    let slice = counting_slice(task, spec, facts).unwrap_or_else(shared);
    let description = match &spec.options.step_of {
        Some(step) => format!("{}, {}", describe(&spec.workload), step.label()),
        None => describe(&spec.workload),
    };
    let mut properties = base_properties(task, spec, facts).into_iter().collect::<BTreeMap<_, _>>();
    let mut of_node = network::variables(spec);
    of_node.extend(
        limits::variables(spec, facts).chain(grant.variables.iter().cloned()).chain(scratch::variable(task, spec, facts)),
    );
    let environment = match spec.image.as_deref().zip(facts.images.as_ref()) {
        Some((image, images)) => {
            run_image(&mut properties, task, spec, images, facts);
            container_file(task, spec, image, images, facts, of_node, &grant.paths)
        }
        None => {
            let (argv, environment) = command(task, spec, facts, &of_node);
            properties.insert("ExecStart", exec(contents::with_links(with_pipe(argv, spec, facts), task, spec, facts)));
            properties.insert("EnvironmentFiles", PropertyValue::Files(vec![environment.path.clone()]));
            environment
        }
    };
    properties.insert("Conditions", never_start_from_file());
    properties.insert("Slice", PropertyValue::Text(slice.clone()));
    properties.insert("Description", PropertyValue::Text(description.clone()));
    if !spec.volumes.is_empty() {
        // Not bind mounts: newer versions of systemd translate the owners of files in state directories, but not in those.
        let sandbox = sandbox_directory(task);
        let link = |mount: &VolumeMount| (volume_directory(&mount.volume), format!("{sandbox}/{}", mount.path));
        properties.insert("StateDirectorySymlink", PropertyValue::Links(spec.volumes.iter().map(link).collect()));
    }
    if sandbox::may_notify(&spec.properties) {
        // Any process of the task may send notifications, because the main process is often a shell.
        properties.insert("NotifyAccess", PropertyValue::Text("all".to_owned()));
    }
    let mut properties: BTreeMap<String, PropertyValue> =
        properties.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    properties.extend(requested_properties(spec));
    // The task's own properties come last and override the defaults. Those that it must not override are rejected
    // before.
    properties.extend(sandbox);
    add_system(&mut properties, spec);
    limits::add(&mut properties, spec, facts);
    devices::add(&mut properties, grant, facts);
    sandbox::allow_execution(&mut properties, &facts.state_root, facts.systemd);
    if facts.manager == Manager::System && spec.image.is_none() {
        sandbox::hide(&mut properties, &spec.properties, &own, &format!("{}/{SKELETON}", facts.runtime));
        mount_volumes(&mut properties, task, spec, facts);
        scratch::mount(&mut properties, task, spec, facts);
        shared::add(&mut properties, task, spec, facts);
        network::add(&mut properties, task, spec, facts);
    }
    properties.extend(network::join(task, spec));
    properties.extend(network::order(spec));
    if let Some(before) = units_before(task, spec) {
        sandbox::append(&mut properties, "After", before);
    }
    lease::bind(&mut properties, task, spec);
    contents::add(&mut properties, task, spec, facts);
    if facts.manager == Manager::System && spec.image.is_none() {
        sockets::hide(&mut properties, spec, &contents::run_of_node(task, spec, facts));
    }
    let properties = properties.into_iter().collect();
    Ok(UnitPlan {
        name,
        slice,
        description,
        properties,
        environment,
        devices: grant.paths.clone(),
        unenforced: unenforced(spec, facts),
        has_container: spec.image.is_some(),
    })
}

/// The slice that the task of a job has for itself, if systemd would lose what it has used. The control group of a slice outlives the
/// task, and has the same counters. An instance with steps always has one, for all its units.
pub fn counting_slice(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> Option<String> {
    let is_counted = facts.enforces.contains("memory") || facts.enforces.contains("io");
    let is_needed = spec.workload.is_run() && is_counted && facts.systemd < SYSTEMD_KEEPS_USAGE;
    let slice = || slice_for_one(&slice_of(&facts.task_slice, &spec.workload), spec.assigned_task(task));
    (is_needed || spec.is_one_of_several()).then(slice)
}

/// The units of its instance that must outlive that of a task. With these, systemd keeps the order when it stops all at a shutdown.
fn units_before(task: &TaskId, spec: &TaskSpec) -> Option<Vec<String>> {
    let before: Vec<String> = match &spec.options.step_of {
        Some(step) => step.after.iter().map(unit_name).collect(),
        None => lasting(&spec.steps(task)).iter().map(unit_name).collect(),
    };
    (!before.is_empty()).then_some(before)
}

fn base_properties(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> [(&'static str, PropertyValue); 19] {
    use PropertyValue as V;
    let text = |text: &str| V::Text(text.to_owned());
    let directory = sandbox_directory(task);
    let sandbox = format!("{}/{directory}", facts.state_root);
    let volumes = spec.volumes.iter().map(|mount| volume_directory(&mount.volume));
    let (mut name, mut fields) = (identifier(&spec.workload), journal_fields(task, &spec.workload));
    if let Some(step) = &spec.options.step_of {
        name = format!("{name}.{}", step.name);
        fields.push(format!("{FIELD_STEP_OF}={}", step.task).into_bytes());
    }
    [
        // With `exec`, unlike `simple`, a missing program fails the start.
        ("Type", text("exec")),
        // These two keep a unit after it has exited or failed, until the agent has recorded that and unloads it.
        ("RemainAfterExit", V::Bool(true)),
        ("CollectMode", text("inactive")),
        // The unit is active until its last process has exited. Until then it keeps its resources.
        ("ExitType", text("cgroup")),
        // Only drover decides about restarts.
        ("Restart", text("no")),
        // Without this, a child process that ran out of memory would be killed unnoticed.
        ("OOMPolicy", text("kill")),
        ("KillMode", text("control-group")),
        ("TimeoutStopUSec", V::U64(usec(spec.kill_grace))),
        ("RuntimeMaxUSec", V::U64(spec.run_time_max.map_or(u64::MAX, usec))),
        // Directories that the task can write, whatever user it has and had before. The first is also its working directory.
        ("StateDirectory", V::Texts([directory].into_iter().chain(volumes).collect())),
        ("StateDirectoryMode", V::U32(0o750)),
        ("WorkingDirectory", V::Text(sandbox)),
        ("StandardOutput", text("journal")),
        ("StandardError", text("journal")),
        // Accounting of CPU and memory is enabled by their limits; that of I/O is not.
        ("IOAccounting", V::Bool(true)),
        ("SyslogIdentifier", V::Text(name)),
        ("LogExtraFields", V::ByteTexts(fields)),
        // journald's own limit drops lines without reporting it to the task. This limit is higher than what a healthy
        // program logs.
        ("LogRateLimitIntervalUSec", V::U64(1_000_000)),
        ("LogRateLimitBurst", V::U32(10_000)),
    ]
}

/// Converts a duration. systemd treats zero as infinite, but here it means "immediately".
pub(super) fn usec(span: Millis) -> u64 {
    span.0.saturating_mul(1000).max(1)
}

fn requested_properties(spec: &TaskSpec) -> Vec<(String, PropertyValue)> {
    // The group only decides what the node grants.
    let TaskOptions {
        group: _,
        limits: _,
        devices: _,
        volumes: _,
        host_volumes: _,
        secret_env: _,
        pull_secret: _,
        files: _,
        downloads: _,
        status_check: _,
        has_terminal: _,
        is_user_optional: _,
        is_disk_enforced: _,
        network: _,
        egress: _,
        has_cluster_names: _,
        routed_ports: _,
        settling: _,
        write_lease: _,
        one_off: _,
        init: _,
        sidecars: _,
        scratch: _,
        scratch_of: _,
        step_of: _,
        service: _,
    } = &*spec.options;
    let mut asked = limits(spec.resources.clone());
    if let Some(user) = &spec.user {
        asked.push(("User".to_owned(), PropertyValue::Text(user.clone())));
    }
    asked
}

fn unenforced(spec: &TaskSpec, facts: &NodeFacts) -> Vec<&'static str> {
    let wanted = [
        ("cpu", true),
        ("memory", spec.resources.mem_bytes > 0),
        ("pids", true),
        ("io", spec.properties.contains_key("IOWeight")),
    ];
    let missing = |(controller, is_wanted): &(&'static str, bool)| *is_wanted && !facts.enforces.contains(*controller);
    wanted.iter().filter(|one| missing(one)).map(|(controller, _)| *controller).collect_vec()
}

/// Returns the command line for systemd, and the task's environment. `of_node`: variables that the definition can override.
fn command(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts, of_node: &[(String, String)]) -> (Vec<String>, EnvironmentFile) {
    let sandbox = format!("{}/{}", facts.state_root, sandbox_directory(task));
    let api_url = facts.api.as_ref().map(|api| format!("http://{api}"));
    let of_node = of_node.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let mut env: BTreeMap<&str, &str> = of_node.chain(spec.env.iter()).collect();
    // Their values are in another file, which systemd reads after this one.
    env.extend(spec.options.secret_env.keys().map(|name| (name.as_str(), "")));
    env.entry("MESOS_SANDBOX").or_insert(&sandbox);
    if let Some(name) = &facts.name {
        env.entry("DROVER_NODE").or_insert(name);
    }
    // For `drover`, and for frameworks, which expect the address of a Mesos master. It is on the node's loopback interface.
    if let (Some(url), Some(address), None) = (&api_url, &facts.api, network::namespace(task, spec)) {
        env.entry("DROVER_ADDR").or_insert(url);
        env.entry("MESOS_MASTER").or_insert(address);
    }
    // An executor connects to the agent, with the variables of Mesos.
    if let (true, Some(address)) = (spec.is_executor(), &facts.executor_api) {
        env.entry("MESOS_AGENT_ENDPOINT").or_insert(address);
        env.entry("MESOS_DIRECTORY").or_insert(&sandbox);
    }
    // The same on all nodes, whatever their locale. Without one, many programs cannot write non-ASCII characters.
    env.entry("LANG").or_insert("C.UTF-8");
    // A dynamic user has no home directory and no shell. Many programs need a writable home, and some start $SHELL.
    if spec.user.is_none() {
        env.entry("HOME").or_insert(&sandbox);
        env.entry("SHELL").or_insert("/bin/sh");
    }
    let environment = Environment::new(&env);
    (command_line(spec, &environment), environment.file(task, facts))
}

/// Returns a condition that prevents a start from the unit's file. If a daemon-reload comes between the creation of the
/// unit and its start, systemd reads the unit back from that file. systemd 252 adds backslashes to the arguments when
/// it writes the file, and 257 adds dollars, so the shell would run a different script. The path `/ ` does not exist,
/// but the file's parser strips the blank and makes it `/`.
fn never_start_from_file() -> PropertyValue {
    PropertyValue::Unless("ConditionPathExists", "/ ".to_owned())
}

fn slice_with_space(base: &str, units_per_slice: &UnitsPerSlice) -> String {
    let is_free = |slice: &String| units_per_slice.get(slice).copied().unwrap_or(0) < SLICE_UNITS_MAX;
    (0..).map(|number| part_of_slice(base, number)).find(is_free).expect("there is no limit on the number of parts")
}

pub(super) fn describe(workload: &Workload) -> String {
    match workload {
        Workload::App { app, .. } => format!("drover app {app}"),
        Workload::Run { job, attempt: 0, .. } => format!("drover job {job}"),
        Workload::Run { job, attempt, .. } => format!("drover job {job}, retry {attempt}"),
        Workload::Framework { framework, task, .. } => format!("drover framework {framework}, task {task}"),
    }
}

pub(super) fn identifier(workload: &Workload) -> String {
    match workload {
        Workload::App { app, .. } => app.task_prefix(),
        Workload::Run { job, .. } => job.to_string(),
        Workload::Framework { task, .. } => task.to_string(),
    }
}

pub(super) fn journal_fields(task: &TaskId, workload: &Workload) -> Vec<Vec<u8>> {
    let mut fields = vec![(FIELD_TASK, task.to_string()), (FIELD_FRAMEWORK, workload.framework().to_string())];
    match workload {
        Workload::App { app, .. } => fields.push((FIELD_APP, app.to_string())),
        Workload::Run { job, run, .. } => {
            fields.push((FIELD_JOB, job.to_string()));
            fields.push((FIELD_RUN, run.to_string()));
        }
        Workload::Framework { .. } => {}
    }
    fields.into_iter().map(|(name, value)| format!("{name}={value}").into_bytes()).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::model::cluster::permissions::Permissions;
    use crate::model::frameworks::reservation::VolumeKey;
    use crate::model::ids::{AppId, JobName, RunId};
    use crate::model::tasks::resources::Scalars;
    use crate::model::tasks::task::ExecutorPart;
    use crate::model::time::Timestamp;
    use PropertyValue as V;

    pub(in crate::node::unit) fn facts() -> NodeFacts {
        NodeFacts {
            enforces: ["cpu", "memory", "pids"].map(str::to_owned).into(),
            permissions: Permissions { users: ["www-data".to_owned()].into(), ..Permissions::default() },
            ..NodeFacts::example()
        }
    }

    fn spec(program: Program) -> TaskSpec {
        TaskSpec {
            env: [("PORT0".to_owned(), "31000".to_owned())].into(),
            resources: Scalars { cpus_milli: 250, mem_bytes: 64 << 20, ..Scalars::default() },
            kill_grace: Millis::from_secs(3),
            ..TaskSpec::new(Workload::App { app: AppId::parse("/prod/web").unwrap(), version: Timestamp(1) }, program)
        }
    }

    fn shell(line: &str) -> TaskSpec {
        spec(Program::Shell(line.into()))
    }

    fn argv(argv: &[&str]) -> TaskSpec {
        spec(Program::Argv(argv.iter().map(|arg| (*arg).to_owned()).collect()))
    }

    fn properties(spec: &TaskSpec) -> BTreeMap<String, PropertyValue> {
        let plan = plan(&TaskId::new("prod_web.1"), spec, &facts(), &UnitsPerSlice::new()).unwrap();
        plan.properties.into_iter().collect()
    }

    /// The arguments that the program gets, after systemd's expansion of variables.
    fn executed(spec: &TaskSpec) -> Vec<String> {
        match &properties(spec)["ExecStart"] {
            V::Exec { path, argv } => {
                assert_eq!(path, &argv[0]);
                assert!(argv.iter().all(|word| !word.replace("$$", "").contains('$')), "systemd expands nothing: {argv:?}");
                argv.iter().map(|word| word.replace("$$", "$")).collect()
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn an_app_becomes_a_unit() {
        let plan = plan(&TaskId::new("prod_web.1"), &shell("exec web --port $PORT0"), &facts(), &UnitsPerSlice::new()).unwrap();
        assert_eq!(plan.name, "drover-prod_web.1.service");
        assert_eq!(plan.slice, "drover-apps-prod-web.slice");
        assert_eq!(plan.description, "drover app /prod/web");
        assert!(plan.unenforced.is_empty());
        assert_eq!(
            plan.environment.content.lines().collect::<Vec<_>>(),
            [
                "HOME=\"/var/lib/drover/prod_web.1\"",
                "LANG=\"C.UTF-8\"",
                "MESOS_SANDBOX=\"/var/lib/drover/prod_web.1\"",
                "PORT0=\"31000\"",
                "SHELL=\"/bin/sh\"",
            ]
        );
        let properties: BTreeMap<_, _> = plan.properties.into_iter().collect();
        for (name, value) in [
            ("Slice", V::Text("drover-apps-prod-web.slice".into())),
            ("Type", V::Text("exec".into())),
            ("RemainAfterExit", V::Bool(true)),
            ("ExitType", V::Text("cgroup".into())),
            ("IgnoreSIGPIPE", V::Bool(false)),
            ("LimitCORE", V::U64(u64::MAX)),
            ("LimitCORESoft", V::U64(0)),
            ("IOAccounting", V::Bool(true)),
            ("SyslogLevelPrefix", V::Bool(false)),
            ("CPUWeight", V::U64(25)),
            ("MemoryMax", V::U64(64 << 20)),
            ("MemorySwapMax", V::U64(0)),
            ("TasksMax", V::U64(4096)),
            ("TimeoutStopUSec", V::U64(3_000_000)),
            ("RuntimeMaxUSec", V::U64(u64::MAX)),
            ("DynamicUser", V::Bool(true)),
            ("StateDirectory", V::Texts(vec!["drover/prod_web.1".into()])),
            ("WorkingDirectory", V::Text("/var/lib/drover/prod_web.1".into())),
            ("EnvironmentFiles", V::Files(vec!["/run/drover/environment/drover-prod_web.1".into()])),
            (
                "LogExtraFields",
                V::ByteTexts(
                    [&b"DROVER_TASK=prod_web.1"[..], b"DROVER_FRAMEWORK=apps", b"DROVER_APP=/prod/web"]
                        .map(<[u8]>::to_vec)
                        .to_vec(),
                ),
            ),
        ] {
            assert_eq!(properties[name], value, "{name}");
        }
        assert!(!properties.contains_key("CPUQuotaPerSecUSec"), "only if it is requested");
    }

    #[test]
    fn a_task_gets_the_address_of_the_api_unless_it_sets_another() {
        let facts = NodeFacts { api: Some("127.0.0.1:7070".into()), ..facts() };
        let mut spec = shell("exec scheduler");
        for (own, address) in [(None, "127.0.0.1:7070"), (Some("m1:5050"), "m1:5050")] {
            spec.env.extend(own.map(|own| ("MESOS_MASTER".to_owned(), own.to_owned())));
            let plan = plan(&TaskId::new("prod_web.1"), &spec, &facts, &UnitsPerSlice::new()).unwrap();
            let lines: Vec<&str> = plan.environment.content.lines().collect();
            assert!(lines.contains(&"DROVER_ADDR=\"http://127.0.0.1:7070\""), "{lines:?}");
            assert!(lines.contains(&format!("MESOS_MASTER=\"{address}\"").as_str()), "{lines:?}");
        }
    }

    #[test]
    fn an_executor_gets_the_address_of_its_agent() {
        let facts = NodeFacts { executor_api: Some("127.0.0.1:7073".into()), ..facts() };
        let process = ExecutorPart::Process { info: String::new(), framework: "f".into(), user: String::new() };
        for (executor, count) in [(Some(Box::new(process)), 2), (None, 0)] {
            let spec = TaskSpec { executor, ..shell("exec run") };
            let plan = plan(&TaskId::new("prod_web.1"), &spec, &facts, &UnitsPerSlice::new()).unwrap();
            let own = ["MESOS_AGENT_ENDPOINT=\"127.0.0.1:7073\"", "MESOS_DIRECTORY=\"/var/lib/drover/prod_web.1\""];
            assert_eq!(plan.environment.content.lines().filter(|line| own.contains(line)).count(), count);
        }
    }

    #[test]
    fn a_task_sees_its_volumes_in_its_directory() {
        let mount = |path: &str| VolumeMount {
            volume: VolumeKey { reservation: 3, id: "../data:b".into(), created_at: Timestamp(7) },
            path: path.to_owned(),
        };
        let spec = TaskSpec { volumes: vec![mount("data")], ..shell("true") };
        let properties = properties(&spec);
        let directories = ["drover/prod_web.1", "drover/volumes/..+2fdata@b.3.7"].map(str::to_owned);
        assert_eq!(properties["StateDirectory"], V::Texts(directories.to_vec()));
        let link = (directories[1].clone(), "drover/prod_web.1/data".to_owned());
        assert_eq!(properties["StateDirectorySymlink"], V::Links(vec![link]));
        for paths in [vec!["/etc"], vec![".."], vec!["a/b"], vec![""], vec!["a\nUser=root"], vec!["a", "a"]] {
            let spec = TaskSpec { volumes: paths.iter().map(|path| mount(path)).collect(), ..shell("true") };
            let errors = plan(&TaskId::new("t"), &spec, &facts(), &UnitsPerSlice::new()).unwrap_err();
            assert!(errors.len() == 1 && errors[0].property == "volumes", "{paths:?}: {errors:?}");
        }
    }

    #[test]
    fn a_task_executes_files_in_its_directory_unless_it_forbids_that() {
        let own = "/var/lib/private/drover/t.1";
        for (systemd, user, asked, expect) in [
            (257, None, vec![], vec![own]),
            (252, None, vec![], vec![]),
            (257, Some("www-data"), vec![], vec![]),
            (257, None, vec![("ExecPaths", "/opt"), ("NoExecPaths", "/tmp")], vec!["/opt", own]),
            (257, None, vec![("ExecPaths", "/usr"), ("NoExecPaths", "/")], vec!["/usr"]),
            (257, None, vec![("NoExecPaths", "-/var/lib/drover/")], vec![]),
            (257, None, vec![("ExecPaths", "/var/lib"), ("NoExecPaths", "/")], vec!["/var/lib", own]),
        ] {
            let properties = asked.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
            let spec = TaskSpec { user: user.map(str::to_owned), properties, ..shell("./run.sh") };
            let plan = plan(&TaskId::new("t.1"), &spec, &NodeFacts { systemd, ..facts() }, &UnitsPerSlice::new()).unwrap();
            let paths = plan.properties.into_iter().find(|(name, _)| name == "ExecPaths").map(|(_, paths)| paths);
            let expect = (!expect.is_empty()).then(|| V::Texts(expect.into_iter().map(str::to_owned).collect()));
            assert_eq!(paths, expect, "{systemd} {user:?} {asked:?}");
        }
    }

    #[test]
    fn a_run_becomes_a_unit() {
        let job = JobName::parse("nightly").unwrap();
        let run = RunId::of(&job, 5);
        let mut spec = shell("true");
        spec.workload = Workload::Run { job, run, attempt: 2 };
        spec.run_time_max = Some(Millis::from_secs(60));
        spec.kill_grace = Millis(0);
        let properties = properties(&spec);
        let slice =
            |systemd| plan(&TaskId::new("a"), &spec, &NodeFacts { systemd, ..facts() }, &UnitsPerSlice::new()).unwrap().slice;
        assert_eq!(slice(257), "drover-jobs-nightly.slice");
        assert!(
            slice(252).starts_with("drover-jobs-nightly-_") && properties["Slice"] != V::Text(slice(252)),
            "one for each task"
        );
        assert_eq!(properties["Description"], V::Text("drover job nightly, retry 2".into()));
        assert_eq!(properties["RuntimeMaxUSec"], V::U64(60_000_000));
        assert_eq!(properties["TimeoutStopUSec"], V::U64(1), "zero would be for ever");
        let V::ByteTexts(fields) = &properties["LogExtraFields"] else { panic!() };
        assert!(fields.contains(&b"DROVER_JOB=nightly".to_vec()) && fields.contains(&b"DROVER_RUN=nightly@5".to_vec()));
    }

    #[test]
    fn programs_are_passed_to_systemd_unchanged() {
        assert_eq!(executed(&shell("echo $HOME; sleep 1")), ["/bin/sh", "-c", "echo $HOME; sleep 1"]);
        assert_eq!(executed(&argv(&["/usr/bin/web", "$PORT", "%n"])), ["/usr/bin/web", "$PORT", "%n"]);
        assert_eq!(executed(&argv(&["python3", "-m", "x"])), ["python3", "-m", "x"]);
        assert_eq!(executed(&argv(&["./run.sh", "a b"])), ["/usr/bin/env", "./run.sh", "a b"]);
        let mut own_path = argv(&["web"]);
        own_path.env.extend([("PATH".into(), "/opt/web/bin".into())]);
        assert_eq!(executed(&own_path), ["/usr/bin/env", "web"]);
        let mut odd = argv(&["/bin/web"]);
        odd.env.extend([("PORT_HTTP-API".into(), "1".into())]);
        let restore = "-u DROVER_VARIABLE_0 'PORT_HTTP-API'=${DROVER_VARIABLE_0}";
        assert_eq!(executed(&odd), ["/usr/bin/env", "-S", restore, "/bin/web"]);
        odd.program = Program::Argv(vec!["/bin/a=b".into(), "c".into()]);
        let guarded = ["/usr/bin/env", "-S", restore, "/bin/sh", "-c", "exec \"$0\" \"$@\"", "/bin/a=b", "c"];
        assert_eq!(executed(&odd), guarded);
    }

    #[test]
    fn requested_properties_replace_the_defaults() {
        let mut spec = shell("true");
        spec.user = Some("www-data".into());
        spec.properties =
            [("LogRateLimitBurst", "7"), ("WorkingDirectory", "/srv"), ("CPUQuota", "50%"), ("KillMode", "mixed")]
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .into();
        let properties = properties(&spec);
        assert_eq!(properties["LogRateLimitBurst"], V::U32(7));
        assert_eq!(properties["WorkingDirectory"], V::Text("/srv".into()));
        assert_eq!(properties["CPUQuotaPerSecUSec"], V::U64(500_000));
        assert_eq!(properties["KillMode"], V::Text("mixed".into()));
        assert_eq!(properties["User"], V::Text("www-data".into()));
        assert!(!properties.contains_key("DynamicUser"));
        let plan = plan(&TaskId::new("prod_web.1"), &spec, &facts(), &UnitsPerSlice::new()).unwrap();
        assert!(!plan.environment.content.contains("HOME="), "it is the account's");
    }

    #[test]
    fn a_task_can_enable_notifications_to_systemd() {
        let mut spec = shell("exec web");
        assert!(!properties(&spec).contains_key("NotifyAccess"));
        spec.properties = [("Type", "notify"), ("WatchdogSec", "5s")].map(|(n, v)| (n.to_owned(), v.to_owned())).into();
        let asked = properties(&spec);
        assert_eq!((&asked["Type"], &asked["NotifyAccess"]), (&V::Text("notify".into()), &V::Text("all".into())));
        assert_eq!(asked["WatchdogUSec"], V::U64(5_000_000));
        spec.properties.insert("NotifyAccess".into(), "main".into());
        assert_eq!(properties(&spec)["NotifyAccess"], V::Text("main".into()));
    }

    #[test]
    fn full_slices_are_split() {
        let name = "drover-apps-prod-web";
        let at = |occupied: &[(&str, usize)]| {
            let units_per_slice = occupied.iter().map(|(slice, units)| (format!("{name}{slice}.slice"), *units)).collect();
            plan(&TaskId::new("prod_web.1"), &shell("true"), &facts(), &units_per_slice).unwrap().slice
        };
        assert_eq!(at(&[("", 99)]), format!("{name}.slice"));
        assert_eq!(at(&[("", 100)]), format!("{name}-_1.slice"));
        assert_eq!(at(&[("", 100), ("-_1", 100)]), format!("{name}-_2.slice"));
        assert_eq!(at(&[("", 3), ("-_1", 100)]), format!("{name}.slice"));
    }

    #[test]
    fn all_errors_are_reported_together() {
        let mut spec = argv(&[""]);
        spec.env.extend([("A=B".into(), String::new())]);
        spec.properties = [("Slice", "x"), ("PrivatePIDs", "yes")].map(|(n, v)| (n.to_owned(), v.to_owned())).into();
        let errors = plan(&TaskId::new("t"), &spec, &facts(), &UnitsPerSlice::new()).unwrap_err();
        let names: Vec<&str> = errors.iter().map(|error| error.property.as_str()).collect();
        assert_eq!(names, ["A=B", "args", "Slice", "PrivatePIDs"]);
    }

    #[test]
    fn a_credential_must_be_allowed_by_the_node() {
        let mut facts = facts();
        facts.data_dir = "/srv/drover".into();
        facts.permissions.credentials = [("/prod".to_owned(), ["/run/secrets".to_owned(), "/srv".into()].into())].into();
        let planned = |app: &str, credential: &str| {
            let mut spec = shell("exec web");
            spec.workload = Workload::App { app: AppId::parse(app).unwrap(), version: Timestamp(1) };
            spec.properties = [("LoadCredential".to_owned(), credential.to_owned())].into();
            let plan = plan(&TaskId::new("t"), &spec, &facts, &UnitsPerSlice::new());
            plan.map_err(|errors| errors.iter().map(ToString::to_string).collect::<Vec<_>>())
        };
        let properties: BTreeMap<_, _> = planned("/prod/web", "db:/run/secrets/db").unwrap().properties.into_iter().collect();
        assert_eq!(properties["LoadCredential"], V::Pairs(vec![("db".into(), "/run/secrets/db".into())]));
        for (app, credential, why) in [
            (
                "/other/web",
                "db:/run/secrets/db",
                "credentials: tasks of /other/web may not have /run/secrets/db as a credential",
            ),
            ("/prod/web", "db:/etc/shadow", "credentials: tasks of /prod/web may not have /etc/shadow as a credential"),
            ("/prod/web", "db:/run/secrets/../../etc/shadow", "LoadCredential: must be NAME:/PATH"),
            ("/prod/web", "db:/srv/drover/agent/pki/key.pem", "credentials: db cannot be /srv/drover/agent/pki/key.pem"),
        ] {
            let errors = planned(app, credential).unwrap_err();
            assert!(errors.len() == 1 && errors[0].starts_with(why), "{app} {credential}: {errors:?}");
        }
    }

    #[test]
    fn missing_cgroup_controllers_are_reported() {
        let mut facts = facts();
        facts.enforces.clear();
        let plan = plan(&TaskId::new("t"), &shell("true"), &facts, &UnitsPerSlice::new()).unwrap();
        assert_eq!(plan.unenforced, ["cpu", "memory", "pids"]);
    }
}
