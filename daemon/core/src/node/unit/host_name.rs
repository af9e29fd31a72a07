//! The host name of a container with a network of its own. Programs name their data after it, so with volumes it must never change.

use super::facts::NodeFacts;
use super::volumes::{is_volume_id, volume_path};
use crate::model::ids::TaskId;
use crate::model::tasks::container::Network;
use crate::model::tasks::task::{TaskSpec, Workload};
use crate::model::volumes::volume::{INSTANCE_VARIABLE, VolumeRequest};
use serde::{Deserialize, Serialize};

/// The start of a [`task_host_name`].
pub const TASK_NAME_PREFIX: &str = "task-";

/// The number of letters and digits that follow it.
pub const TASK_NAME_DIGITS: usize = 12;

/// The limit of a label in the DNS.
const NAME_BYTES_MAX: usize = 63;

/// The host name of a container whose instance or job has volumes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastingName {
    /// The name, unless the volumes keep one that 0.1.0 has given.
    pub name: String,
    /// The directories of those volumes, as far as the container mounts them.
    pub directories: Vec<String>,
    /// Its name in `init` or `sidecars`.
    pub step: Option<String>,
}

/// The name of a container without a [`LastingName`]. In 0.1.0 all had it.
pub fn task_host_name(task: &TaskId) -> String {
    let id: String = task.as_str().chars().filter(char::is_ascii_alphanumeric).collect();
    format!("{TASK_NAME_PREFIX}{}", &id[id.len().saturating_sub(TASK_NAME_DIGITS)..])
}

/// `None`: the task has its node's name, or one that ends with it. So has a one-off task, which must reach the instance by its name.
pub fn lasting_name(spec: &TaskSpec, facts: &NodeFacts) -> Option<LastingName> {
    let has_own_network = spec.image.as_ref()?.options.network != Network::Host || spec.options.network.is_some();
    let step = spec.options.step_of.as_ref();
    let number: u32 = match step {
        _ if !has_own_network || spec.is_step_of_drover() => return None,
        // Only the user of an instance with volumes is not named after its task.
        Some(step) if step.user_key != step.task.as_str() => spec.env.get(INSTANCE_VARIABLE)?.parse().ok()?,
        _ => spec.instance_number()?,
    };
    let (stem, end) = match &spec.workload {
        Workload::App { app, .. } => (app.segments().last()?.to_owned(), format!("-{number}")),
        // With a number, it would hide the instance of an app with the same name.
        _ => (format!("job-{}", spec.workload.name()), String::new()),
    };
    let stem = stem.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' });
    let stem: String = stem.take(NAME_BYTES_MAX - end.len()).collect();
    let own = spec.options.volumes.iter().filter(|request| request.of.as_deref().is_none_or(|of| of == spec.workload.name()));
    let ids =
        own.filter(|request| !request.is_shared || number == 0).filter_map(VolumeRequest::id).filter(|id| is_volume_id(id));
    Some(LastingName {
        name: format!("{}{end}", stem.trim_end_matches('-')),
        directories: ids.map(|id| volume_path(&facts.data_dir, id)).collect(),
        step: step.map(|step| step.name.clone()),
    })
}

#[cfg(test)]
mod tests {
    use super::super::contents_tests::{facts, in_image, spec};
    use super::super::volumes::tests::request;
    use super::*;
    use crate::model::cluster::network::ClusterNetwork;
    use crate::model::ids::{AppId, JobName, RunId};
    use crate::model::time::Timestamp;

    fn instance(id: &str, change: impl FnOnce(&mut TaskSpec)) -> TaskSpec {
        let mut spec = in_image(spec(&[], &[]));
        spec.workload = Workload::App { app: AppId::parse(id).unwrap(), version: Timestamp(1) };
        spec.env.extend([(INSTANCE_VARIABLE.to_owned(), "12".to_owned())]);
        spec.options.network = Some(ClusterNetwork::default());
        spec.options.volumes = vec![request("own", "/data", None), request("other", "/in", Some("dump"))];
        change(&mut spec);
        spec
    }

    #[test]
    fn a_container_with_its_own_volumes_and_network_is_named_after_its_instance() {
        let job = JobName::parse("Dump_db_").unwrap();
        let run = Workload::Run { run: RunId::of(&job, 1), job, attempt: 0 };
        let on_bridge = |spec: &mut TaskSpec| {
            spec.options.network = None;
            spec.image.as_mut().unwrap().options.network = Network::Bridge(Vec::new());
        };
        let shortened = format!("{}-12", "a".repeat(60));
        for (spec, expect) in [
            (instance("/shop/db", |_| {}), Some("db-12")),
            (instance("/shop/db", on_bridge), Some("db-12")),
            (instance("/db.eu", |_| {}), Some("db-eu-12")),
            (instance(&format!("/{}", "a".repeat(70)), |_| {}), Some(shortened.as_str())),
            (instance("/db", |spec| spec.workload = run), Some("job-dump-db")),
            (instance("/db", |spec| spec.options.network = None), None),
            (instance("/db", |spec| spec.image = None), None),
            (instance("/db", |spec| spec.options.volumes[0].of = Some("/db".into())), None),
        ] {
            let found = lasting_name(&spec, &facts());
            assert_eq!(found.as_ref().map(|found| found.name.as_str()), expect);
            assert!(found.is_none_or(|found| found.directories == ["/var/lib/droverd/volumes/own"]));
        }
    }
}
