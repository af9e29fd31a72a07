//! The unit of a task with an image.
//!
//! It starts `droverd image run` as root, which has the runtime create the container, and then makes the container's first
//! process the main process of the unit. So nothing that the definition chooses is in the command line or the environment of
//! the unit: all of that is in the [`ContainerPlan`].

use super::contents::{contents_directory, has_contents};
use super::environment::EnvironmentFile;
use super::exec_start::exec;
use super::facts::{ImageFacts, NodeFacts};
use super::host_name::{LastingName, lasting_name};
use super::name::{CONTAINERS, container_name};
use super::network::{NAMES_FILES, names_directory, namespace};
use super::scratch::planned_scratch;
use super::shared;
use super::volumes::{PlannedVolume, disk_limit, planned_volumes};
use crate::model::apps::sidecar::{Mount, StepKind};
use crate::model::ids::TaskId;
use crate::model::tasks::container::{HostVolume, Network};
use crate::model::tasks::file::TaskFile;
use crate::model::tasks::image::{SANDBOX, TaskImage};
use crate::model::tasks::sandbox::{OF_DROVER, PropertyError, PropertyValue};
use crate::model::tasks::system::{BOOT_TIMEOUT, Service};
use crate::model::tasks::task::TaskSpec;
use crate::model::time::Millis;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

/// The directory of the container with this [name](container_name), which only root can read. systemd creates it before it
/// starts the container's unit, and removes it when that has stopped.
pub fn container_directory(name: &str) -> PathBuf {
    Path::new("/run").join(CONTAINERS).join(name)
}

/// Exit status of `droverd image run` if the container was not started, as that of `docker run`. The unit's `STATUS=` text
/// has the reason.
pub const EXIT_NOT_STARTED: u8 = 125;

/// What `droverd image run` reads from the task's [`EnvironmentFile`], as JSON. It has no `Debug`, because the environment may
/// be secret.
#[derive(Serialize, Deserialize)]
#[expect(missing_debug_implementations, reason = "the environment may be secret")]
pub struct ContainerPlan {
    /// The task.
    pub task: TaskId,
    /// What it runs.
    pub image: TaskImage,
    /// Variables that add to those of the image, or replace them.
    pub env: BTreeMap<String, String>,
    /// The task's [`contents_directory`], if it has secrets or files.
    #[serde(default)]
    pub contents: Option<String>,
    /// Its files.
    #[serde(default)]
    pub files: Vec<TaskFile>,
    /// Whether its directory has downloads, which still belong to the user who made them.
    #[serde(default)]
    pub has_downloads: bool,
    /// Whether its input and output are a terminal.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub has_terminal: bool,
    /// Whether it runs as the image's user if the image lacks its own.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_user_optional: bool,
    /// The name of the secret with which its image was pulled.
    #[serde(default)]
    pub pull_secret: Option<String>,
    /// For each volume, the tree that the node allows and in which its host path is resolved; `None`: the sandbox.
    #[serde(default)]
    pub trees: Vec<Option<String>>,
    /// The volumes of its app or job.
    #[serde(default)]
    pub volumes: Vec<PlannedVolume>,
    /// The paths of its devices.
    #[serde(default)]
    pub devices: Vec<String>,
    /// The limit of its directory and its layer, in bytes.
    #[serde(default)]
    pub disk_limit: Option<u64>,
    /// Directories of drover and of other tasks. Only a privileged container may have them as volumes.
    #[serde(default)]
    pub hidden: Vec<String>,
    /// Its address, if it is on the cluster network. The network in its image's options is then [`Network::None`].
    #[serde(default)]
    pub cluster_address: Option<Ipv4Addr>,
    /// The file that replaces the node's `resolv.conf` for it.
    #[serde(default)]
    pub resolv_conf: Option<String>,
    /// Whether its unit is in the network of its instance, which the container keeps. The network in its image's options is then
    /// [`Network::None`].
    #[serde(default)]
    pub joins_network: bool,
    /// The step that holds that network, unless it is the cluster's.
    #[serde(default)]
    pub network_holder: Option<TaskId>,
    /// Its host name, if that outlasts the task.
    #[serde(default)]
    pub lasting_name: Option<LastingName>,
    /// Its scratch directories on the node, and where it sees them.
    #[serde(default)]
    pub scratch: Vec<(String, Mount)>,
    /// What it does, if it is a step. drover's own steps start no container.
    #[serde(default)]
    pub step: Option<StepKind>,
    /// The service that it runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Box<Service>>,
    /// How long a system may take to shut down.
    #[serde(default)]
    pub kill_grace: Millis,
}

/// Returns why this node cannot run the container of a task, other than for its permissions.
pub(super) fn check_container(spec: &TaskSpec, image: &TaskImage, facts: &NodeFacts) -> Vec<PropertyError> {
    let mut errors: Vec<String> = image.options.check().into_iter().map(|(part, why)| format!("{part:?} {why}")).collect();
    match &facts.images {
        None => errors.push("this node does not run images".into()),
        Some(images) if !images.has_bridge && matches!(image.options.network, Network::Bridge(_)) => {
            errors.push("this node has no bridge network".into());
        }
        Some(_) => {}
    }
    if spec.user.is_some() || !spec.volumes.is_empty() {
        errors.push("cannot be combined with an account or a persistent volume of the node".into());
    }
    errors.into_iter().map(|why| PropertyError { property: "container".into(), why }).collect()
}

/// The file that tells `droverd` how to run the image of a task. `of_node`: variables that the definition can override.
pub(super) fn container_file(
    task: &TaskId,
    spec: &TaskSpec,
    image: &TaskImage,
    images: &ImageFacts,
    facts: &NodeFacts,
    of_node: Vec<(String, String)>,
    devices: &[String],
) -> EnvironmentFile {
    let mut env: BTreeMap<String, String> = of_node.into_iter().collect();
    env.extend(spec.env.iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
    env.entry("MESOS_SANDBOX".to_owned()).or_insert_with(|| SANDBOX.to_owned());
    if let Some(name) = &facts.name {
        env.entry("DROVER_NODE".to_owned()).or_insert_with(|| name.clone());
    }
    let mut image = image.clone();
    let joins_network = namespace(task, spec).is_some();
    if spec.options.network.is_some() || joins_network {
        image.options.network = Network::None;
    }
    // That address is on the node's loopback interface.
    if let Some(address) = facts.api.as_ref().filter(|_| image.options.network == Network::Host) {
        env.entry("DROVER_ADDR".to_owned()).or_insert_with(|| format!("http://{address}"));
        env.entry("MESOS_MASTER".to_owned()).or_insert_with(|| address.clone());
    }
    if let Some(address) = facts.executor_api.as_ref().filter(|_| spec.is_executor()) {
        env.entry("MESOS_AGENT_ENDPOINT".to_owned()).or_insert_with(|| address.clone());
        env.entry("MESOS_DIRECTORY".to_owned()).or_insert_with(|| SANDBOX.to_owned());
    }
    let (scope, permissions) = (spec.template().scope(), shared::permissions(spec, facts));
    let tree = |volume: &HostVolume| Some(permissions.granted_tree(&volume.privilege(&scope)?)?.to_owned());
    let trees = image.options.volumes.iter().map(tree).collect();
    let of_tasks = ["drover", "private/drover"].map(|name| format!("{}/{name}", facts.state_root));
    let own = [&facts.runtime, &facts.data_dir, &images.directory].into_iter().cloned();
    let hidden = OF_DROVER.iter().chain(&["/run/credentials"]).map(ToString::to_string).chain(own).chain(of_tasks).collect();
    let (volumes, disk_limit) = (planned_volumes(spec, facts), disk_limit(spec));
    let (contents, files) = (has_contents(spec).then(|| contents_directory(task, facts)), spec.options.files.clone());
    let pull_secret = spec.options.pull_secret.as_ref().map(|secret| secret.name.to_string());
    let plan = ContainerPlan {
        task: task.clone(),
        image,
        env,
        contents,
        files,
        has_downloads: !spec.options.downloads.is_empty(),
        has_terminal: spec.options.has_terminal,
        is_user_optional: spec.options.is_user_optional,
        pull_secret,
        trees,
        volumes,
        devices: devices.to_vec(),
        disk_limit,
        hidden,
        cluster_address: spec.cluster_address(),
        resolv_conf: spec
            .uses_cluster_resolver()
            .then(|| format!("{}/{}", names_directory(spec.assigned_task(task), &facts.runtime), NAMES_FILES[0])),
        joins_network,
        network_holder: spec.network_holder(task),
        lasting_name: lasting_name(spec, facts),
        scratch: planned_scratch(task, spec, facts),
        step: spec.step_kind(),
        service: spec.options.service.clone(),
        kill_grace: spec.kill_grace,
    };
    EnvironmentFile { path: EnvironmentFile::path_of(task, facts), content: crate::model::json::to_string(&plan) }
}

/// Changes the properties of a task's unit so that it runs the image, as its [`container_file`] says.
pub(super) fn run_image(
    properties: &mut BTreeMap<&'static str, PropertyValue>,
    task: &TaskId,
    spec: &TaskSpec,
    images: &ImageFacts,
    facts: &NodeFacts,
) {
    use PropertyValue as V;
    let file = EnvironmentFile::path_of(task, facts);
    // systemd would give the task's directory to root. `droverd image run` creates it for the user in the image.
    properties.retain(|name, _| !["StateDirectory", "StateDirectoryMode", "WorkingDirectory"].contains(name));
    properties.extend([
        ("Type", V::Text("notify".to_owned())),
        ("NotifyAccess", V::Text("main".to_owned())),
        ("ExecStart", exec([&images.droverd, "image", "--runtime", &facts.runtime, "run", &file].map(str::to_owned).into())),
        // As in Docker, only the first process gets the stop signal.
        ("KillMode", V::Text("mixed".to_owned())),
        ("RuntimeDirectory", V::Texts(vec![format!("{CONTAINERS}/{}", container_name(task))])),
        ("RuntimeDirectoryMode", V::U32(0o700)),
    ]);
    if spec.options.app_of_service().is_some() {
        // However the task ends, its service must not outlive it.
        let words = [&images.droverd, "image", "--runtime", &facts.runtime, "stop-service", "--", &container_name(task)];
        properties.insert("ExecStopPost", exec(words.map(str::to_owned).into()));
        // The processes that wait for it would delay that.
        properties.insert("KillMode", V::Text("control-group".to_owned()));
    }
}

/// Changes the properties of a container's unit for a system. `droverd image run` then stays its main process.
pub(super) fn add_system(properties: &mut BTreeMap<String, PropertyValue>, spec: &TaskSpec) {
    use PropertyValue as V;
    let boots = spec.template().system().is_some() && spec.options.step_of.is_none() && spec.options.app_of_service().is_none();
    if !boots {
        return;
    }
    // With it, the same property of a service in the system would fail.
    properties.remove("LockPersonality");
    let own = [
        // The system gets a group below that of the unit, whose limits it cannot change.
        ("DelegateControllers", V::Texts(["cpu", "memory", "pids"].map(str::to_owned).into())),
        // Its own systemd decides what the death of a process means.
        ("OOMPolicy", V::Text("continue".to_owned())),
        ("TimeoutStartUSec", V::U64(spec.run_time_max.unwrap_or(BOOT_TIMEOUT).0.max(1).saturating_mul(1000))),
    ];
    properties.extend(own.map(|(name, value)| (name.to_owned(), value)));
}

#[cfg(test)]
mod tests {
    use super::super::plan::tests::facts;
    use super::super::{UnitPlan, UnitsPerSlice, plan};
    use super::*;
    use crate::model::apps::app::App;
    use crate::model::ids::{AppId, FrameworkId, FrameworkTaskId, Role};
    use crate::model::tasks::image::{Container, ContainerKind, ImageSource};
    use crate::model::tasks::task::{Program, Workload};

    fn spec(change: impl FnOnce(&mut App)) -> TaskSpec {
        let mut app = App::new(AppId::parse("/web").unwrap(), Program::Shell("exec secret-command".into()));
        let source = ImageSource::new("nginx");
        app.container = Some(Box::new(Container { source, kind: ContainerKind::Docker, options: Default::default() }));
        change(&mut app);
        crate::model::apps::app_spec::task_spec(&app, &TaskId::new("web.1"), &[], "n1")
    }

    fn planned(spec: &TaskSpec, has_images: bool) -> Result<UnitPlan, Vec<String>> {
        let images = has_images.then(|| ImageFacts {
            droverd: "/usr/bin/droverd".into(),
            directory: "/srv/images".into(),
            has_bridge: false,
        });
        let planned = plan(&TaskId::new("web.1"), spec, &NodeFacts { images, ..facts() }, &UnitsPerSlice::new());
        planned.map_err(|errors| errors.into_iter().map(|error| error.property).collect())
    }

    #[test]
    fn the_process_of_root_gets_nothing_of_the_definition_but_a_file() {
        let spec = spec(|app| {
            app.user = Some("secret-user:7".into());
            app.env.insert("LD_PRELOAD".into(), "/secret.so".into());
        });
        let unit = planned(&spec, true).unwrap();
        assert!(!format!("{:?}", unit.properties).contains("secret"), "{:?}", unit.properties);
        for name in ["EnvironmentFiles", "User", "DynamicUser", "StateDirectory"] {
            assert!(unit.properties.iter().all(|(other, _)| other != name), "{name}");
        }
        let read: ContainerPlan = serde_json::from_str(&unit.environment.content).unwrap();
        assert_eq!((read.env["LD_PRELOAD"].as_str(), read.image.user.as_deref()), ("/secret.so", Some("secret-user:7")));
        assert_eq!(read.image.arguments, ["/bin/sh", "-c", "exec secret-command"]);
    }

    #[test]
    fn a_node_without_images_does_not_run_the_command() {
        assert_eq!(planned(&spec(|_| {}), false).unwrap_err(), ["container"]);
        // An agent of an earlier release ignores the image.
        assert_eq!(planned(&TaskSpec { image: None, ..spec(|_| {}) }, false).unwrap_err(), ["args"]);
    }

    #[test]
    fn the_node_enforces_its_permissions_whatever_the_masters_assign() {
        let volume = |path: &str| HostVolume { container_path: path.into(), host_path: path.into(), is_writable: false };
        let (volumes, network) = (vec![volume("/srv/a"), volume("logs"), volume("/srv/../etc")], Network::Bridge(Vec::new()));
        let options =
            crate::model::tasks::container::ContainerOptions { volumes, network, is_privileged: true, parameters: Vec::new() };
        let spec = spec(|app| app.container.as_mut().unwrap().options = options);
        assert_eq!(
            planned(&spec, true).unwrap_err(),
            ["container", "container", "container", "volumes", "volumes", "privileged"]
        );
    }

    #[test]
    fn a_task_of_a_framework_does_not_get_the_permissions_of_a_job_with_its_name() {
        let mut spec = spec(|app| app.container.as_mut().unwrap().options.is_privileged = true);
        let (framework, task) = (FrameworkId::new("f"), FrameworkTaskId::parse("backup").unwrap());
        spec.workload = Workload::Framework { framework, task, role: Role::any() };
        for (scope, is_allowed) in [("backup", false), ("/", true)] {
            let images = ImageFacts { droverd: "/usr/bin/droverd".into(), directory: "/srv/images".into(), has_bridge: false };
            let mut facts = NodeFacts { images: Some(images), ..facts() };
            facts.permissions.privileged.insert(scope.to_owned());
            assert_eq!(plan(&TaskId::new("backup.1"), &spec, &facts, &UnitsPerSlice::new()).is_ok(), is_allowed, "{scope}");
        }
        let volumes = vec![HostVolume { container_path: "/v".into(), host_path: "/srv/all/link".into(), is_writable: false }];
        spec.image.as_mut().unwrap().options =
            crate::model::tasks::container::ContainerOptions { volumes, ..Default::default() };
        let images = ImageFacts { droverd: "/usr/bin/droverd".into(), directory: "/srv/images".into(), has_bridge: false };
        let mut facts = NodeFacts { images: Some(images), ..facts() };
        facts.permissions.volumes =
            [("backup", "/srv"), ("/", "/srv/all")].map(|(scope, tree)| (scope.into(), [tree.into()].into())).into();
        let unit = plan(&TaskId::new("backup.1"), &spec, &facts, &UnitsPerSlice::new()).unwrap();
        let read: ContainerPlan = serde_json::from_str(&unit.environment.content).unwrap();
        assert_eq!(read.trees, [Some("/srv/all".to_owned())]);
    }

    #[test]
    fn the_node_rejects_properties_that_would_affect_the_runtime() {
        let properties = [("LoadCredential", "a:/etc/shadow"), ("TasksMax", "9"), ("WorkingDirectory", "/root")];
        let spec = spec(|app| app.properties = properties.map(|(name, text)| (name.to_owned(), text.to_owned())).into());
        assert_eq!(planned(&spec, true).unwrap_err(), ["LoadCredential", "WorkingDirectory"]);
    }
}
