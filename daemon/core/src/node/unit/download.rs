//! The unit that puts the downloads of a task into its directory, before the task starts.
//!
//! It has the default sandbox of tasks, and the task's account unless that is root. Otherwise it has a dynamic user, and whoever starts
//! the task gives the files to the task's user. The addresses are not in its properties, which every user of the node can read.

use super::facts::NodeFacts;
use super::fetch::properties_for_task;
use super::name::{download_unit_name, sandbox_directory, slice_of};
use super::network;
use super::plan::SKELETON;
use super::volumes::disk_limit;
use crate::model::ids::TaskId;
use crate::model::tasks::download::Download;
use crate::model::tasks::sandbox::{self, Manager, PropertyValue};
use crate::model::tasks::task::{TaskSpec, Workload};
use itertools::Itertools;
use std::collections::BTreeMap;

/// The downloads of a task, and the unit that makes them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DownloadPlan {
    /// As [`FetchPlan::workload_slice`](super::FetchPlan::workload_slice).
    pub workload_slice: String,
    /// The unit's name.
    pub unit: String,
    /// Arguments of `StartTransientUnit`. The agent adds the program, the state directories and the name of a dynamic user.
    pub properties: BTreeMap<String, PropertyValue>,
    /// The task's [`sandbox_directory`].
    pub directory: String,
    /// What it gets.
    pub downloads: Vec<Download>,
    /// The task's [`cache_owner`].
    pub owner: String,
    /// The names in its directory at which volumes are mounted. systemd would follow a link there, as root.
    pub mount_points: Vec<String>,
    /// The limit of its directory, in bytes.
    pub disk_limit: Option<u64>,
}

/// Tasks with the same text share cached downloads: those of one app, job or framework that have the same account.
pub fn cache_owner(spec: &TaskSpec) -> String {
    let user = account(spec).unwrap_or_default();
    match &spec.workload {
        Workload::App { app, .. } => format!("{user} app {app}"),
        Workload::Run { .. } => format!("{user} job {}", spec.template().scope()),
        Workload::Framework { framework, .. } => format!("{user} framework {framework}"),
    }
}

/// Plans the downloads of a task. The caller has checked that the task's own unit can be planned, so the node grants its account.
pub(crate) fn plan_download(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> Option<DownloadPlan> {
    let user = account(spec);
    // These decide which files of the node the task can read.
    let is_of_view = |name: &str| name == "InaccessiblePaths" || (name == "ProtectHome" && user.is_some());
    let mut asked = spec.properties.clone();
    asked.retain(|name, _| is_of_view(name));
    let mut properties =
        sandbox::resolve(&asked, user, facts.manager, facts.systemd).ok()?.into_iter().collect::<BTreeMap<_, _>>();
    if facts.manager == Manager::System {
        let images = facts.images.as_ref().map(|images| &images.directory);
        let own: Vec<&str> = [&facts.runtime, &facts.data_dir].into_iter().chain(images).map(String::as_str).collect_vec();
        sandbox::hide(&mut properties, &asked, &own, &format!("{}/{SKELETON}", facts.runtime));
    }
    network::add_to_download(&mut properties, task, spec, facts);
    let unit = download_unit_name(task);
    let own = [
        // Until the agent has seen the result, which may be the next agent.
        ("RemainAfterExit", PropertyValue::Bool(true)),
        ("StateDirectoryMode", PropertyValue::U32(0o750)),
        // For its progress.
        ("RuntimeDirectory", PropertyValue::Texts(vec![unit.clone()])),
    ];
    let account = user.map(|user| ("User", PropertyValue::Text(user.to_owned())));
    let all = properties_for_task("downloads", task, &spec.workload, facts).chain(own).chain(account);
    properties.extend(all.map(|(name, value)| (name.to_owned(), value)));
    let paths = spec.options.volumes.iter().map(|volume| &volume.path).chain(spec.volumes.iter().map(|mount| &mount.path));
    let paths = paths.chain(spec.options.host_volumes.iter().map(|volume| &volume.container_path));
    Some(DownloadPlan {
        workload_slice: slice_of(&facts.task_slice, &spec.workload),
        unit,
        properties,
        directory: sandbox_directory(task),
        downloads: spec.options.downloads.clone(),
        owner: cache_owner(spec),
        mount_points: paths.filter(|path| !path.contains('/')).cloned().collect_vec(),
        disk_limit: disk_limit(spec),
    })
}

fn account(spec: &TaskSpec) -> Option<&str> {
    spec.user.as_deref().filter(|user| !matches!(*user, "root" | "0"))
}

#[cfg(test)]
mod tests {
    use super::super::contents::tests::{facts, in_image, spec};
    use super::*;
    use PropertyValue as V;

    fn with(uri: &str, user: Option<&str>) -> TaskSpec {
        let mut spec = spec(&[], &[]);
        spec.options.downloads = vec![Download::new(uri)];
        spec.properties = [("InaccessiblePaths", "/srv/a"), ("AmbientCapabilities", "CAP_CHOWN")]
            .map(|(name, text)| (name.to_owned(), text.to_owned()))
            .into();
        TaskSpec { user: user.map(str::to_owned), ..spec }
    }

    #[test]
    fn a_download_has_the_account_and_the_view_of_its_task_but_is_never_root() {
        for (user, account) in [(None, None), (Some("root"), None), (Some("0"), None), (Some("www"), Some("www"))] {
            let plan = plan_download(&TaskId::new("web.1"), &with("http://me:s3cret@a/b", user), &facts()).unwrap();
            assert_eq!(plan.properties.get("User"), account.map(|name| V::Text(name.into())).as_ref());
            assert_eq!(plan.properties.contains_key("DynamicUser"), account.is_none());
            assert_eq!(plan.owner, format!("{} app /web", account.unwrap_or_default()));
            let V::Texts(hidden) = &plan.properties["InaccessiblePaths"] else { panic!("{plan:?}") };
            assert!(["/srv/a", "-/var/lib/droverd"].iter().all(|path| hidden.contains(&(*path).to_owned())), "{hidden:?}");
            assert!(!plan.properties.contains_key("AmbientCapabilities") && !format!("{plan:?}").contains("s3cret"));
        }
    }

    #[test]
    fn the_node_gives_no_container_one_of_its_files() {
        let spec = TaskSpec { properties: BTreeMap::new(), ..with("/etc/hosts", None) };
        let planned = |spec: &TaskSpec| super::super::plan(&TaskId::new("web.1"), spec, &facts(), &BTreeMap::new());
        assert!(planned(&spec).is_ok());
        assert_eq!(planned(&in_image(spec)).unwrap_err()[0].property, "fetch");
    }
}
