//! The tables of the fields that apps and jobs share, and their view. A row gives the reader, the schema, and the partial updates of
//! Marathon's and Chronos' API. A field whose name or meaning depends on other members or on the API is read in [`crate::template`].

use super::egress;
use super::files::{self, FileView};
use super::resources::{self, DeviceView, read_cpus, read_devices, read_gpus, read_limits_or_blank, read_mebibytes, read_mem};
use super::volumes::RequestView;
use crate::drover::resource_limits::ResourceLimits;
use crate::field::Read::Any;
use crate::field::{self, Field};
use crate::read::{JsonField, set};
use crate::schema::parts::{boolean, cpus, list, size, text, whole};

use crate::validation::ValidationErrors;
use drover_core::model::apps::app::App;
use drover_core::model::cluster::network::{Egress, Scope};
use drover_core::model::ids::{AppId, GroupId};
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::model::tasks::template::Template;
use itertools::Itertools;
use serde::Serialize;

/// What a task reserves.
#[rustfmt::skip]
pub(super) const RESOURCES: &[Field<Scalars>] = &[
    ("cpus", cpus, "The CPUs that each task reserves, which is also its share of CPU time on a busy node, such as 0.5 or \"500m\". Default: 0.1; in /v2, 1.",
        Any(|at, reserved, errors| set(&mut reserved.cpus_milli, read_cpus(at, errors)))),
    ("mem", size, "The memory that each task reserves. It is also the task's limit, unless resourceLimits sets a higher one. Write \"512M\", \"2G\", or a number of MiB. Default: 128 MiB.",
        Any(|at, reserved, errors| set(&mut reserved.mem_bytes, read_mem(at, errors)))),
    ("disk", size, "The disk space that each task reserves on its node, such as \"10G\", or a number of MiB.",
        Any(|at, reserved, errors| set(&mut reserved.disk_bytes, read_mebibytes(at, errors)))),
    ("gpus", whole, "The number of GPUs that each task has to itself.",
        Any(|at, reserved, errors| set(&mut reserved.gpus, read_gpus(at, errors)))),
];

#[rustfmt::skip]
pub(super) const FIELDS: &[Field<TaskOptions>] = &[
    ("enforceDisk", boolean, "If true, a task cannot write more than the size in disk outside its volumes. The node needs project quotas.",
        Any(|at, options, errors| set(&mut options.is_disk_enforced, at.boolean(errors)))),
    ("resourceLimits", resources::limits_schema, "How much CPU and memory a task may use beyond its cpus and mem, as long as its node has them free.",
        Any(|at, options, errors| set(&mut options.limits, read_limits_or_blank(at, errors)))),
    ("devices", || list(resources::device_schema()), "Devices of the node, by the names in its [agent.devices].",
        Any(|at, options, errors| set(&mut options.devices, read_devices(at, errors)))),
    ("egress", || list(text()), "What the tasks may connect to outside the cluster network: \"internet\" for public addresses, IPv4 addresses, and networks such as \"10.1.2.0/24\". An empty list allows nothing. Default: everything.",
        Any(|at, options, errors| options.egress = Some(egress::read(at, errors)))),
    ("files", || list(files::schema()), "Files whose contents are part of the definition, and that each task gets. A change of a content deploys a new version.",
        Any(|at, options, errors| set(&mut options.files, files::read(at, errors)))),
];

/// Replaces the [`RESOURCES`] and [`FIELDS`] that the app or job `at` has.
pub(crate) fn read(at: &JsonField<'_>, reserved: &mut Scalars, options: &mut TaskOptions, errors: &mut ValidationErrors) {
    field::read(RESOURCES, at, reserved, errors);
    field::read(FIELDS, at, options, errors);
}

/// Checks the fields of the complete app or job at `path` against each other.
pub(crate) fn check(options: &TaskOptions, reserved: &Scalars, path: &str, errors: &mut ValidationErrors) {
    if options.is_disk_enforced && reserved.disk_bytes == 0 {
        errors.push(&format!("{path}/enforceDisk"), "needs a disk above 0");
    }
}

/// The fields as they are returned: only those that are set.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct OptionsView<'a> {
    /// The group of a job.
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<&'a str>,
    /// What a task may use above `cpus` and `mem`.
    #[serde(skip_serializing_if = "Option::is_none")]
    resource_limits: Option<Box<ResourceLimits>>,
    /// The devices of its node that a task gets.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    devices: Vec<DeviceView<'a>>,
    /// Whether `disk` is a limit.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    enforce_disk: bool,
    /// The volumes. An app with a system always has this member, because it would get one without it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Vec<RequestView<'a>>", default))]
    volumes: Option<Vec<RequestView<'a>>>,
    /// The files, without their contents.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    files: Vec<FileView<'a>>,
    /// Who may reach it on the cluster network, besides its top-level group.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reachable_from: Vec<&'a str>,
    /// What it may reach outside that network. Without this member, everything.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Vec<String>", default))]
    egress: Option<Vec<String>>,
    /// The service that a job runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    service: Option<&'a str>,
    /// The app that has this service.
    #[serde(skip_serializing_if = "Option::is_none")]
    app: Option<&'a str>,
    /// The store path of the system that a task boots.
    #[serde(skip_serializing_if = "Option::is_none")]
    system: Option<&'a str>,
}

impl<'a> OptionsView<'a> {
    pub(crate) fn of(template: Template<'a>) -> Self {
        let TaskOptions { group, limits, devices, volumes, is_disk_enforced, files, network, service, .. } = template.options;
        let has_default_volume = template.system().is_some() && service.is_none();
        Self {
            group: group.as_ref().map(GroupId::as_str),
            resource_limits: ResourceLimits::of(limits),
            devices: DeviceView::of(devices),
            enforce_disk: *is_disk_enforced,
            volumes: Some(RequestView::of(volumes)).filter(|volumes| has_default_volume || !volumes.is_empty()),
            files: files.iter().map(FileView::of).collect_vec(),
            reachable_from: network.iter().flat_map(|network| &network.reachable_from).map(Scope::as_str).collect_vec(),
            egress: template.options.egress.as_ref().map(Egress::entries),
            service: service.as_ref().map(|service| service.unit.as_str()),
            app: template.options.app_of_service().map(AppId::as_str),
            system: template.system(),
        }
    }

    /// Without the files that are shown as volumes of the container.
    pub(crate) fn of_app(app: &'a App) -> Self {
        let files = app.options.files.iter().filter(|file| !app.secret_notation.volumes.contains_key(&file.path));
        Self { files: files.map(FileView::of).collect_vec(), ..Self::of(app.template()) }
    }
}

/// `at` is the app or job. The group of an app is part of its id.
pub(super) fn read_group(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<GroupId> {
    let at = at.is_job().then(|| at.get_own("group"))??;
    let group = GroupId::parse(at.text(errors)?).map_err(|bad| at.error(errors, bad.0)).ok()?;
    (group != GroupId::root()).then_some(group)
}
