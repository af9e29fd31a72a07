//! Reads and shows the fields that go unchanged from a definition to its tasks. A new one needs a line in each function here, and a row
//! in [`crate::schema`].

use crate::read::JsonField;
use crate::validation::ValidationErrors;
use drover_core::ids::GroupId;
use drover_core::task_options::TaskOptions;
use serde::Serialize;
use serde_json::Value;

/// `at` is the app or job.
pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> TaskOptions {
    TaskOptions { group: read_group(at, errors) }
}

/// Adds the fields of `before` that an update leaves out. `removing` is the document, if `null` in it removes a field.
pub(crate) fn updated(read: TaskOptions, before: &TaskOptions, removing: Option<&Value>) -> TaskOptions {
    let is_kept =
        |name: &str| !removing.and_then(|document| document.get(name)).is_some_and(|value| value.is_null() || value == "/");
    TaskOptions { group: read.group.or_else(|| before.group.clone().filter(|_| is_kept("group"))) }
}

/// The fields as they are returned: only those that are set.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct OptionsView<'a> {
    /// The group of a job.
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<&'a str>,
}

impl<'a> OptionsView<'a> {
    pub(crate) fn of(TaskOptions { group }: &'a TaskOptions) -> Self {
        Self { group: group.as_ref().map(GroupId::as_str) }
    }
}

/// The group of an app is part of its id. Chronos ignores `group`, so its clients may have anything there: only a path is read.
fn read_group(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<GroupId> {
    let is_read = at.is_job() && (at.is_own() || at.value["group"].as_str().is_some_and(|text| text.starts_with('/')));
    let at = is_read.then(|| at.get("group"))??;
    let group = GroupId::parse(at.text(errors)?).map_err(|bad| at.error(errors, bad.0)).ok()?;
    (group != GroupId::root()).then_some(group)
}
