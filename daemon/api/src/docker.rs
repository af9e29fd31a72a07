//! Options of `docker run` and volumes of Docker that drover has in another form. They are translated when a definition is read, so
//! the grants of nodes apply to the result (docs/reference/images.md#parameters).

use crate::read::{Dialect, JsonField};
use crate::template::volumes::check_name;
use crate::validation::ValidationErrors;
use drover_core::model::tasks::container::{ContainerOptions, EXTERNAL_VOLUMES, HostVolume, ITEMS_MAX, Parameter};

/// Options without an effect, each with the reason.
const IDLE: &[(&[&str], &str)] = &[
    (&["c", "cpu-shares"], "`cpus` is the share of a task"),
    (&["group-add"], "a task has the groups of its user in the image"),
    (&["log-driver", "log-opt"], "all output goes to the journal"),
    (&["name"], "a container has the name of its task"),
    (&["restart", "rm"], "a task that exits is replaced by a new one"),
];

/// What an option stands for.
enum Meaning {
    Volume(HostVolume),
    Nothing(&'static str),
}

/// The path of the node that the name of a volume means: an absolute path is itself, another name an external volume.
pub fn volume_path(name: &str) -> Result<String, String> {
    if name.starts_with('/') {
        return Ok(name.to_owned());
    }
    check_name(name).map(|()| format!("{EXTERNAL_VOLUMES}/{name}/data"))
}

/// Marathon's and Chronos' APIs [`translate`] with a warning. `at` is the app or job. A label takes the place of each such parameter, so
/// that the errors of the others have their positions. The caller then passes the result to [`remove`].
pub(crate) fn tolerate(options: &mut ContainerOptions, at: &JsonField<'_>, errors: &mut ValidationErrors) -> Vec<usize> {
    let mut dropped = Vec::new();
    for (index, result) in if at.is_own() { Vec::new() } else { translate(options) } {
        let path = match at.is_job() {
            true => Dialect::Chronos.item_path("/container/parameters", index),
            false => Dialect::Marathon.item_path("/container/docker/parameters", index),
        };
        match result {
            Ok(what) => at.tolerate_below(&path, errors, what),
            Err(why) => errors.push(&format!("{}{path}", at.path), why),
        }
        options.parameters[index].key = "label".to_owned();
        dropped.push(index);
    }
    dropped
}

/// Removes the labels of [`tolerate`].
pub(crate) fn remove(options: &mut ContainerOptions, dropped: &[usize]) {
    dropped.iter().rev().for_each(|index| drop(options.parameters.remove(*index)));
}

/// Adds what the parameters of a container stand for to its volumes. Returns the index of each such parameter, in their order, with what
/// has become of it or its error. The caller removes them.
pub fn translate(options: &mut ContainerOptions) -> Vec<(usize, Result<String, String>)> {
    let ContainerOptions { parameters, volumes, .. } = options;
    let mut add = |meaning| match meaning {
        Meaning::Nothing(why) => Ok(format!("has no effect: {why}")),
        Meaning::Volume(volume) => {
            let alone = ContainerOptions { volumes: vec![volume], ..ContainerOptions::default() };
            alone.check().pop().map_or(Ok(()), |(_, why)| Err(why))?;
            volumes.extend(alone.volumes);
            Ok("is stored in `container.volumes`".to_owned())
        }
    };
    // A longer list is an error of its own.
    let all = parameters.iter().enumerate().take(ITEMS_MAX);
    let all = all.filter_map(|(index, one)| Some((index, meaning(one).transpose()?)));
    all.map(|(index, meaning)| (index, meaning.and_then(&mut add))).collect()
}

/// `None`: the container keeps it.
fn meaning(Parameter { key, value }: &Parameter) -> Result<Option<Meaning>, String> {
    Ok(Some(match (key.as_str(), value.as_str()) {
        ("log-driver", "journald") => return Ok(None),
        ("ipc", "" | "private" | "shareable") => Meaning::Nothing("each container has its own IPC namespace"),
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
