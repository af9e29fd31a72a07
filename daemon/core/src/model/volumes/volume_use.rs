//! What the volumes in the definition of an app, a job or a task mean for it.

use crate::model::apps::app::App;
use crate::model::ids::VolumeId;
use crate::model::jobs::job::Job;
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::{TaskSpec, Workload};
use crate::model::tasks::template::Template;
use crate::model::volumes::volume::{INSTANCE_VARIABLE, VolumeOwner, VolumeRequest};

impl VolumeOwner {
    /// The owner of a job's volumes.
    pub fn of_job(job: &Job) -> Self {
        Self::Job { name: job.name.clone(), group: job.options.group.clone() }
    }

    /// The app or job of a task; `None` for that of a framework.
    pub fn of_task(spec: &TaskSpec) -> Option<Self> {
        match &spec.workload {
            Workload::App { app, .. } => Some(Self::App(app.clone())),
            Workload::Run { job, .. } => Some(Self::Job { name: job.clone(), group: spec.options.group.clone() }),
            Workload::Framework { .. } => None,
        }
    }
}

impl TaskSpec {
    /// The number of its instance, if it has volumes of its own.
    pub fn instance_number(&self) -> Option<u32> {
        self.options.volumes.iter().find(|request| request.is_own())?;
        self.env.get(INSTANCE_VARIABLE)?.parse().ok()
    }

    /// The volumes that it mounts.
    pub fn volume_ids(&self) -> impl Iterator<Item = &VolumeId> {
        self.options.volumes.iter().filter_map(VolumeRequest::id)
    }
}

impl Template<'_> {
    /// What one task takes of its agent: its resources with those of its sidecars, its devices, and the sizes of its own volumes as disk.
    pub fn room(&self) -> Scalars {
        if self.options.volumes.is_empty() && self.options.devices.is_empty() && !self.options.has_steps() {
            return self.resources.clone();
        }
        let sizes = self.options.volumes.iter().filter(|request| request.is_own()).filter_map(|request| request.size);
        let devices = crate::model::tasks::device::as_resources(
            self.options.devices.iter().map(|(name, count)| (name.as_str(), (*count).into())),
        );
        self.summed_resources().plus(&Scalars { disk_bytes: sizes.fold(0, u64::saturating_add), ..devices })
    }

    /// Its resources, with the CPUs and the memory that its `init` and its `sidecars` add.
    pub fn summed_resources(&self) -> Scalars {
        self.options.all_sidecars().fold(self.resources.clone(), |sum, one| {
            sum.plus(&Scalars { cpus_milli: one.cpus_milli, mem_bytes: one.mem_bytes, ..Scalars::default() })
        })
    }
}

impl App {
    /// Whether it mounts a shared volume, so that all its instances are on one node.
    pub fn shares_volumes(&self) -> bool {
        self.options.volumes.iter().any(|request| request.is_shared)
    }

    /// Whether an instance of an earlier version is the only writer of a volume that this version shares.
    pub fn is_kept_from_sharing_by(&self, instance: &TaskSpec) -> bool {
        let shares = |name: &str| self.options.volumes.iter().any(|own| own.is_own() && own.is_shared && own.name == name);
        instance.options.volumes.iter().any(|mount| mount.is_own() && !mount.is_shared && shares(&mount.name))
    }

    /// Whether its instances have numbers, because they have volumes of their own.
    pub fn has_own_volumes(&self) -> bool {
        self.options.volumes.iter().any(VolumeRequest::is_own)
    }
}
