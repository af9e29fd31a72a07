//! Describes the tasks that a node makes of the [`init` and the `sidecars`](crate::model::apps::sidecar) of an instance. The descriptions only depend on
//! that of the instance, so the leader and every agent process get the same.

use crate::model::apps::sidecar::{INIT_TIMEOUT_DEFAULT, Mount, SCRATCH, Sidecar, StepKind, StepOf, step_id};
use crate::model::cluster::permissions::is_within;
use crate::model::ids::{TaskId, VolumeId};
use crate::model::tasks::container::{ContainerOptions, Network, Parameter};
use crate::model::tasks::image::TaskImage;
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::secret_template::SecretVariable;
use crate::model::tasks::task::{Program, TaskSpec};
use crate::model::tasks::task_options::TaskOptions;
use crate::model::tasks::variables::{NODE_ADDRESS_VARIABLE, Variables};
use crate::model::volumes::volume::{BoundVolume, INSTANCE_VARIABLE, VolumeRequest};
use itertools::Itertools;
use std::collections::BTreeMap;

/// The name of the step that holds the network.
const NETWORK_STEP: &str = "_network";

impl TaskSpec {
    /// The further tasks of the instance `task`, in the order of their starts.
    pub fn steps(&self, task: &TaskId) -> Vec<(TaskId, TaskSpec)> {
        if !self.options.has_steps() {
            return Vec::new();
        }
        let TaskOptions { init, sidecars, volumes, .. } = &*self.options;
        let (mut all, has_held_network) = (Vec::new(), self.has_network_of_container());
        let of_app = volumes.iter().filter(|own| own.is_own() && self.owning_sidecar(own).is_none()).cloned().collect_vec();
        if !of_app.is_empty() {
            all.push(("_volumes".to_owned(), StepKind::Volumes, self.preparing_volumes(self, of_app)));
        }
        for (index, one) in sidecars.iter().enumerate() {
            let as_owned = |request: &VolumeRequest| {
                let (_, mount) = self.owning_sidecar(request).filter(|(owner, _)| *owner == index)?;
                Some(VolumeRequest { path: mount.path.clone(), is_read_only: false, ..request.clone() })
            };
            let owned = volumes.iter().filter_map(as_owned).collect_vec();
            if !owned.is_empty() {
                all.push((format!("_volumes{index}"), StepKind::Volumes, self.preparing_volumes(&self.of_sidecar(one), owned)));
            }
        }
        if has_held_network {
            all.push((NETWORK_STEP.to_owned(), StepKind::Network, self.holding_network()));
        }
        for one in init {
            let run_time_max = Some(one.timeout.unwrap_or(INIT_TIMEOUT_DEFAULT));
            all.push((one.name.clone(), StepKind::Init, TaskSpec { run_time_max, ..self.of_sidecar(one) }));
        }
        for one in sidecars {
            let kind = if one.may_finish { StepKind::FinishingSidecar } else { StepKind::Sidecar };
            all.push((one.name.clone(), kind, self.of_sidecar(one)));
        }
        let mut steps: Vec<(TaskId, TaskSpec)> = Vec::with_capacity(all.len());
        for (name, kind, mut spec) in all {
            let (position, after) = (steps.len(), lasting(&steps));
            let user_key = self.user_key(task).to_owned();
            let id = step_id(task, &name);
            spec.options.write_lease = self.options.write_lease;
            spec.options.step_of =
                Some(Box::new(StepOf { task: task.clone(), name, kind, position, after, has_held_network, user_key }));
            // The instance has asked the registry already.
            if let Some((own, of_app)) = spec.image.as_mut().zip(self.image.as_ref()) {
                own.source.force_pull &= own.source != of_app.source;
            }
            steps.push((id, spec));
        }
        steps
    }

    /// The task that the masters know: `own`, unless this is a step.
    pub fn assigned_task<'a>(&'a self, own: &'a TaskId) -> &'a TaskId {
        self.options.step_of.as_ref().map_or(own, |step| &step.task)
    }

    /// What it does, if it is a step.
    pub fn step_kind(&self) -> Option<StepKind> {
        self.options.step_of.as_ref().map(|step| step.kind)
    }

    /// Whether it is a step that runs no program of the definition. Nothing is reserved for it.
    pub(crate) fn is_step_of_drover(&self) -> bool {
        matches!(self.step_kind(), Some(StepKind::Volumes | StepKind::Network))
    }

    /// Whether it is one of several tasks of an instance.
    pub fn is_one_of_several(&self) -> bool {
        self.options.has_steps() || self.options.step_of.is_some()
    }

    /// The step whose network it joins, if the app is on a bridge or has no network.
    pub fn network_holder(&self, own: &TaskId) -> Option<TaskId> {
        let joins = match &self.options.step_of {
            Some(step) => !matches!(step.kind, StepKind::Volumes | StepKind::Network) && step.has_held_network,
            None => self.options.has_steps() && self.has_network_of_container(),
        };
        joins.then(|| step_id(self.assigned_task(own), NETWORK_STEP))
    }

    /// What its dynamic user is named after. That of an instance with volumes is the same for all its tasks, on every node.
    pub fn user_key<'a>(&'a self, own: &'a TaskId) -> &'a str {
        if let Some(step) = &self.options.step_of {
            return &step.user_key;
        }
        let is_its_own =
            |request: &&VolumeRequest| request.is_own() && (!request.is_shared || self.instance_number() == Some(0));
        let volumes = self.options.volumes.iter().filter(is_its_own).filter_map(VolumeRequest::id);
        volumes.map(VolumeId::stem).min().unwrap_or(own.as_str())
    }

    /// The scratch directories that it mounts, with the one that all programs of an instance have.
    pub fn scratch_mounts(&self) -> Vec<Mount> {
        let mut mounts = self.options.scratch.clone();
        if self.is_one_of_several() && !self.is_step_of_drover() && mounts.iter().all(|mount| mount.name != SCRATCH) {
            mounts.push(Mount { name: SCRATCH.to_owned(), path: SCRATCH.to_owned(), is_read_only: false });
        }
        mounts
    }

    /// The id whose directory holds its scratch directories, if it mounts any. No task has that id.
    pub fn scratch_holder(&self, own: &TaskId) -> Option<TaskId> {
        let has_scratch = self.is_one_of_several() || !self.options.scratch.is_empty();
        has_scratch.then(|| step_id(self.options.scratch_of.as_ref().unwrap_or(self.assigned_task(own)), "_scratch"))
    }

    /// The index and the mount of the sidecar that gives a volume its owner and its first content: the first that writes it, if the app's
    /// program only reads it. Files of the app need mount points or links in a volume, which only its owner can make.
    pub(crate) fn owning_sidecar(&self, request: &VolumeRequest) -> Option<(usize, &Mount)> {
        let has_files = || self.options.files.iter().any(|file| is_within(&file.path, &request.path));
        if !request.is_own() || !request.is_read_only || has_files() {
            return None;
        }
        let writes = |mount: &&Mount| mount.name == request.name && !mount.is_read_only;
        self.options
            .sidecars
            .iter()
            .enumerate()
            .find_map(|(index, one)| Some((index, one.volumes.iter().flatten().find(writes)?)))
    }

    fn has_network_of_container(&self) -> bool {
        self.options.network.is_none() && self.image.as_ref().is_some_and(|image| image.options.network != Network::Host)
    }

    /// It has the image and the user of `owner`, whose program it does not execute.
    fn preparing_volumes(&self, owner: &TaskSpec, volumes: Vec<VolumeRequest>) -> TaskSpec {
        let mut spec = owner.bare();
        if spec.image.is_none() {
            (spec.program, spec.user) = (Program::Shell(":".to_owned()), owner.user.clone());
        }
        spec.env.extend(self.env.get(INSTANCE_VARIABLE).map(|number| (INSTANCE_VARIABLE.to_owned(), number.to_owned())));
        spec.options.volumes = volumes;
        spec.options.is_user_optional = owner.options.is_user_optional;
        spec.options.pull_secret.clone_from(&owner.options.pull_secret);
        spec
    }

    /// It only takes the network from the options of the image.
    fn holding_network(&self) -> TaskSpec {
        let mut spec = self.bare();
        if let Some(image) = &mut spec.image {
            image.options = ContainerOptions { network: image.options.network.clone(), ..ContainerOptions::default() };
        }
        spec
    }

    /// A step of drover's own. It has no limit of memory, because the instance reserves none for it.
    fn bare(&self) -> TaskSpec {
        TaskSpec {
            image: self.image.clone(),
            resources: Scalars { cpus_milli: self.resources.cpus_milli, ..Scalars::default() },
            ..TaskSpec::new(self.workload.clone(), Program::Argv(Vec::new()))
        }
    }

    fn of_sidecar(&self, one: &Sidecar) -> TaskSpec {
        let is_like_app = one.is_like_app(self.image.is_some());
        let image = match &one.container {
            Some(container) => Some((&container.source, &container.options)),
            None => self.image.as_ref().filter(|_| is_like_app).map(|image| (&image.source, &image.options)),
        };
        let of_app = self.image.as_ref().map_or(&self.user, |image| &image.user);
        let mut user = one.user.clone().or_else(|| of_app.clone().filter(|_| is_like_app));
        let mut program = one.program.clone();
        let image = image.map(|(source, options)| {
            let network = if self.has_network_of_container() { Network::None } else { Network::Host };
            let mut options = ContainerOptions { network, ..options.clone() };
            options.parameters.retain(|parameter| !is_like_app || !replaces(one, parameter));
            let own = std::mem::replace(&mut program, Program::Argv(Vec::new()));
            let replaces_entrypoint = matches!(own, Program::Shell(_));
            let arguments = own.into_arguments();
            Box::new(TaskImage { source: source.clone(), arguments, replaces_entrypoint, user: user.take(), options })
        });
        let (env, secret_env) = self.variables_of(one);
        let volumes = self.volumes_of(one);
        // A file in a volume needs a link or a mount point there. So an entry only gets it if it can write a volume at that path.
        let is_missing = |of_app: &&VolumeRequest| {
            volumes.iter().all(|own| own.path != of_app.path || (own.is_read_only && !of_app.is_read_only))
        };
        let missing = || self.options.volumes.iter().filter(is_missing);
        let files = self.options.files.iter().filter(|file| !missing().any(|volume| is_within(&file.path, &volume.path)));
        let own_or = |own: u64, of_app: u64| if own == 0 { of_app } else { own };
        let options = TaskOptions {
            limits: if one.mem_bytes == 0 && crate::is_default(&one.limits) { self.options.limits } else { one.limits },
            secret_env,
            pull_secret: if is_like_app { self.options.pull_secret.clone() } else { one.pull_secret.clone() },
            files: files.cloned().collect_vec(),
            volumes,
            host_volumes: one.host_volumes.clone(),
            downloads: one.downloads.clone(),
            network: self.options.network.clone(),
            has_cluster_names: self.options.has_cluster_names,
            scratch: one.scratch.clone(),
            is_user_optional: self.options.is_user_optional && is_like_app && one.user.is_none(),
            is_disk_enforced: self.options.is_disk_enforced,
            ..TaskOptions::default()
        };
        TaskSpec {
            user,
            env,
            resources: Scalars {
                cpus_milli: own_or(one.cpus_milli, self.resources.cpus_milli),
                mem_bytes: own_or(one.mem_bytes, self.resources.mem_bytes),
                disk_bytes: self.resources.disk_bytes,
                ..Scalars::default()
            },
            kill_grace: one.kill_grace.unwrap_or(self.kill_grace),
            properties: one.properties.clone(),
            image,
            options: options.into(),
            ..TaskSpec::new(self.workload.clone(), program)
        }
    }

    fn variables_of(&self, one: &Sidecar) -> (Variables, BTreeMap<String, SecretVariable>) {
        let is_own = |name: &str| one.env.contains_key(name) || one.secret_env.contains_key(name);
        let plain = self.env.iter().filter(|(name, value)| !is_own(name) && (!one.omits_app_env || is_of_drover(name, value)));
        let mut env: BTreeMap<&str, &str> = BTreeMap::new();
        env.extend(plain.chain(one.env.iter().map(|(name, value)| (name.as_str(), value.as_str()))));
        let mut secret_env = self.options.secret_env.clone();
        secret_env.retain(|name, _| !one.omits_app_env && !is_own(name));
        secret_env.extend(one.secret_env.clone());
        (env.into(), secret_env)
    }

    /// It mounts them as another app would, so that it changes no owner and can use them with any user.
    fn volumes_of(&self, one: &Sidecar) -> Vec<VolumeRequest> {
        let as_guest = |request: &VolumeRequest| VolumeRequest {
            of: request.of.clone().or_else(|| Some(self.workload.name().to_owned())),
            size: None,
            bound: request.id().map(|id| BoundVolume { id: id.clone(), is_new: false }),
            ..request.clone()
        };
        let Some(mounts) = &one.volumes else { return self.options.volumes.iter().map(as_guest).collect() };
        let mounted = |mount: &Mount| {
            let request = self.options.volume_named(&mount.name)?;
            let is_read_only = mount.is_read_only || !request.may_write();
            Some(VolumeRequest { path: mount.path.clone(), is_read_only, ..as_guest(request) })
        };
        mounts.iter().filter_map(mounted).collect_vec()
    }
}

/// Whether an entry sets what a parameter of the app does, which would otherwise take precedence.
fn replaces(one: &Sidecar, Parameter { key, value }: &Parameter) -> bool {
    let variable = value.split('=').next().unwrap_or_default();
    match key.as_str() {
        "u" | "user" => one.user.is_some(),
        "e" | "env" => one.omits_app_env || one.env.contains_key(variable) || one.secret_env.contains_key(variable),
        _ => false,
    }
}

/// The steps that run until their instance stops.
pub(crate) fn lasting(steps: &[(TaskId, TaskSpec)]) -> Vec<TaskId> {
    steps.iter().filter(|(_, step)| step.step_kind().is_some_and(StepKind::must_run)).map(|(id, _)| id.clone()).collect_vec()
}

/// Whether [`crate::model::apps::app_spec`] may have set a variable.
fn is_of_drover(name: &str, value: &str) -> bool {
    let is_port = |rest: &str| rest == "S" || rest.starts_with('_') || rest.bytes().all(|byte| byte.is_ascii_digit());
    ["HOST", "MESOS_TASK_ID", INSTANCE_VARIABLE, NODE_ADDRESS_VARIABLE].contains(&name)
        || name.starts_with("MARATHON_APP_")
        || name.strip_prefix("PORT").is_some_and(is_port)
        || (["ENDPOINT_", "EP_HOST_", "EP_CONTAINER_"].iter().any(|prefix| name.starts_with(prefix))
            && value.parse::<u16>().is_ok())
}
