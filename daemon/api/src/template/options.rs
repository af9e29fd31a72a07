//! Reads and shows the fields that go unchanged from a definition to its tasks. A new one needs a line in `read` and in the view, and a row
//! in [`crate::schema`].

use super::files::FileView;
use super::resources::DeviceView;
use super::volumes::RequestView;
use crate::drover::resource_limits::ResourceLimits;
use crate::read::JsonField;
use crate::validation::ValidationErrors;
use drover_core::model::app::App;
use drover_core::model::ids::GroupId;
use drover_core::model::network::Scope;
use drover_core::model::task_options::TaskOptions;
use itertools::Itertools;
use serde::Serialize;

/// `at` is the app or job.
pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> TaskOptions {
    // The group of an app is part of its id.
    let group = if at.is_job() { at.get("group") } else { None };
    TaskOptions { group: group.and_then(|group| read_group(&group, errors)), ..TaskOptions::default() }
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
    /// The volumes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    volumes: Vec<RequestView<'a>>,
    /// The files, without their contents.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    files: Vec<FileView<'a>>,
    /// Who may reach it on the cluster network, besides its top-level group.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reachable_from: Vec<&'a str>,
}

impl<'a> OptionsView<'a> {
    pub(crate) fn of(
        TaskOptions { group, limits, devices, volumes, is_disk_enforced, files, network, .. }: &'a TaskOptions,
    ) -> Self {
        Self {
            group: group.as_ref().map(GroupId::as_str),
            resource_limits: ResourceLimits::of(limits),
            devices: DeviceView::of(devices),
            enforce_disk: *is_disk_enforced,
            volumes: RequestView::of(volumes),
            files: files.iter().map(FileView::of).collect_vec(),
            reachable_from: network.iter().flat_map(|network| &network.reachable_from).map(Scope::as_str).collect_vec(),
        }
    }

    /// Without the files that are shown as volumes of the container.
    pub(crate) fn of_app(app: &'a App) -> Self {
        let files = app.options.files.iter().filter(|file| !app.secret_notation.volumes.contains_key(&file.path));
        Self { files: files.map(FileView::of).collect_vec(), ..Self::of(&app.options) }
    }
}

fn read_group(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<GroupId> {
    let group = GroupId::parse(at.text(errors)?).map_err(|bad| at.error(errors, bad.0)).ok()?;
    (group != GroupId::root()).then_some(group)
}
