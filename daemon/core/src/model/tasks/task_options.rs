//! The fields that go from the definition of an app, a job or a framework's task to its agent. A new field of that kind is added here,
//! once. The compiler then asks for its cluster version and for what its agent must support.

use crate::model::apps::sidecar::{Mount, Sidecar, StepOf};
use crate::model::cluster::ability::Ability;
use crate::model::cluster::feature::Feature;
use crate::model::cluster::network::{ClusterNetwork, Egress};
use crate::model::cluster::secret::SecretRef;
use crate::model::ids::{AppId, ContentHash, GroupId, TaskId};
use crate::model::sparse::unset;
use crate::model::tasks::container::HostVolume;
use crate::model::tasks::download::Download;
use crate::model::tasks::file::{FileContent, TaskFile};
use crate::model::tasks::health::HealthCheck;
use crate::model::tasks::resource_limits::ResourceLimits;
use crate::model::tasks::secret_template::{SecretTemplate, SecretVariable};
use crate::model::tasks::system::Service;
use crate::model::time::Millis;
use crate::model::volumes::volume::VolumeRequest;
use crate::model::volumes::write_lease::WriteLease;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Part of [`App`](crate::model::apps::app::App), [`Job`](crate::model::jobs::job::Job), [`TaskInfo`](crate::model::frameworks::framework::TaskInfo) and
/// [`TaskSpec`](crate::model::tasks::task::TaskSpec). They omit it while it is empty, and it omits each field that is not set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskOptions {
    /// The group that a job belongs to; never the root. That of an app is part of its id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupId>,
    /// What it may use above its reservation.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub limits: ResourceLimits,
    /// How many devices it needs, by their name. Its GPUs, and the devices of a framework's task, are among its resources instead.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub devices: BTreeMap<String, u32>,
    /// The volumes that it mounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<VolumeRequest>,
    /// The paths of its node that it mounts, if it has no image. Those of a framework's task are shared directories.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub host_volumes: Vec<HostVolume>,
    /// Whether its `disk` is also the limit of what it writes outside its volumes.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_disk_enforced: bool,
    /// The variables whose values are secrets.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secret_env: BTreeMap<String, SecretVariable>,
    /// The secret with the credentials for the registry of its image, in the form of Docker's `config.json`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pull_secret: Option<SecretRef>,
    /// The files that it gets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<TaskFile>,
    /// What is put into its directory before it starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub downloads: Vec<Download>,
    /// Marathon's `check`: a probe whose result is only [reported](crate::model::tasks::health::Health::status_check).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status_check: Option<Box<HealthCheck>>,
    /// Whether the input and the output of its container are a terminal.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub has_terminal: bool,
    /// Whether its container runs as the image's user if the image lacks its own. It needs no ability: an agent that ignores it only
    /// fails the start in that case.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub is_user_optional: bool,
    /// Set if it is on the cluster network. The network of its container, if it has one, is then the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<ClusterNetwork>,
    /// What it may reach outside that network. `None`: everything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub egress: Option<Egress>,
    /// Whether it is in its node's network and gets the cluster's resolver. The leader sets it at the launch; a definition never has it.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub has_cluster_names: bool,
    /// The ports to which edges lead requests, as its agent reaches them. The agent reports those that are
    /// [closed](crate::model::tasks::health::Health::closed_ports). The leader sets them at the launch; a definition never has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routed_ports: Vec<u16>,
    /// The settling time whose end its agent [confirms](crate::model::tasks::health::Health::is_settling). The leader sets it at the launch;
    /// a definition never has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settling: Option<Millis>,
    /// Set if it writes volumes that can fail over. The leader sets it at the launch; a definition never has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_lease: Option<WriteLease>,
    /// Set if it is a [one-off task](crate::model::apps::one_off) of its app. The leader sets it at the launch; a definition never has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub one_off: Option<OneOffKind>,
    /// What runs to success before its program, one after the other.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub init: Vec<Sidecar>,
    /// What runs beside its program, in the order of their starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sidecars: Vec<Sidecar>,
    /// The scratch directories that it mounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scratch: Vec<Mount>,
    /// Set if it shares these with all tasks of its node that name the same task here. That need not exist any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scratch_of: Option<TaskId>,
    /// Set if a node has made it as a [step](crate::model::tasks::task::TaskSpec::steps) of an instance. Only ledgers have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step_of: Option<Box<StepOf>>,
    /// The service that a job runs in place of a program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<Box<Service>>,
}

unset!(TaskOptions);

/// Why a one-off task runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum OneOffKind {
    /// A new version of its app waits for it.
    BeforeDeploy,
    /// A client has requested it.
    Requested,
    /// It runs no program, and finishes when its node has its image or store paths. Its app keeps no record of it.
    Prefetch,
}

impl TaskOptions {
    /// Gives each file the store paths that its content has in the first of the `earlier` definitions. A request may only name the hash
    /// of a content, and a file that has not changed must not replace instances.
    pub(crate) fn keep_store_paths<'a>(&mut self, earlier: impl Iterator<Item = &'a Self> + Clone) {
        for file in self.files.iter_mut().filter(|file| matches!(file.content, FileContent::Stored(_))) {
            if let Some(known) = earlier.clone().flat_map(|options| &options.files).find(|other| other.content == file.content)
            {
                file.store_paths.clone_from(&known.store_paths);
            }
        }
    }

    /// For each field that is set, what the cluster and the agent need for it.
    pub fn needs(&self) -> impl Iterator<Item = (Feature, Ability)> {
        let Self {
            group,
            limits,
            devices,
            volumes,
            host_volumes,
            is_disk_enforced,
            secret_env: _,
            pull_secret: _,
            files,
            downloads,
            status_check,
            has_terminal,
            is_user_optional: _,
            network,
            egress,
            has_cluster_names,
            routed_ports: _,
            settling: _,
            write_lease,
            one_off,
            init: _,
            sidecars: _,
            scratch,
            scratch_of,
            step_of,
            service,
        } = self;
        let shares = volumes.iter().any(|volume| volume.is_shared || volume.sub_path.is_some());
        let fields = [
            (group.is_some(), Feature::JobGroups, Ability::JobGroups),
            (!crate::is_default(limits), Feature::ResourceLimits, Ability::ResourceLimits),
            (!devices.is_empty(), Feature::Devices, Ability::Devices),
            (!volumes.is_empty() || *is_disk_enforced, Feature::Volumes, Ability::Volumes),
            (shares || files.iter().any(|file| file.is_writable), Feature::SharedVolumes, Ability::SharedVolumes),
            (volumes.iter().any(|volume| volume.omits_image), Feature::EmptyVolumes, Ability::EmptyVolumes),
            (!host_volumes.is_empty(), Feature::SharedDirectories, Ability::SharedDirectories),
            (self.secrets().next().is_some(), Feature::Secrets, Ability::Secrets),
            (self.templates().next().is_some(), Feature::SecretTemplates, Ability::SecretTemplates),
            (!files.is_empty(), Feature::Files, Ability::Files),
            (files.iter().any(|file| !file.store_paths.is_empty()), Feature::PathsInFiles, Ability::PathsInFiles),
            (!downloads.is_empty(), Feature::Downloads, Ability::Downloads),
            (status_check.is_some(), Feature::StatusChecks, Ability::StatusChecks),
            (*has_terminal, Feature::Terminals, Ability::Terminals),
            (network.is_some() || *has_cluster_names, Feature::ClusterNetwork, Ability::ClusterNetwork),
            (write_lease.is_some(), Feature::Failovers, Ability::WriteLeases),
            (egress.is_some(), Feature::Egress, Ability::Egress),
            (*one_off == Some(OneOffKind::BeforeDeploy), Feature::OneOffs, Ability::OneOffs),
            (*one_off == Some(OneOffKind::Requested), Feature::OneOffs, Ability::Exec),
            (*one_off == Some(OneOffKind::Prefetch), Feature::Prefetches, Ability::Prefetches),
            (self.has_steps() || step_of.is_some(), Feature::Sidecars, Ability::Sidecars),
            (!self.has_steps() && (!scratch.is_empty() || scratch_of.is_some()), Feature::Sidecars, Ability::Sidecars),
            (service.is_some() || files.iter().any(|file| file.owner.is_some()), Feature::Systems, Ability::Systems),
        ];
        fields.into_iter().filter(|(is_set, ..)| *is_set).map(|(_, feature, ability)| (feature, ability))
    }

    /// The app whose service it runs.
    pub fn app_of_service(&self) -> Option<&AppId> {
        self.service.as_ref()?.app.as_ref()
    }

    /// Whether it has `init` or `sidecars`.
    pub fn has_steps(&self) -> bool {
        !self.init.is_empty() || !self.sidecars.is_empty()
    }

    /// Its `init`, and then its `sidecars`.
    pub fn all_sidecars(&self) -> impl Iterator<Item = &Sidecar> {
        self.init.iter().chain(&self.sidecars)
    }

    /// The paths of the node that its programs without an image mount.
    pub fn all_host_volumes(&self) -> impl Iterator<Item = &HostVolume> {
        self.host_volumes.iter().chain(self.all_sidecars().flat_map(|one| &one.host_volumes))
    }

    /// The volume that these mean by a name: its own, or else one of another app or job.
    pub fn volume_named(&self, name: &str) -> Option<&VolumeRequest> {
        self.volumes.iter().filter(|request| request.name == name).min_by_key(|request| !request.is_own())
    }

    fn all_secret_env(&self) -> impl Iterator<Item = &SecretVariable> {
        self.secret_env.values().chain(self.all_sidecars().flat_map(|one| one.secret_env.values()))
    }

    /// The secrets in the variables of any of its programs.
    pub fn secret_variables(&self) -> impl Iterator<Item = &SecretRef> {
        self.all_secret_env().flat_map(SecretVariable::secrets)
    }

    /// The templates of its variables and files.
    pub fn templates(&self) -> impl Iterator<Item = &SecretTemplate> {
        let of_files = self.files.iter().filter_map(|file| match &file.content {
            FileContent::Template(template) => Some(template),
            FileContent::Stored(_) | FileContent::Secret(_) => None,
        });
        self.all_secret_env().filter_map(SecretVariable::template).chain(of_files)
    }

    /// The secrets with the credentials for all its images.
    pub fn pull_secrets(&self) -> impl Iterator<Item = &SecretRef> {
        self.pull_secret.iter().chain(self.all_sidecars().flat_map(|one| &one.pull_secret))
    }

    /// The stored contents that it names, with repetitions.
    pub fn contents(&self) -> impl Iterator<Item = &ContentHash> {
        self.files.iter().filter_map(|file| match &file.content {
            FileContent::Stored(hash) => Some(hash),
            FileContent::Secret(_) | FileContent::Template(_) => None,
        })
    }

    /// The secrets that it names, with repetitions.
    pub fn secrets(&self) -> impl Iterator<Item = &SecretRef> {
        let in_files = self.files.iter().flat_map(|file| match &file.content {
            FileContent::Secret(secret) => vec![secret],
            FileContent::Template(template) => template.secrets.values().collect(),
            FileContent::Stored(_) => Vec::new(),
        });
        self.secret_variables().chain(self.pull_secrets()).chain(in_files)
    }
}
