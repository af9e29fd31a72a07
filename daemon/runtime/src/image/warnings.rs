//! What a container gets differently from what the author of its image expects. These lines start the log of its task, and are the
//! notes of its start.

use super::oci::Bundle;
use drover_core::model::tasks::health::{CAUSE_BYTES_MAX, cut};
use drover_core::model::tasks::sandbox::parse_signal;
use drover_core::node::unit::uncovered_volumes;
use drover_images::Image;
use std::path::Path;

/// Most paths that a warning names.
const PATHS_MAX: usize = 8;

/// The set-user-id programs of distributions. Nearly every image has some, and services do not run them.
const USUAL_SETUID: &str = "chage chfn chsh dbus-daemon-launch-helper expiry gpasswd mount newgrp pam_timestamp_check passwd \
    ssh-keysign su umount unix_chkpwd userhelper";

/// They quote no value of the task's environment, which may be secret.
pub(super) fn warnings(bundle: &Bundle<'_>, image: &Image) -> Vec<String> {
    let mut all = Vec::from_iter(unlisted_volumes(&image.config.volumes, &mounts(bundle)));
    let is_not_root = |user: &&String| image.resolve_user(user).is_ok_and(|user| user.uid != 0);
    if let Some(user) = image.config.user.as_ref().filter(is_not_root).filter(|_| bundle.user.uid == 0) {
        all.push(format!(
            "it runs as root of the container, not as the image's user {user:.64}: remove `user` or `runAsUser` to get that"
        ));
    }
    if let Some(signal) = image.config.stop_signal.as_ref().filter(|text| parse_signal(&text.to_ascii_uppercase()).is_none()) {
        all.push(format!("the image's stop signal {signal:.64} is unknown, so it gets SIGTERM unless `unit` has a KillSignal"));
    }
    all.extend(without_setuid(&image.setuid_programs, bundle.user.uid));
    all
}

/// As many of these warnings as the masters keep.
pub(super) fn as_status_text(warnings: &[String]) -> String {
    const MORE: &str = "… (its log has the rest)";
    let all = warnings.join("; ");
    if all.len() <= CAUSE_BYTES_MAX { all } else { format!("{}{MORE}", cut(&all, CAUSE_BYTES_MAX - MORE.len())) }
}

/// The paths of a container that are not in its layer.
pub(super) fn mounts<'a>(bundle: &Bundle<'a>) -> Vec<&'a str> {
    let plan = bundle.plan;
    let volumes = plan.volumes.iter().map(|volume| &volume.path);
    let of_node = plan.image.options.volumes.iter().map(|volume| &volume.container_path);
    let temporary = plan.scratch.iter().map(|(_, mount)| &mount.path).chain(bundle.options.tmpfs.keys());
    volumes.chain(of_node).chain(temporary).map(String::as_str).collect()
}

/// A warning about the programs that Docker would run as their owner.
fn without_setuid(programs: &[String], uid: u32) -> Option<String> {
    let is_unusual = |path: &&str| !USUAL_SETUID.split(' ').any(|name| Path::new(path).ends_with(name));
    let named = programs.iter().map(String::as_str).filter(is_unusual).take(PATHS_MAX).collect::<Vec<_>>().join(", ");
    (uid != 0 && !named.is_empty()).then(|| {
        format!("set-user-id has no effect, so user {uid} stays the same in {named}: if the task needs root there, set `user` to root")
    })
}

/// A warning about the `VOLUME`s of the image that none of the task's mounts covers. Docker would keep their data.
fn unlisted_volumes(of_image: &[String], mounts: &[&str]) -> Option<String> {
    let paths = uncovered_volumes(of_image, mounts).join(", ");
    (!paths.is_empty()).then(|| {
        format!("data in the image's VOLUME {paths:.400} is lost when the task stops: to keep it, list that path in `volumes`")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_of_the_image_needs_a_mount_at_or_above_it() {
        for (volume, mount, warnings) in [
            ("/var/db", "/var/db", 0),
            ("/var/db/", "/var", 0),
            ("data", "/data/", 0),
            ("/var/db", "/var/db/data", 1),
            ("/var/db", "/var/d", 1),
            ("/data", "data", 1),
        ] {
            assert_eq!(unlisted_volumes(&[volume.to_owned()], &["/other", mount]).iter().count(), warnings, "{volume} {mount}");
        }
    }

    #[test]
    fn a_text_that_is_cut_says_so() {
        assert_eq!(as_status_text(&["a".to_owned(), "b".to_owned()]), "a; b");
        let text = as_status_text(&["é".repeat(200)]);
        assert!(text.len() <= CAUSE_BYTES_MAX && text.ends_with("é… (its log has the rest)"), "{text}");
    }

    #[test]
    fn a_user_other_than_root_is_warned_of_unusual_setuid_programs() {
        let programs = ["/usr/bin/su", "/usr/bin/passwd", "/command/s6-overlay-suexec", "/bin/gosu"].map(str::to_owned);
        assert!(without_setuid(&programs, 1000).unwrap().contains(" in /command/s6-overlay-suexec, /bin/gosu: "));
        assert_eq!([without_setuid(&programs, 0), without_setuid(&programs[..2], 1000)], [None, None]);
    }
}
