//! The resolv.conf(5) of a task that uses the cluster's resolver.

use crate::model::ids::GroupId;
use itertools::Itertools;
use std::net::Ipv4Addr;

/// musl ignores longer lines.
const LINE_BYTES_MAX: usize = 254;

/// Returns the file for a task of `group`. `domain` is the cluster's, and `of_node` the text of the node's own file.
///
/// Short names are looked up in the group, then in the groups above it, and then in the node's search domains. `ndots` keeps
/// its default whatever the node has, so a name with a dot is looked up as it is first: no app captures or delays `example.org`.
pub fn resolv_conf(resolver: Ipv4Addr, group: &GroupId, domain: &str, of_node: &str) -> String {
    let mut domains = vec![domain.to_owned()];
    for segment in group.as_str().split('/').filter(|segment| !segment.is_empty()) {
        domains.insert(0, format!("{segment}.{}", domains[0]));
    }
    let (mut of_search, mut options) = (Vec::new(), vec!["ndots:1"]);
    for line in of_node.lines() {
        let mut words = line.split_whitespace().take_while(|word| !word.starts_with(['#', ';']));
        match words.next() {
            // The last of these lines counts.
            Some("search" | "domain") => of_search = words.filter(|word| *word != ".").collect_vec(),
            Some("options") => options.extend(words.filter(|word| matches!(*word, "edns0" | "trust-ad"))),
            _ => {}
        }
    }
    let mut search = "search".to_owned();
    for domain in domains.iter().map(String::as_str).chain(of_search) {
        if search.len() + 1 + domain.len() <= LINE_BYTES_MAX && !search.split(' ').skip(1).any(|known| known == domain) {
            search = format!("{search} {domain}");
        }
    }
    format!("nameserver {resolver}\n{search}\noptions {}\n", options.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(group: &str, of_node: &str) -> String {
        resolv_conf(Ipv4Addr::new(10, 208, 0, 1), &GroupId::parse(group).unwrap(), "drover.internal", of_node)
    }

    #[test]
    fn the_groups_come_before_the_domains_of_the_node() {
        let of_node = "domain old\nnameserver 127.0.0.53\nsearch corp.example drover.internal # lan\noptions ndots:5 edns0\n";
        let search = "search eu.shop.drover.internal shop.drover.internal drover.internal corp.example";
        assert_eq!(check("/shop/eu", of_node), format!("nameserver 10.208.0.1\n{search}\noptions ndots:1 edns0\n"));
        assert_eq!(check("/", "search .\n"), "nameserver 10.208.0.1\nsearch drover.internal\noptions ndots:1\n");
    }

    #[test]
    fn the_nearest_groups_stay_if_the_line_is_too_long() {
        let text = check(&"/abcdefghij".repeat(8), "");
        let search = text.lines().nth(1).unwrap();
        assert!(search.len() <= LINE_BYTES_MAX, "{search}");
        assert!(search.starts_with(&format!("search {}drover.internal ", "abcdefghij.".repeat(8))), "{search}");
    }
}
