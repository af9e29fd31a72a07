//! The `resolv.conf` of each task that uses the cluster's resolver (`drover_core::unit::names_directory`).

use drover_core::unit::{NAMES_FILES, RESOLV_CONF};
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

/// The node's own file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct NodeResolver {
    text: String,
    /// Its inode and the time of its last change. The kernel removes the mounts over a file that is replaced.
    pub(super) identity: (u64, i64, i64),
}

impl NodeResolver {
    /// A file that is missing counts as empty.
    pub(super) fn read() -> Self {
        let identity = fs::metadata(RESOLV_CONF).map(|file| (file.ino(), file.ctime(), file.ctime_nsec())).unwrap_or_default();
        Self { text: String::from_utf8_lossy(&fs::read(RESOLV_CONF).unwrap_or_default()).into_owned(), identity }
    }

    /// The search list of a task: its `own` domains, then those of the node.
    pub(super) fn search(&self, own: &[String]) -> String {
        let of_node = self.lines(&["domain", "search"]).last().unwrap_or_default().split_whitespace().skip(1);
        own.iter().map(String::as_str).chain(of_node.filter(|domain| *domain != ".")).collect::<Vec<_>>().join(" ")
    }

    /// The file of a task. Without a `resolver` it is the node's, so that other names resolve.
    pub(super) fn of_task(&self, resolver: Option<Ipv4Addr>, own: &[String]) -> String {
        let Some(resolver) = resolver else { return self.text.clone() };
        let options = self.lines(&["options"]).flat_map(|line| [line, "\n"]);
        format!("nameserver {resolver}\nsearch {}\n{}", self.search(own), options.collect::<String>())
    }

    fn lines<'a>(&'a self, keywords: &'a [&str]) -> impl Iterator<Item = &'a str> {
        self.text.lines().filter(|line| line.split_whitespace().next().is_some_and(|first| keywords.contains(&first)))
    }
}

/// Writes the files of a task. They keep their inodes, so a task that runs sees the new text.
pub(super) fn write(directory: &Path, text: &str) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    fs::set_permissions(directory, Permissions::from_mode(0o755))?;
    for name in NAMES_FILES {
        // Not truncated first: a program that read an empty file would ask 127.0.0.1.
        let mut file = File::options().write(true).create(true).truncate(false).open(directory.join(name))?;
        file.write_all(text.as_bytes())?;
        file.set_len(text.len() as u64)?;
        file.set_permissions(Permissions::from_mode(0o644))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_keeps_the_search_domains_and_the_options_of_its_node() {
        let text = "# stub\nnameserver 127.0.0.53\noptions edns0\ndomain old.example\nsearch a.example .\n";
        let (node, own) = (NodeResolver { text: text.into(), ..NodeResolver::default() }, ["shop.drover.internal".to_owned()]);
        let expected = "nameserver 10.208.0.1\nsearch shop.drover.internal a.example\noptions edns0\n";
        assert_eq!(node.of_task(Some([10, 208, 0, 1].into()), &own), expected);
        assert_eq!(node.of_task(None, &own), text);
    }

    #[test]
    fn a_mounted_file_gets_the_new_text() {
        let directory = tempfile::tempdir().unwrap();
        write(directory.path(), "a longer text").unwrap();
        let mounted = File::open(directory.path().join(NAMES_FILES[0])).unwrap();
        write(directory.path(), "short").unwrap();
        assert_eq!(io::read_to_string(mounted).unwrap(), "short");
    }
}
