//! An unpacked image, and the users in it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::error::{At, Error, printable};
use crate::reference::Digest;

/// How many symbolic links one path may pass, as in Linux.
pub(crate) const MAX_LINKS: usize = 40;
/// How much of `/etc/passwd` and `/etc/group` is read.
const MAX_TABLE_BYTES: u64 = 4 << 20;

/// An image in the store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// The digest of its manifest; for an image with an index, that of the manifest for this node's architecture.
    pub digest: Digest,
    /// The merged layers. Its files are shared with other images, so nothing may write to it: use it as the lower layer of an
    /// overlay. Its symbolic links may point anywhere.
    pub root: PathBuf,
    /// The size of its files in bytes, including those that it shares.
    pub size: u64,
    /// How its author wants it to be run.
    pub config: Config,
    /// How many entries of its layers had a user or a group beyond `Settings::id_count`, which became nobody.
    pub files_of_nobody: u64,
    /// The paths of files that have lost their set-user-id bit, for messages. Empty if an earlier release has unpacked it.
    #[serde(default)]
    pub setuid_programs: Vec<String>,
}

/// The defaults for tasks of an image. The values are as the image's author wrote them, and are not checked.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Config {
    /// The program and its first arguments.
    pub entrypoint: Vec<String>,
    /// Further arguments; without an entry point, the program and its arguments.
    pub cmd: Vec<String>,
    /// Variables, as `NAME=value`.
    pub env: Vec<String>,
    /// The working directory. Never empty; it need not exist.
    pub working_dir: Option<String>,
    /// For [`Image::resolve_user`]. Never empty.
    pub user: Option<String>,
    /// Such as `SIGQUIT`, `QUIT` or `3`. Never empty.
    pub stop_signal: Option<String>,
    /// Directories for data.
    pub volumes: Vec<String>,
    /// Such as `80/tcp`.
    pub exposed_ports: Vec<String>,
    /// Descriptions of the image.
    pub labels: BTreeMap<String, String>,
}

/// Who a process runs as. The ids are those inside the image: they are not shifted, and may exceed `Settings::id_count`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// The user.
    pub uid: u32,
    /// The primary group.
    pub gid: u32,
    /// The groups that list the user as a member. Empty if a group was named.
    pub additional_gids: Vec<u32>,
    /// The value for `HOME`; `/` for a user without an entry.
    pub home: String,
}

impl Image {
    /// Looks up `user` or `user:group`, each a name or a number, in the image's `/etc/passwd` and `/etc/group`.
    ///
    /// As in Docker, the empty string is root, and a number needs no entry; its group is then 0.
    ///
    /// # Errors
    /// [`Error::User`] if the image does not have a name.
    pub fn resolve_user(&self, text: &str) -> Result<User, Error> {
        let (user, group) = text.split_once(':').unwrap_or((text, ""));
        let user = if user.is_empty() { "0" } else { user };
        let (passwd, groups) = (self.read_table("etc/passwd")?, self.read_table("etc/group")?);
        let missing = |kind, name, file| Error::User(format!("the image has no {kind} `{}` in {file}", printable(name)));

        let number = user.parse::<u32>().ok();
        let entry = rows(&passwd).find(|(name, id, _)| number.map_or(*name == user, |number| number == *id));
        let uid = entry.as_ref().map(|(_, id, _)| *id).or(number).ok_or_else(|| missing("user", user, "/etc/passwd"))?;
        let (name, fields) = entry.map(|(name, _, fields)| (Some(name), fields)).unwrap_or_default();
        let home = fields.get(2).filter(|home| !home.is_empty()).unwrap_or(&"/").to_string();
        if !group.is_empty() {
            let by_name = || rows(&groups).find(|(name, ..)| *name == group).map(|(_, id, _)| id);
            let gid = group.parse().ok().or_else(by_name).ok_or_else(|| missing("group", group, "/etc/group"))?;
            return Ok(User { uid, gid, additional_gids: Vec::new(), home });
        }
        let gid = fields.first().and_then(|gid| gid.parse().ok()).unwrap_or(0);
        let has_user = |members: &&str| members.split(',').any(|member| Some(member) == name);
        let additional_gids =
            rows(&groups).filter(|(.., rest)| rest.first().is_some_and(has_user)).map(|(_, id, _)| id).collect();
        Ok(User { uid, gid, additional_gids, home })
    }

    /// Where `path` leads for a process whose root is the image. The result is below [`Image::root`], exists, and contains no
    /// symbolic link. `None` if there is no such file.
    pub fn locate(&self, path: &Path) -> Option<PathBuf> {
        locate(&self.root, path)
    }

    /// The text of a file, which is empty unless it is a regular file: opening a FIFO would block.
    fn read_table(&self, path: &str) -> Result<String, Error> {
        let mut bytes = Vec::new();
        if let Some(path) = self.locate(Path::new(path)).filter(|path| path.is_file()) {
            File::open(&path).and_then(|file| file.take(MAX_TABLE_BYTES).read_to_end(&mut bytes)).at(&path)?;
        }
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

/// [`Image::locate`] for any tree.
pub(crate) fn locate(root: &Path, path: &Path) -> Option<PathBuf> {
    let reversed = |path: &Path| path.iter().rev().map(ToOwned::to_owned).collect::<Vec<_>>();
    let (mut inside, mut pending, mut links) = (PathBuf::new(), reversed(path), 0);
    while let Some(name) = pending.pop() {
        match name.as_encoded_bytes() {
            b"/" => inside.clear(),
            b"." => {}
            b".." => _ = inside.pop(),
            _ => {
                let candidate = root.join(&inside).join(&name);
                if !candidate.symlink_metadata().ok()?.is_symlink() {
                    inside.push(name);
                } else if links < MAX_LINKS {
                    links += 1;
                    pending.extend(reversed(&fs::read_link(candidate).ok()?));
                } else {
                    return None;
                }
            }
        }
    }
    Some(root.join(inside))
}

/// The name, the id and the remaining fields of each well-formed line of `/etc/passwd` or `/etc/group`.
fn rows(table: &str) -> impl Iterator<Item = (&str, u32, Vec<&str>)> {
    table.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
        let mut fields = line.trim().split(':');
        Some((fields.next()?, fields.nth(1)?.parse().ok()?, fields.collect()))
    })
}
