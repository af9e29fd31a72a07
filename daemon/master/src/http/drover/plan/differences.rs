//! How the contents of files change in a plan. The time for that and the size of the result are limited.

use drover_api::drover::FileChange;
use drover_api::files::as_text;
use drover_consensus::computing;
use drover_core::model::ids::ContentHash;
use drover_core::model::tasks::file::{Content, FileContent};
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use similar::udiff::UnifiedHunkHeader;
use similar::{Algorithm, ChangeTag};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// Most bytes in the difference of one file, and in all of one plan.
const DIFF_BYTES_MAX: usize = 32 << 10;
const PLAN_BYTES_MAX: usize = 1 << 20;

/// After this time the current difference may be longer than necessary, and further ones are left out.
const TIME_MAX: Duration = Duration::from_secs(1);

/// Unchanged lines before and after a change.
const CONTEXT_LINES: usize = 3;

/// The changed contents of each existing app and job that the commands change.
pub(super) fn of_commands<'a>(state: &'a ClusterState, commands: &'a [Command]) -> BTreeMap<&'a str, Vec<FileChange>> {
    let mut new: BTreeMap<&ContentHash, &Content> = BTreeMap::new();
    let mut changed: Vec<(&str, &TaskOptions, &TaskOptions)> = Vec::new();
    for command in commands.iter().flat_map(Command::members) {
        match command {
            Command::PutContents { contents, .. } => new.extend(contents),
            Command::ChangeApps { changes, .. } => {
                let apps = changes.iter().filter_map(|change| Some((&state.apps.get(&change.id)?.app, change.to.as_ref()?)));
                changed.extend(apps.map(|(before, after)| (after.id.as_str(), &before.options, &after.options)));
            }
            Command::PutJob { job, .. } => {
                changed
                    .extend(state.jobs.get(&job.name).map(|before| (job.name.as_str(), &*before.job.options, &*job.options)));
            }
            _ => {}
        }
    }
    let bytes = |hash: Option<&&ContentHash>| {
        let hash = *hash?;
        new.get(hash).copied().or_else(|| state.contents.get(hash)).map(Content::bytes)
    };
    let mut budget = Budget { bytes: PLAN_BYTES_MAX, deadline: Instant::now() + TIME_MAX };
    let mut all = BTreeMap::new();
    for (name, before, after) in changed {
        let (before, after) = (hashes(before), hashes(after));
        let paths: BTreeSet<&str> = before.keys().chain(after.keys()).copied().collect();
        let paths = paths.into_iter().filter(|path| before.get(path) != after.get(path));
        all.insert(name, paths.map(|path| budget.compare(path, bytes(before.get(path)), bytes(after.get(path)))).collect_vec());
    }
    all
}

/// The stored contents by the path of their file.
fn hashes(options: &TaskOptions) -> BTreeMap<&str, &ContentHash> {
    let stored = options.files.iter().filter_map(|file| match &file.content {
        FileContent::Stored(hash) => Some((file.path.as_str(), hash)),
        FileContent::Secret(_) | FileContent::Template(_) => None,
    });
    stored.collect()
}

/// What is left for the differences of a plan.
struct Budget {
    bytes: usize,
    deadline: Instant,
}

impl Budget {
    fn compare(&mut self, path: &str, before: Option<&[u8]>, after: Option<&[u8]>) -> FileChange {
        let size = |bytes: &[u8]| bytes.len() as u64;
        let (bytes_before, bytes_after) = (before.map(size), after.map(size));
        let mut change = FileChange { path: path.to_owned(), bytes_before, bytes_after, diff: None, is_cut: false };
        if let (Some(before), Some(after)) = (as_text(before.unwrap_or_default()), after.and_then(as_text)) {
            let mut diff = String::new();
            // The time grows with the square of the lines, so a short file can take long too.
            change.is_cut = computing(usize::MAX, || self.write_hunks(before, after, &mut diff)).is_none();
            self.bytes = self.bytes.saturating_sub(diff.len());
            change.diff = Some(diff);
        }
        change
    }

    /// `None` if it stops before the end.
    fn write_hunks(&self, before: &str, after: &str, diff: &mut String) -> Option<()> {
        let max = self.bytes.min(DIFF_BYTES_MAX);
        if max == 0 || Instant::now() >= self.deadline {
            return None;
        }
        // Only `\n` ends a line, as for `diff`.
        let [before, after] = [before, after].map(|text| text.split_inclusive('\n').collect_vec());
        let operations = similar::capture_diff_slices_deadline(Algorithm::Myers, &before, &after, Some(self.deadline));
        let mut push = |line: String| (diff.len() + line.len() <= max).then(|| diff.push_str(&line));
        for hunk in similar::group_diff_ops(operations, CONTEXT_LINES) {
            push(format!("{}\n", UnifiedHunkHeader::new(&hunk)))?;
            for change in hunk.iter().flat_map(|operation| operation.iter_changes(&before, &after)) {
                let sign = match change.tag() {
                    ChangeTag::Equal => ' ',
                    ChangeTag::Delete => '-',
                    ChangeTag::Insert => '+',
                };
                let line = change.value();
                push(format!("{sign}{line}{}", if line.ends_with('\n') { "" } else { "\n\\ No newline at end of file\n" }))?;
            }
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn budget(bytes: usize) -> Budget {
        Budget { bytes, deadline: Instant::now() + Duration::from_secs(600) }
    }

    #[test]
    fn texts_have_a_unified_difference_and_other_contents_a_size() {
        for (before, after, expect) in [
            (Some("1\n2\n3\n4\n5\n"), Some("1\n2\n3\n4\nfive\n"), Some("@@ -2,4 +2,4 @@\n 2\n 3\n 4\n-5\n+five\n")),
            (Some("a\rb\n"), Some("a\rb"), Some("@@ -1 +1 @@\n-a\rb\n+a\rb\n\\ No newline at end of file\n")),
            (None, Some("a\n"), Some("@@ -0,0 +1 @@\n+a\n")),
            (Some("a\n"), None, None),
            (Some("a\0"), Some("a\n"), None),
            (Some("a\n"), Some("a\0"), None),
        ] {
            let change = budget(PLAN_BYTES_MAX).compare("a", before.map(str::as_bytes), after.map(str::as_bytes));
            assert_eq!((change.diff.as_deref(), change.is_cut), (expect, false), "{before:?} to {after:?}");
            assert_eq!(change.bytes_after, after.map(|text| text.len() as u64));
        }
    }

    #[test]
    fn a_plan_has_limits_for_each_difference_and_for_all() {
        let (mut budget, long) = (budget(DIFF_BYTES_MAX + 100), "line\n".repeat(10_000));
        let mut length = || {
            let change = budget.compare("a", None, Some(long.as_bytes()));
            assert!(change.is_cut);
            change.diff.unwrap().len()
        };
        let lengths = [length(), length(), length()];
        assert!(lengths[0] > DIFF_BYTES_MAX - 10 && lengths[1] < 110 && lengths[2] == 0, "{lengths:?}");
        let late = Budget { bytes: PLAN_BYTES_MAX, deadline: Instant::now() }.compare("a", None, Some(b"a\n"));
        assert_eq!((late.diff.as_deref(), late.is_cut), (Some(""), true));
    }
}
