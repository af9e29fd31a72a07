//! Tells the containers with a [`LastingName`] from those that 0.1.0 has named after their task. Each of the first has an empty file. It is
//! no field of the ledger, which 0.1.0 would rewrite without it after a downgrade.

use drover_core::model::ids::TaskId;
use drover_core::model::tasks::task::TaskSpec;
use drover_core::node::unit::{LastingName, Ledger, NodeFacts, Phase, container_name, lasting_name, task_host_name};
use itertools::Itertools;
use std::collections::HashSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use tracing::debug;

/// The names of the containers that 0.1.0 has started, by instance.
pub(super) fn of_earlier_release(ledger: &Ledger, facts: &NodeFacts) -> Vec<Vec<LastingName>> {
    let started = ledger.tasks.iter().filter(|(_, task)| matches!(task.phase, Phase::Started { .. }));
    let names = started.filter_map(|(id, task)| {
        let name = LastingName { name: task_host_name(id), ..lasting_name(&task.spec, facts)? };
        let is_unrecorded = matches!(directory(facts).join(container_name(id)).try_exists(), Ok(false));
        (is_unrecorded && !name.directories.is_empty()).then(|| (task.spec.assigned_task(id).clone(), name))
    });
    names.into_group_map().into_values().collect_vec()
}

/// Must have succeeded before the unit of a task with volumes starts.
pub(super) fn record_start(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> io::Result<()> {
    if lasting_name(spec, facts).is_none() {
        return Ok(());
    }
    let directory = directory(facts);
    fs::create_dir_all(&directory)?;
    File::create(directory.join(container_name(task)))?;
    directory.ancestors().take(2).try_for_each(|path| File::open(path)?.sync_all())
}

/// Removes the files of tasks that have left the ledger.
pub(super) fn remove_records(ledger: &Ledger, facts: &NodeFacts) {
    let Ok(entries) = directory(facts).read_dir() else { return };
    let needed: HashSet<String> = ledger.tasks.keys().map(container_name).collect();
    for entry in entries.flatten().filter(|entry| !needed.contains(&*entry.file_name().to_string_lossy())) {
        if let Err(error) = fs::remove_file(entry.path()) {
            debug!(%error, "cannot remove the record of a container's start, trying again later");
        }
    }
}

fn directory(facts: &NodeFacts) -> PathBuf {
    Path::new(&facts.data_dir).join("agent/named")
}
