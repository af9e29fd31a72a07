//! Completes the directories that cover those of the node for one task ([`ContentsPlan::covers`]): beside the task's files, each
//! gets a link to every entry of the node's directory. So the task sees later changes of those entries.
//!
//! The links are relative, because systemd follows them while the task's root is still elsewhere.
//!
//! [`ContentsPlan::covers`]: drover_core::node::unit::ContentsPlan::covers

use drover_core::node::unit::{FILES_COVERS, FILES_NODE, FILES_VIEW};
use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Component, Path, PathBuf};

/// Checks that the node has a directory that is to be covered. systemd would create a missing one.
pub(super) fn check(cover: &str) -> Result<(), String> {
    match fs::symlink_metadata(cover) {
        Ok(found) if found.is_dir() => Ok(()),
        _ => Err(format!(
            "the node has no directory {cover}; without an image, use a path below /etc, /run or another directory that it has"
        )),
    }
}

/// Creates a directory and those above it, with a mode that does not depend on the umask.
pub(super) fn create_directory(path: &Path) -> io::Result<()> {
    if let Some(parent) = path.parent().filter(|_| !path.exists()) {
        create_directory(parent)?;
        fs::create_dir(path)?;
        fs::set_permissions(path, Permissions::from_mode(0o755))?;
    }
    Ok(())
}

/// Adds the links and the mount points to `tree`, which the task sees as [`FILES_VIEW`].
pub(super) fn link_to_node(tree: &Path, covers: &BTreeSet<String>) -> io::Result<()> {
    let (root, view) = (Path::new("/"), Path::new(FILES_VIEW).join(FILES_NODE));
    let (own, of_node) = (tree.join(FILES_COVERS), tree.join(FILES_NODE));
    for cover in covers {
        create_directory(&below(&of_node, Path::new(cover)))?;
        if Path::new(FILES_VIEW).starts_with(cover) {
            create_directory(&below(&own, Path::new(FILES_VIEW)))?;
        }
        link_entries(&own, Path::new(cover), root, &view, &|path| path == Path::new(FILES_VIEW))?;
    }
    // A relative link of the node, such as /etc/os-release, may lead out of its directory.
    let is_cover = |path: &Path| covers.iter().any(|cover| path == Path::new(cover));
    if covers.is_empty() { Ok(()) } else { link_entries(&of_node, root, &view, root, &is_cover) }
}

/// `tree` has some of the node's directories. Gives `directory` in it, and those below that, a link for each entry that it lacks.
/// The task sees the tree at `seen_at`, and the entries below `target`.
fn link_entries(
    tree: &Path,
    directory: &Path,
    seen_at: &Path,
    target: &Path,
    is_mount_point: &dyn Fn(&Path) -> bool,
) -> io::Result<()> {
    // The agent can read everything. The task must not learn names that its user could not list.
    let is_public = fs::metadata(directory).is_ok_and(|found| found.is_dir() && found.mode() & 0o005 == 0o005);
    if !is_public || is_mount_point(directory) {
        return Ok(());
    }
    let to_root: PathBuf = below(seen_at, directory).components().skip(1).map(|_| Component::ParentDir).collect();
    for entry in directory.read_dir()? {
        let path = entry?.path();
        let own = below(tree, &path);
        match symlink(below(&to_root, &below(target, &path)), &own) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            Err(_) if own.symlink_metadata()?.is_dir() => link_entries(tree, &path, seen_at, target, is_mount_point)?,
            _ => {}
        }
    }
    Ok(())
}

/// The absolute `path` in a tree whose root is `root`.
fn below(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cover_links_to_the_entries_of_the_node_that_anybody_may_list() {
        let [node, tree] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let (cover, tree) = (node.path().join("etc"), tree.path());
        let own = below(tree, &cover);
        for (directory, names) in
            [(&cover, ["hosts", "app/a", "app/b", "keys/a"]), (&own, ["mine", "app/a", "new/a", "keys/b"])]
        {
            for path in names.map(|name| directory.join(name)) {
                create_directory(path.parent().unwrap()).unwrap();
                fs::write(path, "").unwrap();
            }
        }
        fs::set_permissions(cover.join("keys"), Permissions::from_mode(0o711)).unwrap();
        link_entries(tree, &cover, Path::new("/"), Path::new("/view"), &|_| false).unwrap();
        let links = ["hosts", "app", "app/a", "app/b", "keys/a"].map(|name| own.join(name).is_symlink());
        assert_eq!(links, [true, false, false, true, false]);
        let up = "../".repeat(cover.components().count());
        assert_eq!(own.join("app/b").read_link().unwrap(), Path::new(&format!("{up}view{}/app/b", cover.display())));
    }
}
