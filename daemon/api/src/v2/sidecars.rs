//! Reads, checks and shows the `init`, the `sidecars` and the `scratch` of an app.

use super::container::{self, ContainerView};
use super::error::ValidationErrors;
use super::{Decimal, secrets};
use crate::drover::resource_limits::ResourceLimits;
use crate::field::Read::{Any, Joint};
use crate::field::{self, Field};
use crate::read::{Dialect, JsonField, set};
use crate::schema::parts::{boolean, cpus, duration, list, object, required, size, text};
use crate::secret::Secret;
use crate::template::downloads::{self, DownloadView};
use crate::template::resources::{self, MEBIBYTES_MAX};
use crate::template::secrets::{ValueView, read_pull_config};
use crate::template::{self, program, volumes};
use crate::units::period;
use drover_core::model::apps::app::App;
use drover_core::model::apps::app_spec;
use drover_core::model::apps::sidecar::{ENTRIES_MAX, Mount, SCRATCH, Sidecar, StepKind};
use drover_core::model::cluster::permissions::{is_within, overlaps};
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::container::{ContainerOptions, Network};
use drover_core::model::tasks::image::SANDBOX;
use drover_core::model::tasks::kernel_limits::{self, TooLarge};
use drover_core::model::tasks::sandbox;
use drover_core::model::tasks::task::{Program, TaskSpec};
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::node::unit::{check_file_path, check_volume_path};
use itertools::Itertools;
use serde::Serialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// What a sidecar reserves unless it says otherwise.
const CPUS_MILLI_DEFAULT: u64 = 100;
const MEM_BYTES_DEFAULT: u64 = 64 << 20;

/// Longest name, in bytes.
const NAME_BYTES_MAX: usize = 63;

/// The fields of the app.
#[rustfmt::skip]
pub(crate) const FIELDS: &[Field<TaskOptions>] = &[
    ("init", || list(entry_schema(INIT)), "Programs that run one after the other before the main program of each instance, and that must all succeed.",
        Any(|at, options, errors| set(&mut options.init, read_entries(at, true, errors)))),
    ("sidecars", || list(entry_schema(SIDECAR)), "Programs that run beside the main program of each instance, in the same network. They start before the main program, and stop after it.",
        Any(|at, options, errors| set(&mut options.sidecars, read_entries(at, false, errors)))),
    ("scratch", || list(volumes::mount_schema()), "Temporary directories that are empty at the start of each instance. The instance's init programs and sidecars can mount them too.",
        Any(|at, options, errors| set(&mut options.scratch, read_mounts(at, errors)))),
];

/// The members that an entry of `init` or of `sidecars` has with the same meaning as an app.
const AS_IN_APP: [&str; 7] = ["cmd", "args", "env", "fetch", "uris", "resourceLimits", "unit"];

/// The other fields of such an entry.
#[rustfmt::skip]
const ENTRY: &[Field<Sidecar>] = &[
    ("name", text, "The name of this program in logs, units and messages, made of lower-case letters, digits and '-'.", Joint),
    ("image", text, "The image in which this program runs. With an empty text it runs directly on the node, even if the app has an image. Default: the image of the app.", Joint),
    ("container", container::sidecar_schema, "Options for the container of this program's own image.", Joint),
    ("user", text, "The user account that runs the program: an account of the node, or with an image an account in the image. Default: that of the app, unless it has another image.",
        Any(|at, one, errors| one.user = at.text(errors).filter(|user| !user.is_empty()).map(str::to_owned))),
    ("cpus", cpus, "The CPUs that this program adds to the reservation of the instance. Default: 0.1; an init uses those of the app.",
        Any(|at, one, errors| set(&mut one.cpus_milli, resources::read_cpus(at, errors).filter(|milli| *milli > 0)))),
    ("mem", size, "The memory that this program adds to the reservation of the instance. It is also the program's limit. Default: 64 MiB; an init uses that of the app.",
        Any(|at, one, errors| set(&mut one.mem_bytes, at.scaled(errors, f64::from(1 << 20), 0.0..=MEBIBYTES_MAX).filter(|bytes| *bytes > 0)))),
    ("inheritEnv", boolean, "Whether this program also gets the variables in the app's env. Default: true.",
        Any(|at, one, errors| one.omits_app_env = at.boolean(errors) == Some(false))),
    ("volumes", || list(volumes::mount_schema()), "The volumes of the app that this program mounts. Default: all, at the same paths.",
        Any(|at, one, errors| one.volumes = read_mounts(at, errors))),
    ("scratch", || list(volumes::mount_schema()), "The app's scratch directories that this program mounts, besides the directory in $DROVER_SCRATCH.",
        Any(|at, one, errors| set(&mut one.scratch, read_mounts(at, errors)))),
    ("taskKillGracePeriodSeconds", duration, "When a task is stopped, the time that it gets between SIGTERM and SIGKILL. Default: that of the app.",
        Any(|at, one, errors| one.kill_grace = template::read_seconds(at, errors))),
];

/// The fields that only an entry of `init` has.
#[rustfmt::skip]
const INIT: &[Field<Sidecar>] = &[
    ("timeout", duration, "It fails if it runs longer. Default: 1h.",
        Any(|at, one, errors| one.timeout = at.timeout(errors))),
];

/// The fields that only an entry of `sidecars` has.
#[rustfmt::skip]
const SIDECAR: &[Field<Sidecar>] = &[
    ("mayFinish", boolean, "If true, the instance keeps running when this sidecar exits with success.",
        Any(|at, one, errors| set(&mut one.may_finish, at.boolean(errors)))),
];

/// Checks them against the rest of the complete app at `path`.
pub(super) fn check(app: &App, path: &str, errors: &mut ValidationErrors) {
    if !app.options.has_steps() && app.options.scratch.is_empty() {
        return;
    }
    let task = TaskId::new("task");
    let spec = app_spec::largest_spec(app);
    check_scratch(&spec, path, errors);
    if app.options.has_steps() && app.properties.contains_key("PrivateNetwork") {
        errors.push(&format!("{path}/unit/PrivateNetwork"), OWN_NETWORK);
    }
    if let Some(container) = app.container.as_ref().filter(|_| app.options.has_steps()) {
        check_sysctls(&container.options, path, errors);
    }
    let item_path = |list: &str, index| Dialect::Marathon.item_path(&format!("{path}/{list}"), index);
    let init = (0..app.options.init.len()).map(|index| item_path("init", index));
    let paths = init.chain((0..app.options.sidecars.len()).map(|index| item_path("sidecars", index)));
    let steps = spec.steps(&task).into_iter().map(|(_, step)| step);
    let steps = steps.filter(|step| !matches!(step.step_kind(), Some(StepKind::Volumes | StepKind::Network)));
    let mut names = BTreeSet::new();
    for ((one, path), step) in app.options.all_sidecars().zip(paths).zip(steps) {
        if !one.name.is_empty() && !names.insert(&one.name) {
            errors.push(&format!("{path}/name"), "must not be that of another entry of 'init' or 'sidecars'");
        }
        check_sidecar(app, one, &step, &path, errors);
    }
}

const OWN_NETWORK: &str = "must be left out, because all programs of an instance share one network; use 'network' of the app";

/// `step` is what a node makes of `one`.
fn check_sidecar(app: &App, one: &Sidecar, step: &TaskSpec, path: &str, errors: &mut ValidationErrors) {
    let has_image = step.image.is_some();
    if one.container.is_none() && one.program == Program::Argv(Vec::new()) {
        errors.push(path, "must have 'cmd', 'args' or an 'image' of its own");
    }
    if let Some(container) = &one.container {
        let is_on_node = app.options.network.is_none() && *app.network() == Network::Host;
        let network = if is_on_node { Network::Host } else { Network::None };
        let options = ContainerOptions { network, ..container.options.clone() };
        crate::container::check(&options, Dialect::Marathon, &format!("{path}/container"), "", errors);
        check_sysctls(&options, path, errors);
    }
    let check_sandbox = if has_image { sandbox::check_with_image } else { sandbox::check_with_user };
    for error in check_sandbox(&one.properties, one.user.as_deref()) {
        let parent = if one.properties.contains_key(&error.property) { "/unit" } else { "" };
        errors.push(&format!("{path}{parent}/{}", error.property), error.why);
    }
    if one.properties.contains_key("PrivateNetwork") {
        errors.push(&format!("{path}/unit/PrivateNetwork"), OWN_NETWORK);
    }
    resources::check(&one.limits, &step.resources, &one.properties, path, errors);
    downloads::check(&step.options, has_image, path, errors);
    check_volumes(app, one, step, path, errors);
    container::check_without_image(step, path, errors);
    check_scratch(step, path, errors);
    for file in &step.options.files {
        let volumes = step.options.volumes.iter().map(|volume| volume.path.as_str());
        let is_covered =
            |mount: &&str| !mount.is_empty() && Path::new(SANDBOX).join(mount).starts_with(Path::new(SANDBOX).join(&file.path));
        let why = match volumes.chain(host_mounts(step)).find(is_covered) {
            Some(mount) => Some(format!("is needed for the volume at {mount}")),
            None if has_image => None,
            None => check_file_path(&file.path, &step.options.volumes, &step.properties).err(),
        };
        if let Some(why) = why {
            errors.push(path, format!("gets the app's file {}, whose path {why}", file.path));
        }
    }
    for too_large in kernel_limits::check(step) {
        match too_large {
            // The readers of `cmd` and `env` have reported these.
            TooLarge::Argument | TooLarge::Variable(_) => {}
            TooLarge::Environment(why) | TooLarge::Arguments(why) => errors.push(path, format!("must be smaller: {why}")),
        }
    }
}

fn check_volumes(app: &App, one: &Sidecar, step: &TaskSpec, path: &str, errors: &mut ValidationErrors) {
    let (list, mounts) = (format!("{path}/volumes"), one.volumes.as_deref().unwrap_or_default());
    for (index, mount) in mounts.iter().enumerate().filter(|(_, mount)| !mount.name.is_empty()) {
        let namesakes = app.options.volumes.iter().filter(|request| request.name == mount.name).count();
        let has_other_mode = |other: &Mount| other.name == mount.name && other.is_read_only != mount.is_read_only;
        let (member, why) = match app.options.volume_named(&mount.name) {
            None => ("name", "must be that of an entry of the app's 'volumes'"),
            Some(request) if !request.is_own() && namesakes > 1 => {
                ("name", "is that of the volumes of several owners; leave out 'volumes' to mount all")
            }
            // Its unit has one view of each volume.
            Some(_) if step.image.is_none() && mounts[..index].iter().any(has_other_mode) => {
                ("readOnly", "without an image, must be the same in all mounts of a volume")
            }
            Some(_) => continue,
        };
        errors.push(&format!("{}/{member}", Dialect::Marathon.item_path(&list, index)), why);
    }
    for (index, volume) in step.options.volumes.iter().enumerate().filter(|(_, volume)| !volume.path.is_empty()) {
        let others = step.options.volumes[..index].iter().map(|other| other.path.as_str());
        let others = others.filter(|other| step.image.is_none() || *other == volume.path);
        if let Err(why) = check_path(&volume.path, step, others) {
            errors.push(&list, format!("must give the volume {} another path than {}: {why}", volume.name, volume.path));
        }
    }
}

/// `path` is that of the app or of the entry that `spec` describes.
fn check_scratch(spec: &TaskSpec, path: &str, errors: &mut ValidationErrors) {
    let mounts = spec.scratch_mounts();
    for (index, mount) in mounts.iter().enumerate().filter(|(_, mount)| !mount.path.is_empty()) {
        let volumes = spec.options.volumes.iter().map(|volume| volume.path.as_str());
        let others = volumes.chain(mounts[..index].iter().map(|other| other.path.as_str()));
        // A file can only be in the scratch directory of a container, which must be able to create the mount point there.
        let can_have_files = spec.image.is_some() && !mount.is_read_only;
        let files = spec.options.files.iter().map(|file| file.path.as_str());
        let files = files.filter(|file| !can_have_files || is_within(&mount.path, file));
        let Err(why) = check_path(&mount.path, spec, others.chain(files)) else { continue };
        let list = format!("{path}/scratch");
        match index < spec.options.scratch.len() {
            true => errors.push(&format!("{}/path", Dialect::Marathon.item_path(&list, index)), why),
            false => errors.push(&list, format!("must give the directory {SCRATCH} another path than {SCRATCH}: it {why}")),
        }
    }
}

fn check_path<'a>(path: &str, spec: &'a TaskSpec, mut others: impl Iterator<Item = &'a str>) -> Result<(), String> {
    check_volume_path(path, spec.image.is_some())?;
    if is_within(path, "/proc") {
        return Err("must not be in /proc".to_owned());
    }
    // In a container, a relative path is another name of one in the sandbox. The later mount would cover the earlier one.
    let is_same = |other: &&str| spec.image.is_some() && Path::new(SANDBOX).join(path) == Path::new(SANDBOX).join(other);
    others
        .find(|other| !other.is_empty() && (overlaps(path, other) || is_same(other)))
        .or_else(|| host_mounts(spec).find(is_same))
        .map_or(Ok(()), |other| Err(format!("must not overlap with {other}, which is the path of another mount or of a file")))
}

/// Where its container mounts paths of the node.
fn host_mounts(spec: &TaskSpec) -> impl Iterator<Item = &str> {
    spec.image.iter().flat_map(|image| &image.options.volumes).map(|volume| volume.container_path.as_str())
}

/// No container owns the network that they share.
fn check_sysctls(options: &ContainerOptions, path: &str, errors: &mut ValidationErrors) {
    if options.parameters.iter().any(|parameter| parameter.key == "sysctl") {
        let why = "must have no sysctl, because all programs of an instance share one network";
        errors.push(&format!("{path}/container/docker/parameters"), why);
    }
}

fn entry_schema(own: &[Field<Sidecar>]) -> Value {
    let as_in_app = template::members().filter(|(name, ..)| AS_IN_APP.contains(name));
    required(object(as_in_app.chain(field::members(ENTRY)).chain(field::members(own))), &["name"])
}

/// Items with errors are kept, so that the errors of the others have their positions.
fn read_entries(at: &JsonField<'_>, is_init: bool, errors: &mut ValidationErrors) -> Option<Vec<Sidecar>> {
    Some(at.list_up_to(ENTRIES_MAX, errors)?.iter().map(|item| read_sidecar(item, is_init, errors)).collect())
}

fn read_sidecar(at: &JsonField<'_>, is_init: bool, errors: &mut ValidationErrors) -> Sidecar {
    // Any program, so that there is no second error.
    let placeholder = || Program::Shell("true".to_owned());
    if !at.is_object(errors) {
        return Sidecar::new("", placeholder());
    }
    at.reject_unknown();
    let name = at.required_text("name", errors);
    let is_valid = name.len() <= NAME_BYTES_MAX
        && !name.starts_with('-')
        && name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
    if !is_valid {
        let why = format!("must be at most {NAME_BYTES_MAX} lower-case letters, digits and '-', and not begin with '-'");
        errors.push(&format!("{}/name", at.path), why);
    }
    let has_program = at.get("cmd").or(at.get("args")).is_some();
    let program =
        program::of_app(at, errors).unwrap_or_else(|| if has_program { placeholder() } else { Program::Argv(Vec::new()) });
    let (given, image) = (at.get("container").filter(|container| !container.is_blank()), at.get("image"));
    let is_on_node = image.as_ref().is_some_and(JsonField::is_empty_text);
    let container = match (&given, image) {
        (Some(given), _) if is_on_node && given.value["docker"].is_null() => container::read_of_sidecar(given, None, errors),
        (Some(given), image) => container::read_of_sidecar(given, image, errors),
        (None, Some(image)) if !is_on_node => Some(crate::container::of_image(&image, errors)),
        (None, _) => None,
    };
    let (env, secret_env) = at.get("env").and_then(|env| template::read_env(&env, errors)).unwrap_or_default();
    let (cpus_milli, mem_bytes) = if is_init { (0, 0) } else { (CPUS_MILLI_DEFAULT, MEM_BYTES_DEFAULT) };
    let mut one = Sidecar {
        host_volumes: if container.is_none() { container::paths_of_node(at) } else { Vec::new() },
        container,
        is_on_node,
        pull_secret: given.and_then(|container| read_pull_config(&container, errors)),
        cpus_milli,
        mem_bytes,
        limits: at.get("resourceLimits").and_then(|limits| resources::read_limits(&limits, errors)).unwrap_or_default(),
        env,
        secret_env,
        downloads: downloads::read(at, errors).unwrap_or_default(),
        properties: at.get("unit").and_then(|unit| unit.texts(errors)).unwrap_or_default(),
        ..Sidecar::new(name, program)
    };
    field::read(ENTRY, at, &mut one, errors);
    field::read(if is_init { INIT } else { SIDECAR }, at, &mut one, errors);
    one
}

fn read_mounts(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<Mount>> {
    Some(at.list_up_to(ENTRIES_MAX, errors)?.iter().map(|item| volumes::read_mount(item, errors).unwrap_or_default()).collect())
}

/// The three members as they are returned. They are extensions of drover.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct SidecarsView<'a> {
    /// What runs to success before each instance starts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    init: Vec<SidecarView<'a>>,
    /// What runs beside the program of each instance.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    sidecars: Vec<SidecarView<'a>>,
    /// The scratch directories that the app's program mounts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    scratch: Vec<MountView<'a>>,
}

/// An entry of `init` or of `sidecars`.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Sidecar"))]
#[serde(rename_all = "camelCase")]
struct SidecarView<'a> {
    name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    cmd: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    args: Option<&'a [String]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<&'a str>,
    /// Only if it is empty: the program runs on the node. An image is in `container`.
    #[serde(skip_serializing_if = "Option::is_none")]
    image: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    container: Option<ContainerView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cpus: Option<Decimal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mem: Option<Decimal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    resource_limits: Option<Box<ResourceLimits>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    env: BTreeMap<&'a str, ValueView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    inherit_env: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    volumes: Option<Vec<MountView<'a>>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    scratch: Vec<MountView<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fetch: Vec<DownloadView<'a>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    unit: &'a BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    task_kill_grace_period_seconds: Option<Decimal>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    may_finish: bool,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "SidecarMount"))]
#[serde(rename_all = "camelCase")]
struct MountView<'a> {
    name: &'a str,
    path: &'a str,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    read_only: bool,
}

impl<'a> SidecarsView<'a> {
    pub(super) fn of(app: &'a App) -> Self {
        let list = |all: &'a [Sidecar]| all.iter().map(|one| SidecarView::of(app, one)).collect_vec();
        Self {
            init: list(&app.options.init),
            sidecars: list(&app.options.sidecars),
            scratch: MountView::of(&app.options.scratch),
        }
    }
}

impl<'a> SidecarView<'a> {
    fn of(app: &'a App, one: &'a Sidecar) -> Self {
        let (cmd, args) = match &one.program {
            Program::Shell(line) => (Some(line.as_str()), None),
            Program::Argv(args) => (None, Some(args.as_slice()).filter(|args| !args.is_empty())),
        };
        let plain = one.env.iter().map(|(name, value)| (name.as_str(), ValueView::Plain(Secret(value.as_str()))));
        let named = one
            .secret_env
            .iter()
            .map(|(name, secret)| (name.as_str(), ValueView::of(secret, |secret| secrets::reference(app, secret))));
        let pull_config = one.pull_secret.as_ref().map(|secret| secrets::reference(app, secret));
        Self {
            name: &one.name,
            cmd,
            args,
            user: one.user.as_deref(),
            image: one.is_on_node.then_some(""),
            container: match &one.container {
                Some(container) => Some(ContainerView::of_image(container, pull_config)),
                None => (!one.host_volumes.is_empty()).then(|| ContainerView::without_image(&one.host_volumes)),
            },
            cpus: (one.cpus_milli > 0).then(|| Decimal::milli(one.cpus_milli)),
            mem: (one.mem_bytes > 0).then(|| Decimal::mebibytes(one.mem_bytes)),
            resource_limits: ResourceLimits::of(&one.limits),
            env: plain.chain(named).collect(),
            inherit_env: one.omits_app_env.then_some(false),
            volumes: one.volumes.as_deref().map(MountView::of),
            scratch: MountView::of(&one.scratch),
            fetch: one.downloads.iter().map(DownloadView::of_app).collect_vec(),
            unit: &one.properties,
            task_kill_grace_period_seconds: one.kill_grace.map(|span| Decimal::milli(span.0)),
            timeout: one.timeout.map(period),
            may_finish: one.may_finish,
        }
    }
}

impl<'a> MountView<'a> {
    fn of(mounts: &'a [Mount]) -> Vec<Self> {
        mounts.iter().map(|Mount { name, path, is_read_only }| Self { name, path, read_only: *is_read_only }).collect_vec()
    }
}
