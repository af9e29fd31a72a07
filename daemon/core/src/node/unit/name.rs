//! Names of units, slices and directories on a node. Each is derived from ids only, so that the name for a task can be
//! computed anywhere.

use crate::model::cluster::secret::SecretRef;
use crate::model::frameworks::reservation::VolumeKey;
use crate::model::ids::{AppId, JobName, TaskId};
use crate::model::tasks::image::ImageSource;
use crate::model::tasks::store_paths::StorePath;
use crate::model::tasks::task::Workload;
use itertools::Itertools;
use std::collections::BTreeSet;

const PREFIX: &str = "drover-";
const SUFFIX: &str = ".service";
const FETCH_PREFIX: &str = "droverd-fetch-";

/// The pattern of the names that [`download_unit_name`] returns.
pub const DOWNLOAD_UNITS: &str = "droverd-fetch-for-*.service";

/// The pattern of the names that [`exec_unit_name`] returns.
pub const EXEC_UNITS: &str = "droverd-exec-*.service";

/// Directory below `/run` with a directory for each container.
pub(super) const CONTAINERS: &str = "drover/containers";

/// systemd's limit for a unit name.
const NAME_BYTES_MAX: usize = 255;

/// Maximum number of levels of slices, because each level repeats the names above it in the cgroup's path. Deeper groups share
/// a slice.
const SLICE_DEPTH_MAX: usize = 8;

/// Returns the unit of a task, such as `drover-prod_web.9b1d….service`.
pub fn unit_name(task: &TaskId) -> String {
    format!("{PREFIX}{}{SUFFIX}", shortened(escape(task.as_str(), b":_.-"), task.as_str(), PREFIX.len() + SUFFIX.len()))
}

/// Returns the unit that runs the command of a task's nth check, such as `droverd-check-0-prod_web.9b1d….service`.
pub fn check_unit_name(task: &TaskId, check: usize) -> String {
    unit_of_key(&format!("droverd-check-{check}-"), task.as_str())
}

/// Returns the unit of a stream of `drover exec`, `cp` or `forward`, such as `droverd-exec-8a1c…-prod_web.9b1d….service`.
pub fn exec_unit_name(task: &TaskId, stream: &str) -> String {
    unit_of_key(&format!("droverd-exec-{:016x}-", hash(stream)), task.as_str())
}

/// Returns the unit that prepares the devices of a task.
pub fn devices_unit_name(task: &TaskId) -> String {
    unit_of_key("droverd-devices-", task.as_str())
}

/// Returns the name of a unit with this prefix for any text.
pub(super) fn unit_of_key(prefix: &str, key: &str) -> String {
    format!("{prefix}{}{SUFFIX}", shortened(escape(key, b":_.-"), key, prefix.len() + SUFFIX.len()))
}

/// Returns the unit that fetches a set of Nix store paths, such as `droverd-fetch-8a1c….service`. All tasks that name the
/// same paths share it.
pub(crate) fn fetch_unit_name(paths: &BTreeSet<StorePath>) -> String {
    let names: Vec<&str> = paths.iter().map(StorePath::name).collect_vec();
    format!("{FETCH_PREFIX}{:016x}{SUFFIX}", hash(&names.join(" ")))
}

/// Returns the unit that pulls an image. Its name has the same form as that of a unit that fetches store paths.
pub fn pull_unit_name(source: &ImageSource, secret: Option<&SecretRef>) -> String {
    let secret = secret.map(|secret| format!(" {} {}", secret.name, secret.version)).unwrap_or_default();
    format!("{FETCH_PREFIX}{:016x}{SUFFIX}", hash(&format!("{} {}{secret}", source.reference, source.force_pull)))
}

/// Returns the unit that makes the downloads of a task. It has no character that needs escaping, because it also names a directory.
pub fn download_unit_name(task: &TaskId) -> String {
    format!("{FETCH_PREFIX}for-{:016x}{SUFFIX}", hash(task.as_str()))
}

/// Whether a unit fetches store paths, pulls an image or makes downloads. Its output appears in the log of the task that caused the fetch.
pub fn is_fetch_unit(unit: &str) -> bool {
    unit.starts_with(FETCH_PREFIX) && unit.ends_with(SUFFIX)
}

/// Whether the name has the form of [`unit_name`]. The unit itself may still not be drover's.
pub fn is_unit_of_a_task(unit: &str) -> bool {
    unit.starts_with(PREFIX) && unit.ends_with(SUFFIX)
}

/// Returns a task's directory, relative to the service manager's state directory: `drover/prod_web.9b1d…`.
///
/// The name has no character that is special to shells, search paths or systemd. `:` becomes `@`, and any other
/// character except letters, digits, `_`, `.` and `-` becomes `+` and two hexadecimal digits.
pub fn sandbox_directory(task: &TaskId) -> String {
    format!("drover/{}", container_name(task))
}

/// Returns the name of the directories of a task's container, which is also that of its [`sandbox_directory`].
pub fn container_name(task: &TaskId) -> String {
    let mut name = directory_name(task.as_str());
    // A name of dots only would refer to another directory.
    if name.bytes().all(|b| b == b'.') {
        name = name.replace('.', "+2e");
    }
    shortened(name, task.as_str(), 0)
}

/// Returns the path of the network namespace that the step `holder` holds.
pub fn held_network(holder: &TaskId) -> String {
    format!("/run/{CONTAINERS}/{}/network", container_name(holder))
}

/// Returns the directory of a volume, relative to the service manager's state directory, such as
/// `drover/volumes/data.3.1704103200000`. No id of a task is `volumes`: each has a dot or a colon.
pub fn volume_directory(VolumeKey { reservation, id, created_at }: &VolumeKey) -> String {
    let suffix = format!(".{reservation}.{}", created_at.0);
    format!("drover/volumes/{}{suffix}", shortened(directory_name(id), id, suffix.len()))
}

fn directory_name(text: &str) -> String {
    let mut name = String::new();
    for byte in text.bytes() {
        match byte {
            b':' => name.push('@'),
            b if b.is_ascii_alphanumeric() || b"_.-".contains(&b) => name.push(char::from(b)),
            b => name.push_str(&format!("+{b:02x}")),
        }
    }
    name
}

/// Returns the slice of the tasks of an app, a job or a framework below `root` (`drover.slice`), such as
/// `drover-apps-prod-web.slice`. A slice has at most [`SLICE_UNITS_MAX`](super::SLICE_UNITS_MAX) units; further ones go to part
/// 1, 2 and so on (`part_of_slice`).
pub fn slice_of(root: &str, workload: &Workload) -> String {
    let (kind, segments): (&str, Vec<&str>) = match workload {
        Workload::App { app, .. } => ("apps", segments(app)),
        Workload::Run { job, .. } => ("jobs", vec![JobName::as_str(job)]),
        Workload::Framework { framework, .. } => ("frameworks", vec![framework.as_str()]),
    };
    let stem = root.strip_suffix(".slice").unwrap_or(root);
    let escaped: Vec<String> = segments.iter().map(|segment| escape(segment, b":_.")).collect();
    let full = format!("{stem}-{kind}-{}", escaped.join("-"));
    // A name that is too long or too deep keeps its first segment, for which people search, and a hash of the whole.
    let reserved = ".slice".len() + PART_BYTES;
    if full.len() + reserved <= NAME_BYTES_MAX && escaped.len() <= SLICE_DEPTH_MAX {
        return format!("{full}.slice");
    }
    let first = shortened(escaped[0].clone(), segments[0], stem.len() + kind.len() + reserved + 2 + 17);
    format!("{stem}-{kind}-{first}-{:016x}.slice", hash(&segments.join("/")))
}

/// Bytes that are reserved for `-_` and the number of a part.
const PART_BYTES: usize = 8;

/// Returns part `number` of a slice. Part 0 is the slice itself. No segment of an app id starts with `_`, so the name
/// is not that of an app.
pub(super) fn part_of_slice(slice: &str, number: usize) -> String {
    match number {
        0 => slice.to_owned(),
        _ => format!("{}-_{number}.slice", slice.strip_suffix(".slice").unwrap_or(slice)),
    }
}

/// The pattern of the slices that the attempts of jobs and the instances with steps have for themselves, below `root`.
pub fn slices_for_one(root: &str) -> String {
    format!("{}-*-_????????????????.slice", root.strip_suffix(".slice").unwrap_or(root))
}

/// Returns a slice below `slice` for this task alone, such as `drover-jobs-backup-_8a1c….slice`. If that name is too long, it is a
/// level higher.
pub(super) fn slice_for_one(slice: &str, task: &TaskId) -> String {
    let (stem, own) = (slice.strip_suffix(".slice").unwrap_or(slice), format!("-_{:016x}.slice", hash(task.as_str())));
    let above = stem.rsplit_once('-').filter(|_| stem.len() + own.len() > NAME_BYTES_MAX);
    format!("{}{own}", above.map_or(stem, |(above, _)| above))
}

fn segments(app: &AppId) -> Vec<&str> {
    app.segments().collect_vec()
}

/// systemd's escaping: `\x2d` for characters other than letters, digits and those in `also`.
fn escape(text: &str, also: &[u8]) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || also.contains(&byte);
    if text.bytes().all(is_plain) {
        return text.to_owned();
    }
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        if is_plain(byte) {
            escaped.push(char::from(byte));
        } else {
            escaped.push_str(&format!("\\x{byte:02x}"));
        }
    }
    escaped
}

/// Returns `name` if it fits next to `taken` bytes, or else its start and a hash of `whole`.
fn shortened(name: String, whole: &str, taken: usize) -> String {
    let available = NAME_BYTES_MAX - taken;
    if name.len() <= available {
        return name;
    }
    let kept: String = name.chars().take(available - 17).collect();
    format!("{}-{:016x}", kept.trim_end_matches(['\\', '-']), hash(whole))
}

/// FNV-1a, 64 bits. Unlike the hashers of std it is guaranteed to be stable.
pub(super) fn hash(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ids::RunId;
    use crate::model::time::Timestamp;
    use proptest::prelude::*;

    fn app(path: &str) -> Workload {
        Workload::App { app: AppId::parse(path).unwrap(), version: Timestamp(0) }
    }

    fn run(job: &str) -> Workload {
        let job = JobName::parse(job).unwrap();
        Workload::Run { run: RunId::of(&job, 1), job, attempt: 0 }
    }

    #[test]
    fn unit_names_are_readable() {
        let web = TaskId::new("prod_web.6a7f4d2e-1111");
        assert_eq!(unit_name(&web), "drover-prod_web.6a7f4d2e-1111.service");
        assert_eq!(sandbox_directory(&web), "drover/prod_web.6a7f4d2e-1111");
        let run_id = TaskId::new("ct:1448000000000:0:night ly:");
        assert_eq!(unit_name(&run_id), "drover-ct:1448000000000:0:night\\x20ly:.service");
        assert_eq!(sandbox_directory(&run_id), "drover/ct@1448000000000@0@night+20ly@");
        assert_eq!(sandbox_directory(&TaskId::new("..")), "drover/+2e+2e");
        assert!(is_unit_of_a_task(&unit_name(&web)));
        assert_eq!(check_unit_name(&web, 0), "droverd-check-0-prod_web.6a7f4d2e-1111.service");
        assert!(!is_unit_of_a_task(&check_unit_name(&web, 0)));
        assert!(!is_unit_of_a_task("droverd-agent.service") && !is_unit_of_a_task("drover-apps.slice"));
    }

    #[test]
    fn the_slice_depends_on_the_app_or_job() {
        let of = |workload: &Workload| slice_of("drover.slice", workload);
        assert_eq!(of(&app("/web")), "drover-apps-web.slice");
        assert_eq!(of(&app("/prod/my-web")), "drover-apps-prod-my\\x2dweb.slice");
        assert_eq!(of(&run("night-ly.x")), "drover-jobs-night\\x2dly.x.slice");
        assert_eq!(slice_of("tenant-drover.slice", &app("/web")), "tenant-drover-apps-web.slice");
        assert_eq!(part_of_slice("drover-apps-web.slice", 0), "drover-apps-web.slice");
        assert_eq!(part_of_slice("drover-apps-web.slice", 2), "drover-apps-web-_2.slice");
    }

    #[test]
    fn long_names_are_shortened_and_stay_unique() {
        let long = |last: char| TaskId::new(format!("{}{last}", "ä".repeat(150)));
        assert!(unit_name(&long('a')).len() <= NAME_BYTES_MAX && check_unit_name(&long('a'), 10).len() <= NAME_BYTES_MAX);
        assert_ne!(unit_name(&long('a')), unit_name(&long('b')));
        assert_ne!(sandbox_directory(&long('a')), sandbox_directory(&long('b')));
        let deep = |last: &str| app(&format!("/{}{last}", "a/".repeat(80)));
        assert!(slice_of("drover.slice", &deep("x")).starts_with("drover-apps-a-"));
        assert_ne!(slice_of("drover.slice", &deep("x")), slice_of("drover.slice", &deep("y")));
    }

    #[test]
    fn a_volume_has_a_directory_of_its_own() {
        let directory = |reservation, id: &str, at| {
            volume_directory(&VolumeKey { reservation, id: id.to_owned(), created_at: Timestamp(at) })
        };
        assert_eq!(directory(3, "my data", 17), "drover/volumes/my+20data.3.17");
        assert_eq!(directory(3, "..", 17), "drover/volumes/...3.17");
        let long = |last: char| format!("{}{last}", "ä".repeat(120));
        assert!(directory(u32::MAX, &long('a'), i64::MAX).len() <= NAME_BYTES_MAX + "drover/volumes/".len());
        let others = [directory(3, "a", 17), directory(3, "a", 18), directory(4, "a", 17), directory(3, &long('a'), 17)];
        assert!(!others.contains(&directory(3, "b", 17)) && !others.contains(&directory(3, &long('b'), 17)));
        assert_eq!(BTreeSet::from(others).len(), 4);
    }

    proptest! {
        #[test]
        fn any_id_gives_a_valid_name_of_its_own(a in "\\PC{1,200}", b in "\\PC{1,200}") {
            let (one, other) = (TaskId::new(a.clone()), TaskId::new(b.clone()));
            for name in [unit_name(&one), sandbox_directory(&one).split('/').next_back().unwrap().to_owned()] {
                prop_assert!(name.len() <= NAME_BYTES_MAX);
                prop_assert!(name.bytes().all(|c| c.is_ascii_alphanumeric() || b":_.-\\@+".contains(&c)), "{}", name);
            }
            prop_assert_eq!(a == b, unit_name(&one) == unit_name(&other));
            prop_assert_eq!(a == b, sandbox_directory(&one) == sandbox_directory(&other));
        }

        #[test]
        fn any_workload_gives_a_valid_slice(path in "(/[a-z0-9]{1,8}(-[a-z0-9]{1,8}){0,2}){1,9}", job in "[A-Za-z0-9_.-]{1,180}") {
            for workload in [app(&path), run(&job)] {
                let slice = part_of_slice(&slice_of("drover.slice", &workload), 9999);
                prop_assert!(slice.len() <= NAME_BYTES_MAX, "{}", slice);
                prop_assert!(!slice.contains("--") && !slice.ends_with("-.slice"), "{}", slice);
            }
        }
    }
}
