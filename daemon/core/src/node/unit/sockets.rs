//! Hides the Unix sockets of the node's services from a task with `egress` and without an image. No rule of the router sees them.
//!
//! The task gets a `/run` of its own. A mount over a socket or its directory would miss those that appear later, and would end when
//! the service starts again.

use crate::model::apps::rehearsal_path::is_copy;
use crate::model::cluster::permissions::is_within;
use crate::model::tasks::sandbox::{self, OF_SERVERS, PropertyValue, plain_path};
use crate::model::tasks::task::TaskSpec;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// The directory in which services have their sockets.
pub(super) const RUN: &str = "/run";

/// The link to the programs of NixOS. A task with its own `/run` keeps the generation of its start, so the agent protects that.
pub const CURRENT_SYSTEM: &str = "/run/current-system";

/// The programs, drivers and keys of NixOS. None of them has a socket.
const KEPT: &[&str] = &["/run/booted-system", CURRENT_SYSTEM, "/run/keys", "/run/opengl-driver", "/run/wrappers"];

/// Links to generations that each switch of NixOS deletes. A mount would then be empty, so only rehearsals get them, which are short.
const SECRETS: &[&str] = &["/run/agenix", "/run/secrets"];

/// It resolves all names of hosts. But on NixOS, only it knows the name of a dynamic user.
const NSCD: &str = "/run/nscd";

/// Whether a task without an image has its own `/run`.
pub fn has_own_run(spec: &TaskSpec) -> bool {
    spec.options.egress.is_some()
}

/// Adds the properties of a task without an image, after all its other mounts. `run`: where it would see the node's [`RUN`].
pub(super) fn hide(properties: &mut BTreeMap<String, PropertyValue>, spec: &TaskSpec, run: &str) {
    use PropertyValue as V;
    let Some(egress) = &spec.options.egress else { return };
    let granted = spec.properties.get("ReadWritePaths").into_iter().flat_map(|text| text.split_whitespace());
    let granted: BTreeSet<String> = granted.map(real_path).collect();
    let mounts = ["BindPaths", "BindReadOnlyPaths"].into_iter().filter_map(|name| match properties.get(name) {
        Some(V::Binds(binds)) => Some(binds.iter().map(|(_, target, _)| real_path(target))),
        _ => None,
    });
    let own: BTreeSet<String> = mounts.flatten().collect();
    let is_free = |path: &&str| !own.contains(*path) && !granted.contains(*path);

    for name in ["ReadOnlyPaths", "InaccessiblePaths", "ExecPaths", "NoExecPaths"] {
        let Some(V::Texts(paths)) = properties.get_mut(name) else { continue };
        // systemd would mount that in place of the empty directory.
        paths.retain(|path| real_path(path) != run || name == "InaccessiblePaths");
        let missing = paths.iter_mut().filter(|path| !path.starts_with('-') && is_within(&real_path(path), RUN));
        missing.for_each(|path| path.insert(0, '-'));
    }
    properties.insert("TemporaryFileSystem".to_owned(), V::Pairs(vec![(run.to_owned(), "ro".to_owned())]));
    let hidden = OF_SERVERS.iter().copied().filter(is_free);
    sandbox::append(properties, "InaccessiblePaths", hidden.map(|path| format!("-{path}")).collect_vec());

    // A rehearsal must find the users that its original finds.
    let is_rehearsal = is_copy(spec.workload.name());
    let nscd = (!egress.is_empty() || is_rehearsal).then_some(NSCD);
    let kept = KEPT.iter().chain(SECRETS.iter().filter(|_| is_rehearsal)).copied().chain(nscd).filter(is_free).collect_vec();
    let written = granted.iter().map(String::as_str).filter(|path| is_within(path, RUN) && *path != RUN).collect_vec();
    for (name, paths) in [("BindReadOnlyPaths", kept), ("BindPaths", written)] {
        for path in paths {
            if let V::Binds(binds) = properties.entry(name.to_owned()).or_insert_with(|| V::Binds(Vec::new())) {
                binds.push((path.to_owned(), path.replacen(RUN, run, 1), true));
            }
        }
    }
}

/// A path of a property, with `/run` for `/var/run`.
fn real_path(path: &str) -> String {
    sandbox::in_run(&plain_path(path)).to_owned()
}

#[cfg(test)]
mod tests {
    use super::super::contents_tests::{facts, spec};
    use super::super::{UnitsPerSlice, plan};
    use super::*;
    use crate::model::cluster::network::{ClusterNetwork, Egress};
    use crate::model::ids::{AppId, TaskId};
    use crate::model::tasks::task::Workload;

    /// Where a task has an empty directory, and what it still gets of the node's `/run`, without the paths of systemd and drover.
    fn view(id: &str, egress: Option<Egress>, files: &[&str]) -> (Vec<String>, Vec<String>) {
        let mut spec = spec(&[], files);
        let Workload::App { app, .. } = &mut spec.workload else { panic!("{spec:?}") };
        *app = AppId::parse(id).unwrap();
        spec.options.network = Some(ClusterNetwork { address: Some([10, 208, 0, 3].into()), ..ClusterNetwork::default() });
        spec.options.egress = egress;
        spec.properties.insert("ReadOnlyPaths".to_owned(), "/run /var/run/postgresql".to_owned());
        let (mut empty, mut shown) = (Vec::new(), Vec::new());
        for (name, value) in plan(&TaskId::new("t.1"), &spec, &facts(), &UnitsPerSlice::new()).unwrap().properties {
            match (name.as_str(), value) {
                ("TemporaryFileSystem", PropertyValue::Pairs(pairs)) => empty.extend(pairs.into_iter().map(|(path, _)| path)),
                ("ReadOnlyPaths", PropertyValue::Texts(paths)) => shown.extend(paths.into_iter().filter(|path| path == RUN)),
                (_, PropertyValue::Binds(binds)) => shown.extend(binds.into_iter().map(|(source, ..)| source)),
                _ => {}
            }
        }
        shown.retain(|path| !path.starts_with("/run/systemd") && !path.starts_with("/run/drover") && !KEPT.contains(&&**path));
        (empty, shown.into_iter().dedup().collect())
    }

    #[test]
    fn a_task_with_egress_has_its_own_run() {
        let (closed, open) = (Some(Egress::default()), Some(Egress { has_internet: true, ..Egress::default() }));
        for (id, egress, files, empty, shown) in [
            ("/web", None, &[][..], &[][..], &[RUN][..]),
            ("/web", closed.clone(), &[], &[RUN], &[]),
            ("/web", open, &[], &[RUN], &[NSCD]),
            ("/rehearsal--1a2b3c4d/web", closed.clone(), &[], &[RUN], &["/run/agenix", "/run/secrets", NSCD]),
            ("/web", closed, &["/run/web.conf"], &["/run/drover-files/node/run"], &[]),
        ] {
            let found = view(id, egress, files);
            assert!(found.0 == empty && found.1 == shown, "{id} {files:?}: {found:?}");
        }
    }
}
