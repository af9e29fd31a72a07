//! Options of `docker run` and volumes of Docker that drover has in another form. They are translated when a definition is read, so
//! the grants of nodes apply to the result (docs/reference/images.md#parameters).

use crate::template::volumes::check_name;
use drover_core::model::container::{ContainerOptions, EXTERNAL_VOLUMES, HostVolume, ITEMS_MAX, Parameter, parse_size};
use drover_core::model::sandbox::check_with_image;
use std::collections::BTreeMap;

/// Options without an effect, each with the reason.
const IDLE: &[(&[&str], &str)] = &[
    (&["c", "cpu-shares"], "`cpus` is the share of a task"),
    (&["cpu-period"], "it only gives cpu-quota its unit"),
    (&["group-add"], "a task has the groups of its user in the image"),
    (&["log-driver", "log-opt"], "all output goes to the journal"),
    (&["name"], "a container has the name of its task"),
    (&["restart", "rm"], "a task that exits is replaced by a new one"),
];

/// The kernel's limit of processes, in place of none.
const TASKS_MAX: &str = "4194304";

/// What an option stands for.
enum Meaning {
    Property(String, String),
    Volume(HostVolume),
    Nothing(&'static str),
}

/// The path of the node that the name of a volume means: an absolute path is itself, another name an external volume.
pub(crate) fn volume_path(name: &str) -> Result<String, String> {
    if name.starts_with('/') {
        return Ok(name.to_owned());
    }
    check_name(name).map(|()| format!("{EXTERNAL_VOLUMES}/{name}/data"))
}

/// Adds what the parameters of a container stand for to its volumes and to `properties`. Returns the index of each such parameter, in
/// their order, with what has become of it or its error. The caller removes them. Without `properties`, those that need them stay.
pub(crate) fn translate(
    options: &mut ContainerOptions,
    mut properties: Option<&mut BTreeMap<String, String>>,
    mem_bytes: u64,
) -> Vec<(usize, Result<String, String>)> {
    let ContainerOptions { parameters, volumes, .. } = options;
    let period = parameters.iter().rfind(|one| one.key == "cpu-period").map_or("100000", |one| &one.value);
    let has_unit = properties.is_some();
    let mut add = |meaning| match meaning {
        Meaning::Nothing(why) => Ok(format!("has no effect: {why}")),
        Meaning::Property(name, value) => {
            let property = BTreeMap::from([(name.clone(), value)]);
            if let Some(error) = check_with_image(&property, None).pop() {
                return Err(format!("stands for the unit property {name:.32}, which {}", error.why));
            }
            if let Some(properties) = &mut properties {
                properties.extend(property);
            }
            Ok(format!("is stored as {name} in `unit`"))
        }
        Meaning::Volume(volume) => {
            let alone = ContainerOptions { volumes: vec![volume], ..ContainerOptions::default() };
            alone.check().pop().map_or(Ok(()), |(_, why)| Err(why))?;
            volumes.extend(alone.volumes);
            Ok("is stored in `container.volumes`".to_owned())
        }
    };
    // A longer list is an error of its own.
    let all = parameters.iter().enumerate().take(ITEMS_MAX);
    let all = all.filter_map(|(index, one)| Some((index, meaning(one, period, mem_bytes).transpose()?)));
    let all = all.filter(|(_, meaning)| has_unit || !matches!(meaning, Ok(Meaning::Property(..))));
    all.map(|(index, meaning)| (index, meaning.and_then(&mut add))).collect()
}

/// `None`: the container keeps it.
fn meaning(Parameter { key, value }: &Parameter, period: &str, mem_bytes: u64) -> Result<Option<Meaning>, String> {
    let property = |name: &str, value: &str| Meaning::Property(name.to_owned(), value.to_owned());
    let number = |text: &str| text.parse::<f64>().map_err(|_| format!("needs a number in place of {text:.32}"));
    let quota = |cpus: f64| property("CPUQuota", &format!("{}%", (cpus * 100.0).round()));
    Ok(Some(match (key.as_str(), value.as_str()) {
        ("log-driver", "journald") => return Ok(None),
        ("ipc", "" | "private" | "shareable") => Meaning::Nothing("each container has its own IPC namespace"),
        ("cpus" | "cpu-quota", "0" | "-1") | ("memory-swap", "0") => Meaning::Nothing("it sets no limit"),
        ("cpus", _) => quota(number(value)?),
        ("cpu-quota", _) => quota(number(value)? / number(period)?),
        ("memory-swap", "-1") => property("MemorySwapMax", "infinity"),
        ("memory-swap", _) => {
            // Docker's value includes the memory.
            let total = parse_size(value).ok_or("must have a size such as 256m, or -1, as its value")?;
            property("MemorySwapMax", &total.saturating_sub(mem_bytes).to_string())
        }
        ("pids-limit", "0" | "-1") => property("TasksMax", TASKS_MAX),
        ("pids-limit", _) => property("TasksMax", value),
        ("stop-signal", _) => property("KillSignal", &value.to_ascii_uppercase()),
        ("ulimit", _) => match value.split_once('=').ok_or("must have the value NAME=SOFT or NAME=SOFT:HARD")? {
            ("nproc", limits) => {
                property("TasksMax", limits.rsplit(':').next().filter(|hard| *hard != "-1").unwrap_or(TASKS_MAX))
            }
            (name, limits) => property(&format!("Limit{}", name.to_ascii_uppercase()), &limits.replace("-1", "infinity")),
        },
        ("v" | "volume", _) => read_volume(value)?,
        ("mount", _) => read_mount(value)?,
        (key, _) => return Ok(IDLE.iter().find(|(keys, _)| keys.contains(&key)).map(|(_, why)| Meaning::Nothing(why))),
    }))
}

fn read_volume(text: &str) -> Result<Meaning, String> {
    let is_known = |flag| ["ro", "rw", "z", "Z", "nocopy", "rprivate"].contains(&flag);
    match text.splitn(3, ':').collect::<Vec<_>>()[..] {
        [source, target] => volume(source, target, true),
        [source, target, flags] if flags.split(',').all(is_known) => {
            volume(source, target, flags.split(',').all(|flag| flag != "ro"))
        }
        _ => Err("must have the value SOURCE:PATH, SOURCE:PATH:ro or SOURCE:PATH:rw".to_owned()),
    }
}

fn read_mount(text: &str) -> Result<Meaning, String> {
    let (mut source, mut target, mut is_writable) = ("", "", true);
    for option in text.split(',') {
        match option.split_once('=').unwrap_or((option, "true")) {
            ("type", "bind" | "volume") | ("readonly" | "ro", "false" | "0") => {}
            ("readonly" | "ro", "true" | "1") => is_writable = false,
            ("source" | "src", path) => source = path,
            ("target" | "destination" | "dst", path) => target = path,
            _ => return Err("must only have type=bind or type=volume, source, target and readonly in its value".to_owned()),
        }
    }
    volume(source, target, is_writable)
}

fn volume(source: &str, target: &str, is_writable: bool) -> Result<Meaning, String> {
    if !target.starts_with('/') {
        return Err("must name an absolute path in the container".to_owned());
    }
    let host_path = volume_path(source).map_err(|why| format!("has no absolute path as its source, so that {why}"))?;
    Ok(Meaning::Volume(HostVolume { container_path: target.to_owned(), host_path, is_writable }))
}
