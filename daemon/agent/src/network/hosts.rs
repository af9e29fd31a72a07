//! The hosts(5) of a task that uses the cluster's resolver. The C library reads it first, so a machine in it would hide an app.

use drover_core::decide::services::Services;
use drover_core::model::ids::GroupId;
use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// The node's file, and the apps that it would hide.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Hosts {
    text: String,
    /// The node's host name.
    pub(super) node: String,
    /// The group and the name of each such app or numbered instance.
    taken: Vec<(GroupId, String)>,
}

impl Hosts {
    pub(super) fn new(text: String, node: String, services: &Services) -> Self {
        let names = text.lines().flat_map(|line| words(line).skip(1)).chain([node.as_str()]);
        let names: BTreeSet<String> = names.filter(|name| !name.contains('.') && *name != "localhost").map(as_id).collect();
        let mut taken = Vec::new();
        let aliases = services.names.iter().flat_map(|(app, name)| name.aliases.iter().map(move |alias| (alias, app)));
        for (id, app) in services.apps.keys().map(|app| (app, app)).chain(aliases) {
            let own = id.segments().last().unwrap_or_default();
            let count = || services.names.get(app).and_then(|name| name.numbered).unwrap_or(0);
            let is_number = |end: &str| {
                end.strip_prefix('-').is_some_and(|n| n.parse::<u32>().is_ok_and(|it| it < count() && it.to_string() == n))
            };
            let ends = names.range(own.to_owned()..).map_while(|name| name.strip_prefix(own));
            let ends = ends.filter(|end| end.is_empty() || is_number(end));
            taken.extend(ends.map(|end| (app.group(), format!("{own}{end}"))));
        }
        Self { text, node, taken }
    }

    /// The file for a task of `group`. `own`: its address, if it has the node's host name in a network of its own.
    pub(super) fn of_task(&self, group: &GroupId, own: Option<Ipv4Addr>) -> String {
        let is_searched = |other: &GroupId| std::path::Path::new(group.as_str()).starts_with(other.as_str());
        let is_app = |name: &str| self.taken.iter().any(|(other, taken)| is_searched(other) && *taken == as_id(name));
        let own = own.filter(|_| !is_app(&self.node) && self.node != "localhost");
        let is_own = |name: &str| own.is_some() && name.eq_ignore_ascii_case(&self.node);
        let kept = self.text.lines().map(|line| words(line).filter(|word| !is_app(word)).collect::<Vec<&str>>());
        let (of_node, others): (Vec<_>, Vec<_>) =
            kept.filter(|line| line.len() > 1).partition(|line| line.iter().any(|name| is_own(name)));
        // The first name of the node's line is what `hostname -f` prints.
        let full = of_node.first().map(|line| line[1]).filter(|name| name.starts_with(&format!("{}.", self.node)));
        let rest = of_node
            .iter()
            .map(|line| line.iter().copied().filter(|name| !is_own(name) && Some(*name) != full).collect::<Vec<&str>>());
        let lines = rest.chain(others).filter(|line| line.len() > 1).map(|line| line.join(" "));
        let names = full.map_or_else(|| self.node.clone(), |full| format!("{full} {}", self.node));
        lines.chain(own.map(|address| format!("{address} {names}"))).map(|line| line + "\n").collect()
    }
}

/// The address and the names of a line.
fn words(line: &str) -> impl Iterator<Item = &str> {
    line.split('#').next().unwrap_or_default().split_whitespace()
}

/// The resolver finds `my-db` for `My_DB`.
fn as_id(name: &str) -> String {
    name.to_ascii_lowercase().replace('_', "-")
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::AppId;

    #[test]
    fn a_task_gets_the_names_of_the_node_that_hide_neither_an_app_nor_itself() {
        let own = Some(Ipv4Addr::new(10, 208, 0, 3));
        for (app, own, of_node, expect) in [
            ("/shop/eu/db", None, "::2 db.corp DB # old", "::2 db.corp\n"),
            ("/my-db", None, "::2 my_db\n::3 my-db-0 my-db2", "::3 my-db-0 my-db2\n"),
            ("/shop/e/db", None, "::2 db", "::2 db\n"),
            ("/localhost", None, "::1 localhost", "::1 localhost\n"),
            ("/db", own, "::2 n1.corp n1 mail", "::2 mail\n10.208.0.3 n1.corp n1\n"),
            ("/shop/n1", own, "::2 n1", ""),
        ] {
            let services = Services { apps: [(AppId::parse(app).unwrap(), Default::default())].into(), ..Services::default() };
            let hosts = Hosts::new(of_node.to_owned(), "n1".to_owned(), &services);
            assert_eq!(hosts.of_task(&GroupId::parse("/shop/eu").unwrap(), own), expect, "{app}");
        }
    }
}
