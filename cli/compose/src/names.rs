//! What the path of a mount is, and the name of its volume. A name must never change, or data would be left behind.

use crate::forms::clean;
use std::path::{Path, PathBuf};

const VOLUME_NAME_BYTES_MAX: usize = 63;

/// How the name of the volume for an absolute path starts.
pub const PATH_PREFIX: &str = "path.";

/// These belong to the system, with all that is below them.
const SYSTEM_TREES: &str = "/bin /boot /dev /efi /etc /lib /lib32 /lib64 /nix /proc /run /sbin /snap /sys /usr /var/crash /var/lock \
    /var/log /var/mail /var/run /var/spool /var/cache/apt /var/lib/apt /var/lib/containerd /var/lib/containers /var/lib/dbus \
    /var/lib/docker /var/lib/dpkg /var/lib/drover /var/lib/droverd /var/lib/kubelet /var/lib/libvirt /var/lib/nixos /var/lib/private \
    /var/lib/rpm /var/lib/systemd /tmp/.X11-unix";

/// These belong to the system, but an app can have a directory in them.
const SYSTEM_DIRECTORIES: &str = "/ /home /media /mnt /opt /root /srv /tmp /var /var/cache /var/lib /var/tmp";

/// The keys of a user.
const OF_USER: [&str; 5] = [".ssh", ".gnupg", ".aws", ".kube", ".docker/config.json"];

/// Whether an absolute path is more than the data of an app, so that only a node can have it.
pub fn is_system_path(path: &Path) -> bool {
    SYSTEM_TREES.split(' ').any(|tree| path.starts_with(tree))
        || SYSTEM_DIRECTORIES.split(' ').any(|directory| path == Path::new(directory))
        || path.parent() == Some(Path::new("/home"))
        || path.ancestors().any(|above| OF_USER.iter().any(|keys| above.ends_with(keys)))
        || path.extension().is_some_and(|extension| extension == "sock" || extension == "socket")
}

/// The name of the volume for an absolute path: `path.opt.my-app` for `/opt/my-app`.
pub fn volume_for_path(path: &str) -> String {
    shortened(format!(
        "{PATH_PREFIX}{}",
        path.split('/').filter(|name| !name.is_empty()).map(words).collect::<Vec<_>>().join(".")
    ))
}

/// Whether two such names stand for the same path, or for paths of which one is in the other.
pub fn are_nested(one: &str, other: &str) -> bool {
    let is_in =
        |inner: &str, outer: &str| inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
    is_in(one, other) || is_in(other, one)
}

/// The name of the volume for a path of the project, or of a container.
pub(crate) fn name_of(path: &str) -> String {
    shortened(format!("dir.{}", words(path)).trim_end_matches('.').to_owned())
}

/// A path, which is relative if it is in the project's `directory`.
pub(crate) fn within(directory: &Path, path: &Path) -> PathBuf {
    clean(path.strip_prefix(directory).ok().filter(|_| directory.parent().is_some()).unwrap_or(path))
}

fn words(text: &str) -> String {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("-")
}

fn shortened(name: String) -> String {
    if name.len() <= VOLUME_NAME_BYTES_MAX {
        return name;
    }
    // FNV-1a.
    let hash = name.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    format!("{}.{hash:08x}", &name[..VOLUME_NAME_BYTES_MAX - 9])
}
