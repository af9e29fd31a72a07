//! Tasks as systemd units: the unit to start for a task, the meaning of its state, and what to do about a node's units.
//!
//! ```text
//!  assignment ─▶ Ledger ─┐
//!  systemd ─▶ units ─────┼─▶ reconcile ─▶ UnitActions ─▶ (the agent executes them and writes Records) ─▶ Ledger
//!  journal ─▶ evidence ──┘
//! ```
//!
//! Invariants of this module:
//! * A task is started at most once, unless it is [restarted](crate::model::apps::restarts) after its exit. The intent is on disk before systemd is called, and the first start reserves the
//!   unit's name.
//! * Only the recorded start of a unit is adopted or stopped. Its invocation id distinguishes it from a later start
//!   under the same name.
//! * A task's exit is on disk before its unit is unloaded.
//!
//! Start-up, restart and normal operation use the same call of [`reconcile`].

mod container;
mod contents;
mod devices;
mod download;
mod environment;
mod exec_start;
mod facts;
mod fetch;
mod file_place;
mod host_name;
mod lease;
mod ledger;
mod limits;
mod missing_program;
mod name;
mod network;
mod observed;
mod output;
mod plan;
mod predecessors;
mod reconcile;
mod scratch;
mod shared;
mod slices;
mod sockets;
mod status;
mod volumes;

pub use container::{ContainerPlan, EXIT_NOT_STARTED, container_directory};
#[cfg(test)]
pub(crate) use contents::tests as contents_tests;
pub use contents::{
    CONTENTS_FILES, CONTENTS_REGISTRY, CONTENTS_VARIABLES, CONTENTS_VIEW, ContentsPlan, FILES_COVERS, FILES_NODE,
    contents_directory, has_contents, plan_contents,
};
pub use devices::{DEVICE_COPIES, DeviceGrant, FIELD_DEVICES, device_properties};
pub(crate) use download::plan_download;
pub use download::{DownloadPlan, cache_owner};
pub use environment::{ENVIRONMENTS, EnvironmentFile, environment_file_name};
pub use exec_start::exec;
pub use facts::{ImageFacts, NodeFacts, NodeMemory};
pub use fetch::{Fetch, FetchPlan, PullPlan, plan_fetch, plan_pull, plan_requested_pull};
pub use file_place::{FILES_VIEW, check_file_path};
pub use host_name::{LastingName, TASK_NAME_DIGITS, TASK_NAME_PREFIX, lasting_name, task_host_name};
pub use lease::{LEASES, LeaseState, lease_file, lease_unit_name, plan_lease};
pub use ledger::{CorruptLedger, FORMAT, Ledger, LedgerTask, LedgerText, Phase, Record, ledger_text, read_ledger};
pub use limits::{limits, limits_of_running};
pub use missing_program::{EXIT_NOT_FOUND, missing_program_hint};
pub(crate) use name::fetch_unit_name;
pub use name::{
    DOWNLOAD_UNITS, EXEC_UNITS, check_unit_name, container_name, devices_unit_name, download_unit_name, exec_unit_name,
    held_network, is_fetch_unit, is_unit_of_a_task, pull_unit_name, sandbox_directory, slice_of, slices_for_one, unit_name,
    volume_directory,
};
pub use network::{HOSTS, NAMES, NAMES_FILES, NAMES_HOSTS, NETWORK_TARGET, RESOLV_CONF, mounted_names, names_directory};
pub use observed::{ActiveState, JournalResult, LEFTOVER_PROCESSES_GRACE, ListedUnit, ObservedUnit, UnitChange};
pub use plan::{
    SKELETON, SLICE_UNITS_MAX, SYSTEMD_KEEPS_USAGE, UnitPlan, UnitsPerSlice, counting_slice, plan, plan_with_devices,
};
pub use predecessors::user_of_volume;
pub use reconcile::{ReconcileInput, UnitAction, reconcile};
pub use scratch::planned_scratch;
pub use shared::{check_host_volume, check_paths_of_node, check_shared_directory};
pub use slices::{MemoryUse, SUMMED_PROPERTIES, SliceSettings, SliceSums, memory_shortage, task_slice_settings};
pub use sockets::{CURRENT_SYSTEM, has_own_run};
pub use status::{DerivedStatus, EXIT_CREDENTIALS, StartError, status_of, status_of_rejected_start};
pub use volumes::{
    PlannedVolume, VIEWS, VolumeRecord, check_volume_path, disk_limit, is_volume_id, planned_volumes, real_sandbox,
    uncovered_volumes, views_directory, volume_path, volume_unit_names, volumes_directory,
};

pub use crate::model::tasks::sandbox::PropertyValue;

/// Journal field with the task's id. It also marks a unit as drover's.
pub const FIELD_TASK: &str = "DROVER_TASK";
/// Journal field of a [step](crate::model::tasks::task::TaskSpec::steps) with the task of its instance.
pub const FIELD_STEP_OF: &str = "DROVER_STEP_OF";
/// Journal field with the unit of a [system](crate::model::tasks::system) that a line is from or about.
pub const FIELD_UNIT: &str = "DROVER_UNIT";
/// Journal field with the app of a task.
pub const FIELD_APP: &str = "DROVER_APP";
/// Journal field with the job of a task.
pub const FIELD_JOB: &str = "DROVER_JOB";
/// Journal field with the run of a task.
pub const FIELD_RUN: &str = "DROVER_RUN";
/// Journal field with the framework that launched a task.
pub const FIELD_FRAMEWORK: &str = "DROVER_FRAMEWORK";
