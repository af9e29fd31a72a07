//! Reflinks let a copy of a file share its blocks with the original, so that a copy of a volume costs what has changed. Whether a node has
//! them depends on the file system of its volumes, which its agent examines at its start.

use crate::model::cluster::agent::AgentInfo;

/// Among the [abilities](AgentInfo::abilities) of a node whose volumes are on a file system with reflinks.
pub const REFLINKS: &str = "reflinks";

/// The command that gives the node on which it runs reflinks.
pub const COMMAND: &str = "drover node volume-file SIZE";

/// Maximum number of nodes that [`missing_on`] names.
const NAMED_MAX: usize = 5;

impl AgentInfo {
    /// Whether its volumes are on a file system with reflinks. Earlier releases do not report that.
    pub fn has_reflinks(&self) -> bool {
        self.abilities.contains(REFLINKS)
    }
}

/// The end of every message about something that needs reflinks: that the nodes with these names lack them, and the remedy. Without
/// names, it says that no node has them.
pub fn missing_on<'a>(hosts: impl IntoIterator<Item = &'a str>) -> String {
    let mut hosts: Vec<&str> = hosts.into_iter().collect();
    hosts.sort_unstable();
    hosts.dedup();
    let (lack, place) = match hosts.as_slice() {
        [] => ("no node has reflinks".to_owned(), "on a node"),
        [host] => (format!("{host} has no reflinks"), "there"),
        all if all.len() <= NAMED_MAX => (format!("{} have no reflinks", all.join(", ")), "there"),
        all => (format!("{} and {} more have no reflinks", all[..NAMED_MAX].join(", "), all.len() - NAMED_MAX), "there"),
    };
    format!("{lack}: run `{COMMAND}` {place}, or set services.drover.agent.volumeFile on NixOS")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sentence_names_a_few_nodes_once_and_the_remedy() {
        for (hosts, start) in [
            ("", "no node has reflinks: run `drover node volume-file SIZE` on a node, "),
            ("n1 n1", "n1 has no reflinks: run `drover node volume-file SIZE` there, "),
            ("n2 n1", "n1, n2 have no reflinks: "),
            ("a b c d e f g", "a, b, c, d, e and 2 more have no reflinks: "),
        ] {
            let sentence = missing_on(hosts.split_whitespace());
            assert!(sentence.starts_with(start), "{sentence}");
        }
    }
}
