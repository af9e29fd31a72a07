//! The contents of a task: the values of its secrets and the bytes of its files. The agent gets them from the leader before the
//! start, and writes them to a directory in memory ([`contents_directory`]). The unit's properties only name that directory.
//!
//! ```text
//! variables           the variables that are secrets: for `EnvironmentFile=`, or with an image as JSON
//! registry            `user:password` for the pull of the image
//! files/0, 1, …       its files, in the order of the definition
//! copies/0, 1, …      of an instance without an image: the same, for a restart
//! view/               without an image: what the task sees as /run/drover-files, with hard links to the files
//!   task/ linked/       the targets of links in its directory, and of those at absolute paths
//!   copied/task/ …      the same for the files that it copies
//!   covers/etc/         what it sees as /etc
//!   node/etc/           where it sees the node's /etc
//! ```
//!
//! Without an image, `files` is the unit's `RuntimeDirectory=`, so systemd gives the files to the task's user, whom only systemd
//! knows. The directories of `view` stay those of root: systemd follows their links as root when it starts a check, and a task can
//! make any mount writable with `ReadWritePaths=`.

use super::facts::NodeFacts;
use super::file_place::{FILES_VIEW, FilePlace, place_of};
use super::name::{container_name, sandbox_directory};
use super::sockets::{RUN, has_own_run};
use crate::model::cluster::permissions::is_within;
use crate::model::ids::TaskId;
use crate::model::tasks::file::{FileContent, TaskFile};
use crate::model::tasks::sandbox::{self, Manager, PropertyError, PropertyValue};
use crate::model::tasks::task::TaskSpec;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// The file with the variables, in a task's [`contents_directory`].
pub const CONTENTS_VARIABLES: &str = "variables";

/// The file with the credentials for the registry, in the same directory.
pub const CONTENTS_REGISTRY: &str = "registry";

/// The directory with the files, in the same directory.
pub const CONTENTS_FILES: &str = "files";

/// The directory that a task without an image sees, in the same directory.
pub const CONTENTS_VIEW: &str = "view";

/// The directory in [`CONTENTS_VIEW`] with those that cover directories of the node.
pub const FILES_COVERS: &str = "covers";

/// The directory in [`CONTENTS_VIEW`] in which the task sees the covered directories.
pub const FILES_NODE: &str = "node";

/// File systems that distributions and secret stores mount in `/run`. A mount of `/run` itself is not recursive.
const MOUNTS_IN_RUN: &[&str] = &["/run/agenix.d", "/run/keys", "/run/lock", "/run/secrets.d", "/run/wrappers"];

/// Makes the links and the copies, as the task's user and in its sandbox, and then executes the program. Its arguments are the directory of the
/// files, that of the task, that of coreutils, and the program. A file that was in a volume before is data, so it is renamed.
/// Other links stay, even if they lead nowhere for this task: they may be those of another task with the same volume.
const LINK_SCRIPT: &str = r#"(bin=$3
link() {
from=$1 to=$2; set --
[ -d "$to/" ] || "$bin/mkdir" "$to" || exit
for file in "$from"/* "$from"/.[!.]* "$from"/..?*; do
at=$to/${file##*/}
if [ -d "$file" ]; then (link "$file" "$at") || exit
elif [ -e "$file" ] && ! [ "$at" -ef "$file" ]; then
{ $copies && [ -f "$at" ]; } || [ -L "$at" ] || [ ! -e "$at" ] || "$bin/mv" -T --backup=numbered "$at" "$at.replaced" || exit
set -- "$@" "$file"
fi
done
[ $# = 0 ] || if $copies; then "$bin/cp" --remove-destination --preserve=mode -t "$to/" "$@"; else "$bin/ln" -sf -t "$to/" "$@"; fi || exit
}
view=$1
for copies in false true; do
[ ! -d "$view/task" ] || link "$view/task" "$2"
[ ! -d "$view/linked" ] || link "$view/linked" ""
view=$1/copied
done
) || exit
shift 3; unset PWD; exec "$@""#;

/// Where the agent writes the contents of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContentsPlan {
    /// The task's [`contents_directory`].
    pub directory: String,
    /// For each file of the definition, its path below [`CONTENTS_VIEW`]. `None`: the task has an image, or the path is invalid,
    /// which the plan of the unit reports.
    pub files: Vec<Option<String>>,
    /// The directories of the node that are covered.
    pub covers: BTreeSet<String>,
}

/// The directory with the contents of a task. Only root can enter the one above it.
pub fn contents_directory(task: &TaskId, facts: &NodeFacts) -> String {
    format!("{}/{}", facts.contents, container_name(task))
}

/// Whether a task needs anything from the leader before its start.
pub fn has_contents(spec: &TaskSpec) -> bool {
    !spec.options.files.is_empty() || spec.options.secrets().next().is_some()
}

/// Plans where the contents of a task are written.
pub fn plan_contents(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> ContentsPlan {
    let mut plan = ContentsPlan { directory: contents_directory(task, facts), files: Vec::new(), covers: BTreeSet::new() };
    for file in &spec.options.files {
        let copied = if is_copied(file, spec) { "copied/" } else { "" };
        let path = match spec.image.is_none().then(|| place_on_node(&file.path, spec, facts)) {
            Some(Ok(FilePlace::InDirectory)) => Some(format!("{copied}task/{}", file.path)),
            Some(Ok(FilePlace::Linked)) => Some(format!("{copied}linked{}", file.path)),
            Some(Ok(FilePlace::Covered { cover, path })) => {
                plan.covers.insert(cover);
                Some(format!("{FILES_COVERS}{path}"))
            }
            None | Some(Err(_)) => None,
        };
        plan.files.push(path);
    }
    plan
}

/// Returns why this node cannot give a task its files.
pub(super) fn check(spec: &TaskSpec, facts: &NodeFacts) -> Vec<PropertyError> {
    let mut errors = sandbox::check_env(spec.options.secret_env.keys().map(|name| (name.as_str(), "")));
    for file in spec.options.files.iter().filter(|_| spec.image.is_none()) {
        let why = place_on_node(&file.path, spec, facts).err();
        errors.extend(why.map(|why| PropertyError { property: "files".into(), why: format!("{} {why}", file.path) }));
    }
    errors
}

/// Returns the command line that makes the links of a task without an image, and then executes `argv`.
pub(super) fn with_links(argv: Vec<String>, task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> Vec<String> {
    let is_link = |path: &str| matches!(place_on_node(path, spec, facts), Ok(FilePlace::InDirectory | FilePlace::Linked));
    let has_links = spec.options.files.iter().any(|file| is_link(&file.path));
    // The command of a check is planned without cat. It finds the links of its task.
    let Some((coreutils, _)) = facts.cat.as_ref().filter(|_| has_links).and_then(|cat| cat.rsplit_once('/')) else {
        return argv;
    };
    let files = match facts.manager {
        Manager::System => FILES_VIEW.to_owned(),
        Manager::User => format!("{}/{CONTENTS_VIEW}", contents_directory(task, facts)),
    };
    let sandbox = format!("{}/{}", facts.state_root, sandbox_directory(task));
    ["/bin/sh", "-c", LINK_SCRIPT, "sh", &files, &sandbox, coreutils].map(str::to_owned).into_iter().chain(argv).collect()
}

/// Adds the properties that give a task without an image its contents. What the sandbox hides must be in them already.
pub(super) fn add(properties: &mut BTreeMap<String, PropertyValue>, task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) {
    use PropertyValue as V;
    if spec.image.is_some() || !has_contents(spec) {
        return;
    }
    let ContentsPlan { directory, covers, .. } = plan_contents(task, spec, facts);
    if let (false, Some(V::Files(paths))) = (spec.options.secret_env.is_empty(), properties.get_mut("EnvironmentFiles")) {
        paths.push(format!("{directory}/{CONTENTS_VARIABLES}"));
    }
    if spec.options.files.is_empty() || facts.manager == Manager::User {
        return;
    }
    let (files, view) = (format!("{directory}/{CONTENTS_FILES}"), format!("{directory}/{CONTENTS_VIEW}"));
    let mut binds = vec![(view.clone(), FILES_VIEW.to_owned(), false)];
    for cover in &covers {
        binds.push((format!("{view}/{FILES_COVERS}{cover}"), cover.clone(), false));
        if cover == RUN && has_own_run(spec) {
            continue;
        }
        binds.push((cover.clone(), of_node(cover), false));
        let in_run = MOUNTS_IN_RUN.iter().filter(|_| cover == RUN);
        binds.extend(in_run.map(|path| ((*path).to_owned(), of_node(path), true)));
    }
    if let V::Binds(all) = properties.entry("BindReadOnlyPaths".to_owned()).or_insert_with(|| V::Binds(Vec::new())) {
        all.extend(binds);
    }
    // systemd follows the links of a cover when it hides a path. But a directory that not everybody may list gets no links.
    if let Some(V::Texts(hidden)) = properties.get_mut("InaccessiblePaths") {
        let covered = hidden.iter().map(|path| sandbox::plain_path(path));
        let covered = covered.filter(|path| covers.iter().any(|cover| is_within(path, cover)));
        let also: Vec<String> = covered.map(|path| format!("-{}", of_node(&path))).collect_vec();
        hidden.extend(also);
    }
    // Some distributions mount `/run` with `noexec`.
    if spec.options.files.iter().any(|file| file.mode & 0o111 != 0) {
        sandbox::append(properties, "ExecPaths", covers.iter().cloned().chain([FILES_VIEW.to_owned()]));
    }
    sandbox::append(properties, "RuntimeDirectory", [files.strip_prefix("/run/").unwrap_or(&files).to_owned()]);
    // The task cannot reach that path.
    const VARIABLE: &str = "RUNTIME_DIRECTORY";
    if spec.env.get(VARIABLE).is_none() && !spec.options.secret_env.contains_key(VARIABLE) {
        sandbox::append(properties, "UnsetEnvironment", [VARIABLE.to_owned()]);
    }
}

/// Where a task without an image sees the node's `/run`.
pub(super) fn run_of_node(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> String {
    if plan_contents(task, spec, facts).covers.contains(RUN) { of_node(RUN) } else { RUN.to_owned() }
}

/// Where a task sees a path of the node that is covered.
fn of_node(path: &str) -> String {
    format!("{FILES_VIEW}/{FILES_NODE}{path}")
}

/// Interpreters look for modules beside the target of a link, so a file is copied where that does no harm. A secret must not reach a disk,
/// and in a directory that outlives the task or that others write, a copy could not be told from data.
fn is_copied(file: &TaskFile, spec: &TaskSpec) -> bool {
    let scratch = spec.scratch_mounts();
    let of_node = spec.options.host_volumes.iter().map(|volume| &volume.container_path);
    let mut shared =
        spec.options.volumes.iter().map(|volume| &volume.path).chain(of_node).chain(scratch.iter().map(|mount| &mount.path));
    // `/tmp` may be mounted with `noexec`.
    let loses_execution = file.mode & 0o111 != 0 && (file.path.starts_with('/') || spec.properties.contains_key("NoExecPaths"));
    matches!(file.content, FileContent::Stored(_))
        && !loses_execution
        && file.mode & 0o400 != 0
        && !shared.any(|path| is_within(&file.path, path))
}

fn place_on_node(path: &str, spec: &TaskSpec, facts: &NodeFacts) -> Result<FilePlace, String> {
    let place = place_of(path, &spec.options.volumes, &spec.properties)?;
    let images = facts.images.as_ref().map(|images| &images.directory);
    let mut own = [&facts.runtime, &facts.data_dir].into_iter().chain(images);
    match &place {
        FilePlace::InDirectory => Ok(place),
        _ if facts.manager == Manager::User => {
            Err("must be relative: this node runs tasks under a user's own systemd, which mounts nothing".to_owned())
        }
        FilePlace::Covered { path, .. } if own.any(|own| is_within(path, own) || is_within(own, path)) => {
            Err("is in a directory of drover's own files on this node".to_owned())
        }
        _ => Ok(place),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::super::{ContainerPlan, ImageFacts, UnitsPerSlice, plan};
    use super::*;
    use crate::model::cluster::secret::SecretRef;
    use crate::model::ids::{AppId, ContentHash, GroupId, SecretName};
    use crate::model::tasks::secret_template::SecretVariable;
    use crate::model::tasks::task::{Program, Workload};
    use crate::model::time::Timestamp;
    use crate::node::secret_variables::secret_variables;
    use PropertyValue as V;

    pub(crate) fn secret(name: &str) -> SecretRef {
        SecretRef { name: SecretName::resolve(name, &GroupId::parse("/").unwrap()).unwrap(), version: 1 }
    }

    pub(crate) fn in_image(spec: TaskSpec) -> TaskSpec {
        let image = r#"{"source": {"reference": "shop"}, "arguments": [], "replaces_entrypoint": false}"#;
        TaskSpec { image: Some(serde_json::from_str(image).unwrap()), program: Program::Argv(Vec::new()), ..spec }
    }

    pub(crate) fn facts() -> NodeFacts {
        let images = ImageFacts { droverd: "/usr/bin/droverd".into(), directory: "/srv/images".into(), has_bridge: false };
        NodeFacts { cat: Some("/usr/bin/cat".into()), images: Some(images), ..NodeFacts::example() }
    }

    pub(crate) fn spec(variables: &[&str], paths: &[&str]) -> TaskSpec {
        let workload = Workload::App { app: AppId::parse("/web").unwrap(), version: Timestamp(1) };
        let mut spec = TaskSpec::new(workload, Program::Shell("exec web".into()));
        spec.options.secret_env =
            variables.iter().map(|name| ((*name).to_owned(), SecretVariable::Whole(secret("/db")))).collect();
        let file = |path: &&str| TaskFile {
            path: (*path).to_owned(),
            content: FileContent::Secret(secret("/db")),
            mode: 0o400,
            owner: None,
            is_writable: false,
            store_paths: Vec::new(),
        };
        spec.options.files = paths.iter().map(file).collect();
        spec
    }

    fn properties(spec: &TaskSpec, facts: &NodeFacts) -> BTreeMap<String, V> {
        plan(&TaskId::new("web.1"), spec, facts, &UnitsPerSlice::new()).unwrap().properties.into_iter().collect()
    }

    fn argv(properties: &BTreeMap<String, V>) -> &[String] {
        let V::Exec { argv, .. } = &properties["ExecStart"] else { panic!("{properties:?}") };
        argv
    }

    #[test]
    fn secret_variables_are_read_from_a_second_file() {
        let mut spec = spec(&["PASSWORD", "db.password"], &[]);
        spec.env.extend([("a.b".to_owned(), "plain".to_owned())]);
        let properties = properties(&spec, &facts());
        let paths = ["/run/drover/environment/drover-web.1", "/run/drover/contents/web.1/variables"];
        assert_eq!(properties["EnvironmentFiles"], V::Files(paths.map(str::to_owned).into()));
        assert!(!properties.contains_key("RuntimeDirectory"));
        assert!(argv(&properties).iter().any(|word| word.ends_with("'db.password'=$${DROVER_VARIABLE_1}")));
        let text = secret_variables(&spec, &[("PASSWORD", &b"a\"\n$b"[..]), ("db.password", b"c")].into());
        assert_eq!(text.unwrap(), "DROVER_VARIABLE_0=\"plain\"\nDROVER_VARIABLE_1=\"c\"\nPASSWORD=\"a\\\"\n\\$b\"\n");
    }

    #[test]
    fn any_number_of_files_in_a_directory_needs_the_same_mounts() {
        let spec = spec(&[], &["/etc/a", "/etc/b/c", "/tmp/d", "conf/e"]);
        let planned = plan_contents(&TaskId::new("web.1"), &spec, &facts());
        let paths = ["covers/etc/a", "covers/etc/b/c", "linked/tmp/d", "task/conf/e"];
        assert_eq!(planned.files, paths.map(|path| Some(path.to_owned())));
        let properties = properties(&spec, &facts());
        let V::Binds(binds) = &properties["BindReadOnlyPaths"] else { panic!("{properties:?}") };
        let binds = binds.iter().filter(|(_, to, _)| !to.starts_with("/run/systemd"));
        assert_eq!(
            binds.map(|(from, to, _)| format!("{from} {to}")).collect::<Vec<_>>(),
            [
                "/run/drover/contents/web.1/view /run/drover-files",
                "/run/drover/contents/web.1/view/covers/etc /etc",
                "/etc /run/drover-files/node/etc"
            ]
        );
        let V::Texts(hidden) = &properties["InaccessiblePaths"] else { panic!("{properties:?}") };
        assert!(hidden.contains(&"-/run/drover-files/node/etc/drover".to_owned()), "{hidden:?}");
        assert_eq!(properties["RuntimeDirectory"], V::Texts(vec!["drover/contents/web.1/files".into()]));
        assert_eq!(argv(&properties)[4..7], ["/run/drover-files", "/var/lib/drover/web.1", "/usr/bin"]);
    }

    #[test]
    fn the_node_checks_the_paths_whatever_the_masters_assign() {
        let of_user = NodeFacts { manager: Manager::User, ..facts() };
        for (path, facts) in [("../a", facts()), ("/etc/passwd", facts()), ("/srv/images/a", facts()), ("/etc/a", of_user)] {
            let (task, spec) = (TaskId::new("web.1"), spec(&[], &[path]));
            assert_eq!(plan_contents(&task, &spec, &facts).files, [None], "{path}");
            let errors = plan(&task, &spec, &facts, &UnitsPerSlice::new()).unwrap_err();
            assert!(errors.len() == 1 && errors[0].why.starts_with(path), "{errors:?}");
        }
    }

    #[test]
    fn the_unit_of_a_container_gets_no_contents() {
        let spec = in_image(spec(&["A"], &["/etc/passwd"]));
        let unit = plan(&TaskId::new("web.1"), &spec, &facts(), &UnitsPerSlice::new()).unwrap();
        assert!(!format!("{:?}", unit.properties).contains("contents"), "{:?}", unit.properties);
        let read: ContainerPlan = serde_json::from_str(&unit.environment.content).unwrap();
        assert_eq!((read.contents.as_deref(), read.files), (Some("/run/drover/contents/web.1"), spec.options.files.clone()));
        assert_eq!(secret_variables(&spec, &[("A", &b"b"[..])].into()).unwrap(), r#"{"A":"b"}"#);
    }

    #[test]
    fn only_secrets_and_files_in_volumes_are_links() {
        let mut spec = spec(&[], &["key", "main.py", "/tmp/a", "data/a"]);
        spec.options.volumes = vec![super::super::volumes::tests::request("v", "data", None)];
        spec.options.files[1..].iter_mut().for_each(|file| file.content = FileContent::Stored(ContentHash::new("0")));
        let paths = ["task/key", "copied/task/main.py", "copied/linked/tmp/a", "task/data/a"];
        assert_eq!(plan_contents(&TaskId::new("web.1"), &spec, &facts()).files, paths.map(|path| Some(path.to_owned())));
    }
}
