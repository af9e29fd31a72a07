//! `volumes_from`: a service also has the mounts that another one lists.

use crate::field::Field;
use crate::forms::clean;
use std::collections::BTreeMap;
use std::path::Path;

/// The entries of `volumes` that a service has, its own last, and whether each is read-only. Of several for one path, the last applies.
pub(crate) fn mounts<'a>(service: &Field<'a>, project: &Field<'a>) -> Vec<(Field<'a>, bool)> {
    let target = |mount: &Field<'_>| clean(&Path::new("/").join(mount.value["target"].as_str().unwrap_or_default()));
    let (own, mut inherited) = (service.member("volumes").items(), BTreeMap::new());
    for at in service.member("volumes_from").items() {
        inherited.extend(of_entry(&at, project).into_iter().map(|mount| (target(&mount.0), mount)));
    }
    own.iter().for_each(|mount| _ = inherited.remove(&target(mount)));
    let all = inherited.into_values().chain(own.into_iter().map(|mount| (mount, false)));
    all.map(|(mount, is_read_only)| (mount.clone(), is_read_only || mount.member("read_only").is_true())).collect()
}

fn of_entry<'a>(at: &Field<'_>, project: &Field<'a>) -> Vec<(Field<'a>, bool)> {
    let text = at.text().unwrap_or_default();
    let (name, mode) = text.split_once(':').unwrap_or((&text, "rw"));
    let source = project.member("services").member(name);
    let listed = source.member("volumes");
    // `needs` refuses an unknown service.
    if !source.is_set() || at.findings.is_exhausted() || !at.findings.spend(&at.path, listed.value.to_string().len()) {
        return Vec::new();
    }
    let mut mounts = listed.items();
    mounts.retain(|mount| mount.value["type"] != "tmpfs");
    if !["ro", "rw"].contains(&mode) {
        at.refuse("must be SERVICE or SERVICE:ro");
    } else if source.member("volumes_from").is_set() {
        at.refuse(format!("{name} has volumes_from itself; name the volumes in both services"));
    } else if mounts.is_empty() || mounts.iter().any(|mount| mount.value["source"].as_str().is_none_or(str::is_empty)) {
        at.refuse(format!(
            "anonymous volumes and those of an image cannot be shared; give {name} named volumes for these paths"
        ));
    } else {
        at.report(format!("only gives the volumes that {name} lists, and no other VOLUME of its image"));
        return mounts.into_iter().map(|mount| (mount, mode == "ro")).collect();
    }
    Vec::new()
}
