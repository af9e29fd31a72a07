//! The contents of files. After each command, the state has exactly those that a definition, a kept version, a deployment or a task
//! names. So a content arrives in one [list](Command::Atomic) with the first definition that names it.

use crate::model::ids::ContentHash;
use crate::model::tasks::file::Contents;
use crate::model::tasks::task_options::TaskOptions;
use crate::state::{ClusterState, Command, Rejection};

impl ClusterState {
    /// Adds to a command those of `given` that it names and that the state lacks. Without any, the command stays as it is.
    pub fn with_contents(&self, command: Command, given: &Contents) -> Command {
        let named = command.members().iter().flat_map(options_in).flat_map(TaskOptions::contents);
        let missing = named.filter(|hash| !self.contents.contains_key(*hash));
        let contents: Contents = missing.filter_map(|hash| Some((hash.clone(), given.get(hash)?.clone()))).collect();
        if contents.is_empty() {
            return command;
        }
        let put = Command::PutContents { contents, at: command.at() };
        Command::Atomic(match command {
            Command::Atomic(commands) => [put].into_iter().chain(commands).collect(),
            plain => vec![put, plain],
        })
    }

    /// The list that contains the command checks the size of the state, because only named contents count.
    pub(in crate::state) fn put_contents(&mut self, contents: &Contents) {
        for (hash, content) in contents {
            if !self.contents.contains_key(hash) {
                self.contents.insert(hash.clone(), content.clone());
                self.index.byte_counts.add_content(hash, content);
            }
        }
    }

    /// Rejects a plain command that names a missing content. Usually it was removed after the command was planned.
    pub(in crate::state) fn check_contents(&self, command: &Command) -> Result<(), Rejection> {
        let is_missing = |hash: &ContentHash| !self.contents.contains_key(hash);
        if options_in(command).flat_map(TaskOptions::contents).any(is_missing) {
            return Err(Rejection::Stale("the content of a file".to_owned()));
        }
        Ok(())
    }

    pub(in crate::state) fn remove_unnamed_contents(&mut self) {
        while let Some(hash) = self.index.byte_counts.take_unnamed_content() {
            self.contents.remove(&hash);
        }
    }
}

/// The options of the definitions and tasks that a plain command adds to the state.
fn options_in(command: &Command) -> impl Iterator<Item = &TaskOptions> {
    let (mut apps, mut job, mut children, mut launches) = (None, None, [].as_slice(), [].as_slice());
    match command {
        Command::ChangeApps { changes, deployment, .. } => {
            apps = Some(changes.iter().map(|change| &change.to).chain(deployment.originals.values()).flatten());
        }
        Command::PutJob { job: defined, .. } => job = Some(&**defined),
        Command::RemoveJob { children: changed, .. } => children = changed.as_slice(),
        Command::LaunchTask { launch, .. } => launches = std::slice::from_ref(&**launch),
        Command::LaunchGroup { launches: all, .. } => launches = all.as_slice(),
        _ => {}
    }
    let jobs = job.into_iter().chain(children.iter().map(|child| &child.job)).map(|job| &*job.options);
    let apps = apps.into_iter().flatten().map(|app| &app.options);
    apps.chain(jobs).chain(launches.iter().map(|launch| &*launch.spec.options))
}
