//! The volumes of apps and jobs on this node (docs/guide/volumes.md). The agent only reads them. Units that run
//! `droverd volume` change them:
//!
//! ```text
//!  a task is assigned ─▶ droverd-prepare-….service makes its new volumes, before the ledger has its start
//!  a task is to start ─▶ droverd-user-….service holds its dynamic user, so that the id is known before the program starts
//!                     ─▶ droverd-prepare-….service, unless all is as it was: directory, record, quota, owner, views
//!  the leader's order ─▶ droverd-delete-<id>.service
//!  the snapshot of a round expires, or the disk is nearly full ─▶ droverd-delete-snapshot.service
//!  some time after a task ─▶ its views are released, and its user
//! ```

mod files;
mod host_names;
mod listing;
mod meter;
mod order;
mod tree;

pub use files::{CopiedFiles, FILES_MARK, VolumeFiles, content_of};
pub(crate) use listing::list_directories;
pub(crate) use meter::has_project_quotas;
pub use order::{STARTED_SUFFIX, VOLUME_SUFFIXES, VolumeOrder, VolumeUser};
pub use tree::{TreeEntry, walk_tree};

use crate::freezes::Freezes;
use crate::prepare::programs;
use drover_api::agent::{NodeReply, VolumeFilesQuery, VolumeUsage};
use drover_core::model::ids::{TaskId, VolumeId};
use drover_core::model::tasks::sandbox::Manager;
use drover_core::model::tasks::task::TaskSpec;
use drover_core::node::unit::{
    LastingName, Ledger, NodeFacts, PlannedVolume, PropertyValue, StartError, UnitPlan, VIEWS, VolumeRecord, container_name,
    disk_limit, exec, is_volume_id, planned_scratch, planned_volumes, real_sandbox, views_directory, volume_path,
    volume_unit_names, volumes_directory,
};
use drover_images::Digest;
use drover_systemd::Systemd;
use drover_transport::client::error_chain;
use itertools::Itertools;
use meter::Meter;
use std::collections::{HashMap, HashSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tracing::{info, warn};

/// How long a unit may take to change the owners of a volume, or to delete one.
const ORDER_TIMEOUT: Duration = Duration::from_secs(3600);

/// How much is kept of the output of such a unit.
const OUTPUT_BYTES_MAX: usize = 4 << 10;

/// How long the reply to the leader waits for a deletion. The leader's timeout is longer.
const DELETE_REPLY_TIMEOUT: Duration = Duration::from_secs(4);

/// Time between two rounds of measuring and releasing.
const ROUND_INTERVAL: Duration = Duration::from_secs(5);

/// How long a user and views are kept after their last task. The next task of the instance then starts without further units.
const KEPT_FOR: Duration = Duration::from_secs(30);

/// Most users, and most directories of views, that one round releases. Starts with volumes wait meanwhile.
const RELEASES_MAX: usize = 64;

/// Most instances whose host names one unit records. Its order must fit into one argument.
const NAMED_INSTANCES_MAX: usize = 4;

/// Access to the volumes. Clones share their state.
#[derive(Debug, Clone)]
pub(crate) struct Volumes(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    facts: NodeFacts,
    droverd: String,
    freezes: Freezes,
    memory: Mutex<Memory>,
    /// The containers that 0.1.0 has started, by instance, until their volumes have their host names.
    unkept_names: tokio::sync::Mutex<Vec<Vec<LastingName>>>,
    /// Starts read it, and a release writes it: nothing is released that a start has just found.
    users: tokio::sync::RwLock<()>,
    /// Locked during a round. With the time of the next.
    meter: Arc<tokio::sync::Mutex<(Meter, Instant)>>,
}

#[derive(Debug, Default)]
struct Memory {
    /// What was last prepared for the owner of each volume, and the result.
    prepared: HashMap<VolumeId, (VolumeRecord, VolumeUser, Identity)>,
    /// When a task last needed each unit of a user, and each directory of views.
    needed_at: HashMap<String, Instant>,
    /// Whether the last round found no unit of a user, and none was started since.
    has_no_users: bool,
    /// The volumes that tasks may have written since the last round.
    written: HashSet<VolumeId>,
    usage: Vec<(VolumeId, VolumeUsage)>,
    /// Why a volume is missing there.
    unmeasured: Option<String>,
    /// Whether the leader lacks `usage`.
    is_unreported: bool,
    deleting: HashSet<VolumeId>,
}

/// The inode and the owner of a directory.
type Identity = (u64, u32);

impl Volumes {
    pub(crate) fn new(facts: &NodeFacts, recorded: &Ledger, freezes: Freezes) -> Self {
        let unkept_names = tokio::sync::Mutex::new(host_names::of_earlier_release(recorded, facts));
        let droverd = programs::droverd();
        let meter = Arc::new(tokio::sync::Mutex::new((Meter::default(), Instant::now())));
        Self(Arc::new(Shared {
            facts: facts.clone(),
            droverd,
            freezes,
            memory: Mutex::default(),
            unkept_names,
            users: Default::default(),
            meter,
        }))
    }

    /// Makes the directories of a task's new volumes. Its start gives them their owner.
    pub(crate) async fn make(&self, task: &TaskId, spec: &TaskSpec, systemd: &Systemd) -> Result<(), String> {
        let mut volumes = planned_volumes(spec, &self.0.facts);
        volumes.retain(|volume| volume.is_new && is_volume_id(&volume.record.id));
        if volumes.is_empty() {
            return Ok(());
        }
        self.run(&volume_unit_names(task, spec).1, &VolumeOrder::Make(volumes), systemd).await.map(drop)
    }

    /// Makes the volumes of a task ready. If they belong to a dynamic user, `plan` gets that user.
    ///
    /// # Errors
    /// A volume is missing, or cannot be prepared.
    pub(crate) async fn prepare(
        &self,
        task: &TaskId,
        spec: &TaskSpec,
        plan: &mut UnitPlan,
        systemd: &Systemd,
    ) -> Result<(), StartError> {
        self.make_scratch(task, spec, systemd).await?;
        if self.has_dynamic_user(spec) {
            plan.properties.push(user_of(&volume_unit_names(task, spec).0));
        }
        let volumes = planned_volumes(spec, &self.0.facts);
        let (facts, disk_limit) = (&self.0.facts, disk_limit(spec).filter(|_| spec.image.is_none()));
        if volumes.is_empty() && disk_limit.is_none() {
            return Ok(());
        }
        self.0.freezes.admit(task, spec).await;
        self.keep_names(systemd).await.map_err(StartError::Resources)?;
        tokio::task::block_in_place(|| host_names::record_start(task, spec, facts))
            .map_err(|error| StartError::Resources(format!("the node cannot record its start: {error}")))?;
        let _users = self.0.users.read().await;
        self.note_needs(task, spec);
        let (user_unit, unit) = volume_unit_names(task, spec);
        let user = match &spec.user {
            _ if spec.image.is_some() => VolumeUser::OfImage,
            Some(name) => VolumeUser::Named(name.clone()),
            None if !self.has_dynamic_user(spec) => VolumeUser::OfAgent,
            None => VolumeUser::Dynamic(self.hold_user(&user_unit, systemd).await.map_err(StartError::Resources)?),
        };
        let state = |volume: &PlannedVolume| Some((volume.record.clone(), user.clone(), identity_of(volume)?));
        let is_ready = |volume: &PlannedVolume| match volume.is_own {
            // Each task needs a view.
            _ if volume.is_shared => false,
            true => state(volume).is_some_and(|state| self.memory().prepared.get(&volume.record.id) == Some(&state)),
            // Before a write, the record must no longer say that the directory is a standby or a kept copy.
            false => volume.is_read_only && user == VolumeUser::OfImage && state(volume).is_some(),
        };
        if disk_limit.is_none() && user != VolumeUser::OfAgent && volumes.iter().all(is_ready) {
            return Ok(());
        }
        let (views, sandbox) = (views_directory(&facts.data_dir, task).into(), real_sandbox(task, spec, facts).into());
        let order = VolumeOrder::Prepare { volumes: volumes.clone(), user: user.clone(), views, sandbox, disk_limit };
        let notes = self.run(&unit, &order, systemd).await.map_err(StartError::Missing)?;
        notes.lines().for_each(|line| info!(task_id = %task, "{line}"));
        for state in volumes.iter().filter(|volume| volume.is_own).filter_map(state) {
            self.memory().prepared.insert(state.0.id.clone(), state);
        }
        Ok(())
    }

    /// Deletes a volume that no task uses, and its partial copies. The deletion continues if the reply does not wait for its end.
    pub(crate) async fn delete(self, id: VolumeId, systemd: Systemd) -> NodeReply {
        let unfinished = || Err("it is still deleting the volume".to_owned());
        let result = if !is_volume_id(&id) {
            Err("that is not the id of a volume".to_owned())
        } else if !self.memory().deleting.insert(id.clone()) {
            unfinished()
        } else {
            let (done, deletion) = oneshot::channel();
            tokio::spawn(async move {
                let result = self.delete_now(&id, &systemd).await;
                let mut memory = self.memory();
                memory.deleting.remove(&id);
                memory.prepared.remove(&id);
                done.send(result.inspect_err(|why| warn!("cannot delete the volume {id}: {why}"))).ok();
            });
            tokio::time::timeout(DELETE_REPLY_TIMEOUT, deletion).await.ok().and_then(Result::ok).unwrap_or_else(unfinished)
        };
        result.map_or_else(|reason| NodeReply::Failed { reason }, |()| NodeReply::VolumeDeleted)
    }

    /// Replies to a query about the writable files in a volume.
    pub(crate) async fn files(self, id: VolumeId, query: VolumeFilesQuery, systemd: Systemd) -> Result<NodeReply, String> {
        if !is_volume_id(&id) {
            return Err("that is not the id of a volume".to_owned());
        }
        let directory = PathBuf::from(volume_path(&self.0.facts.data_dir, &id));
        let read = |reply: &dyn Fn(VolumeFiles) -> std::io::Result<NodeReply>| {
            let reply = tokio::task::block_in_place(|| VolumeFiles::of(&directory).and_then(reply));
            reply.map_err(|error| format!("it cannot read the volume: {error}"))
        };
        match query {
            VolumeFilesQuery::Compare { wanted, assumed, is_shared } => {
                read(&|volume| Ok(NodeReply::FileComparison(volume.compare(&wanted, assumed.clone(), is_shared))))
            }
            VolumeFilesQuery::IsEmpty => read(&|volume| Ok(NodeReply::IsEmpty { is_empty: volume.is_empty()? })),
            VolumeFilesQuery::OnlyFile => read(&|volume| Ok(NodeReply::OnlyFile { name: volume.only_file()? })),
            VolumeFilesQuery::Record { mark, files, wanted } => {
                let copied = CopiedFiles { mark, files, only_for: Some(wanted) };
                let order = VolumeOrder::RecordFiles { directory: directory.clone(), copied };
                self.run(&format!("droverd-prepare-files-{id}.service"), &order, &systemd)
                    .await
                    .map(|_| NodeReply::FilesRecorded)
            }
        }
    }

    /// Starts a round if one is due. It releases what no task needs, and measures the volumes.
    pub(crate) fn tend(&self, ledger: &Ledger, systemd: &Systemd) {
        let Some(mut meter) = Arc::clone(&self.0.meter).try_lock_owned().ok().filter(|meter| meter.1 <= Instant::now()) else {
            return;
        };
        for (id, task) in ledger.tasks.iter().filter(|(_, task)| !task.spec.options.volumes.is_empty()) {
            self.note_needs(id, &task.spec);
        }
        host_names::remove_records(ledger, &self.0.facts);
        let (volumes, systemd) = (self.clone(), systemd.clone());
        tokio::spawn(async move {
            let directory = PathBuf::from(volumes_directory(&volumes.0.facts.data_dir));
            if let Err(why) = volumes.keep_names(&systemd).await {
                warn!("cannot record the host names of containers in their volumes, trying again later: {why}");
            }
            if let Err(why) = volumes.release(&directory, &systemd).await {
                warn!("cannot release the users and views of terminated tasks, trying again later: {why}");
            }
            if let Err(why) = volumes.delete_snapshots(&directory, &systemd).await {
                warn!("cannot delete the snapshot of a standby's last round, trying again later: {why}");
            }
            tokio::task::spawn_blocking(move || {
                let written = std::mem::take(&mut volumes.memory().written);
                let usage = meter.0.measure(&directory, &written);
                meter.1 = Instant::now() + ROUND_INTERVAL;
                let mut memory = volumes.memory();
                memory.is_unreported |= memory.usage != usage;
                (memory.usage, memory.unmeasured) = (usage, meter.0.failure());
            });
        });
    }

    /// Prepares a report for a leader that has just admitted this agent.
    pub(crate) fn connected(&self) {
        let mut memory = self.memory();
        memory.is_unreported = !memory.usage.is_empty();
    }

    /// Why a volume has no measurement.
    pub(crate) fn unmeasured(&self) -> Option<String> {
        self.memory().unmeasured.clone()
    }

    /// What all volumes use, if the leader lacks that.
    pub(crate) fn take_report(&self) -> Option<Vec<(VolumeId, VolumeUsage)>> {
        let mut memory = self.memory();
        std::mem::take(&mut memory.is_unreported).then(|| memory.usage.clone())
    }

    async fn keep_names(&self, systemd: &Systemd) -> Result<(), String> {
        let mut instances = self.0.unkept_names.lock().await;
        for some in instances.chunks(NAMED_INSTANCES_MAX) {
            let notes = self.run("droverd-host-names.service", &VolumeOrder::KeepNames(some.concat()), systemd).await?;
            notes.lines().for_each(|line| warn!("{line}"));
        }
        instances.clear();
        Ok(())
    }

    async fn make_scratch(&self, task: &TaskId, spec: &TaskSpec, systemd: &Systemd) -> Result<(), StartError> {
        let planned = planned_scratch(task, spec, &self.0.facts);
        let directories: Vec<PathBuf> = planned.into_iter().map(|(directory, _)| directory.into()).collect_vec();
        // Its mode is the last thing that a directory gets.
        let is_made = |path: &PathBuf| path.metadata().is_ok_and(|found| found.mode() & 0o777 == 0o777);
        if directories.is_empty() || tokio::task::block_in_place(|| directories.iter().all(is_made)) {
            return Ok(());
        }
        let unit = format!("droverd-scratch-{:.20}.service", Digest::of(task.as_str().as_bytes()).hex());
        let order = VolumeOrder::Scratch { directories, disk_limit: disk_limit(spec) };
        self.run(&unit, &order, systemd).await.map(drop).map_err(StartError::Missing)
    }

    fn has_dynamic_user(&self, spec: &TaskSpec) -> bool {
        self.0.facts.manager == Manager::System
            && spec.image.is_none()
            && spec.user.is_none()
            && (!spec.options.volumes.is_empty() || spec.is_one_of_several())
    }

    fn note_needs(&self, task: &TaskId, spec: &TaskSpec) {
        let mut memory = self.memory();
        memory.needed_at.extend([volume_unit_names(task, spec).0, container_name(task)].map(|name| (name, Instant::now())));
        memory.written.extend(spec.volume_ids().cloned());
    }

    /// Returns the id of the dynamic user of `unit`. That has no process, and keeps the user until it is stopped.
    async fn hold_user(&self, unit: &str, systemd: &Systemd) -> Result<u32, String> {
        use PropertyValue as V;
        self.memory().has_no_users = false;
        if let Ok(Some(uid)) = systemd.uid_of(unit).await {
            return Ok(uid);
        }
        let start = exec(["/bin/sh", "-c", ":"].map(str::to_owned).into());
        let own = vec![("DynamicUser", V::Bool(true)), ("RemainAfterExit", V::Bool(true)), ("ExecStart", start)];
        let mut properties =
            programs::oneshot("drover: the user of a task with volumes", &self.0.facts.task_slice, ORDER_TIMEOUT, own);
        properties.push(user_of(unit));
        systemd.run(unit, &properties).await.map_err(|error| error_chain(&error))?;
        systemd
            .uid_of(unit)
            .await
            .map_err(|error| error_chain(&error))?
            .ok_or_else(|| format!("{unit} has got no dynamic user"))
    }

    async fn delete_now(&self, id: &VolumeId, systemd: &Systemd) -> Result<(), String> {
        // The pattern also matches the ids of later copies, which continue with a second hyphen.
        let prefix = format!("droverd-transfer-{id}-");
        let transfers = systemd.list(&[format!("{prefix}*").as_str()]).await.map_err(|error| error_chain(&error))?;
        for unit in transfers.iter().filter(|unit| !unit.name.starts_with(&format!("{prefix}-"))) {
            stop(&unit.name, systemd).await?;
        }
        let directory = volume_path(&self.0.facts.data_dir, id);
        let is_gone = |suffix: &&str| matches!(Path::new(&format!("{directory}{suffix}")).try_exists(), Ok(false));
        if !tokio::task::block_in_place(|| VOLUME_SUFFIXES.iter().all(is_gone)) {
            let order = VolumeOrder::Delete { directory: directory.into(), rm: programs::find("rm", None)? };
            self.run(&format!("droverd-delete-{id}.service"), &order, systemd).await?;
            info!("deleted the volume {id}, as the masters have ordered");
        }
        Ok(())
    }

    /// Deletes the kept snapshots that no round has replaced in time, or for which the disk has no space.
    async fn delete_snapshots(&self, directory: &Path, systemd: &Systemd) -> Result<(), String> {
        let unwanted = tokio::task::block_in_place(|| drover_volumes::unwanted_snapshots(directory));
        for snapshot in unwanted.map_err(|error| format!("cannot read {}: {error}", directory.display()))? {
            let order = VolumeOrder::Delete { directory: snapshot.clone(), rm: programs::find("rm", None)? };
            self.run("droverd-delete-snapshot.service", &order, systemd).await?;
            info!("deleted the snapshot {}, which has expired or for which the disk is too full", snapshot.display());
        }
        Ok(())
    }

    async fn release(&self, directory: &Path, systemd: &Systemd) -> Result<(), String> {
        let views: Vec<fs::DirEntry> =
            tokio::task::block_in_place(|| directory.join(VIEWS).read_dir().into_iter().flatten().flatten().collect_vec());
        let has_no_users = {
            let mut memory = self.memory();
            memory.needed_at.retain(|_, at| at.elapsed() < KEPT_FOR);
            memory.has_no_users
        };
        let Some(_users) = self.0.users.try_write().ok().filter(|_| !has_no_users || !views.is_empty()) else { return Ok(()) };
        let is_unneeded = |name: &str| !self.memory().needed_at.contains_key(name);
        let views = views.iter().filter(|view| is_unneeded(&view.file_name().to_string_lossy()));
        let views: Vec<PathBuf> = views.map(fs::DirEntry::path).take(RELEASES_MAX).collect_vec();
        if !views.is_empty() {
            self.run("droverd-release.service", &VolumeOrder::Release(views), systemd).await?;
        }
        let users = systemd.list(&["droverd-user-*.service"]).await.map_err(|error| error_chain(&error))?;
        self.memory().has_no_users = users.is_empty();
        let users = users.into_iter().filter(|unit| is_unneeded(&unit.name)).take(RELEASES_MAX).collect_vec();
        for unit in users {
            stop(&unit.name, systemd).await?;
        }
        Ok(())
    }

    /// Executes an order, and returns its output. The unit has no sandbox, because PID 1 must see its mounts.
    async fn run(&self, unit: &str, order: &VolumeOrder, systemd: &Systemd) -> Result<String, String> {
        let order = serde_json::to_string(order).map_err(|error| error.to_string())?;
        let start = exec(vec![self.0.droverd.clone(), "volume".to_owned(), order]);
        let own = vec![("ExecStart", start)];
        let properties = programs::oneshot("drover: a change of volumes", &self.0.facts.task_slice, ORDER_TIMEOUT, own);
        programs::output_of(unit, &properties, OUTPUT_BYTES_MAX, systemd).await
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.0.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The name of the dynamic user that `unit` holds. Units with the same name share the user.
fn user_of(unit: &str) -> (String, PropertyValue) {
    ("User".to_owned(), PropertyValue::Text(format!("drover-v-{:.20}", Digest::of(unit.as_bytes()).hex())))
}

fn identity_of(volume: &PlannedVolume) -> Option<Identity> {
    tokio::task::block_in_place(|| fs::symlink_metadata(&volume.directory)).ok().map(|found| (found.ino(), found.uid()))
}

async fn stop(unit: &str, systemd: &Systemd) -> Result<(), String> {
    match systemd.stop(unit).await {
        Err(error) if !error.is_no_such_unit() => Err(error_chain(&error)),
        _ => Ok(()),
    }
}
