//! The files with which a container resolves names. As in Docker, each has copies of its own, which it may change.

use drover_core::model::tasks::container::RunOptions;
use drover_core::node::unit::{HOSTS, NAMES_HOSTS};
use std::net::IpAddr;

/// The files of the node that they are made from.
#[derive(Debug)]
pub(super) struct NodeNames {
    hosts: String,
    resolver: String,
    /// The servers that systemd-resolved asks.
    upstream: String,
}

impl NodeNames {
    /// A file that is missing counts as empty. `resolv_conf`: the task's own, with the cluster's resolver. The hosts
    /// beside it lack the names of apps, which only that resolver has.
    pub(super) fn read(resolv_conf: Option<&str>, options: &RunOptions) -> Self {
        let read = |path: &str| String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned();
        let directory = resolv_conf.filter(|_| options.name_servers.is_empty()).and_then(|path| path.rsplit_once('/'));
        // The agent of 0.1.0, which may still run, writes none.
        let hosts = directory.and_then(|(directory, _)| std::fs::read_to_string(format!("{directory}/{NAMES_HOSTS}")).ok());
        Self {
            hosts: hosts.unwrap_or_else(|| read(HOSTS)),
            resolver: read(resolv_conf.unwrap_or("/etc/resolv.conf")),
            upstream: read("/run/systemd/resolve/resolv.conf"),
        }
    }

    /// The content of `/etc/hosts`. `own`: the address and the name of the container. In a network of its own, the
    /// node's loopback addresses would mean the container.
    pub(super) fn hosts(&self, options: &RunOptions, own: Option<(IpAddr, &str)>, has_own_network: bool) -> String {
        let is_kept =
            |line: &&str| !has_own_network || address(line.split_whitespace().next()).is_some_and(|ip| !ip.is_loopback());
        let localhost = has_own_network.then(|| "127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback".to_owned());
        let added = options.hosts.iter().map(|(address, name)| (*address, name.as_str())).chain(own);
        let added = added.map(|(address, name)| format!("{address} {name}"));
        let of_node = self.hosts.lines().filter(is_kept).map(str::to_owned);
        localhost.into_iter().chain(added).chain(of_node).map(|line| line + "\n").collect()
    }

    /// The content of `/etc/resolv.conf`. `of_bridge`: the configured name servers, if the container has a network of its own.
    /// Then it can only use those of the node that are neither on a loopback address nor IPv6.
    pub(super) fn resolver(&self, options: &RunOptions, of_bridge: Option<&[IpAddr]>) -> String {
        let usable = |text: &str| -> Vec<String> {
            let is_usable = |server: &&str| {
                of_bridge.is_none() || address(Some(server)).is_some_and(|ip| ip.is_ipv4() && !ip.is_loopback())
            };
            values(text, "nameserver").filter(is_usable).map(str::to_owned).collect()
        };
        let texts = |servers: &[IpAddr]| servers.iter().map(IpAddr::to_string).collect();
        let choices: [Vec<String>; 4] = [
            texts(&options.name_servers),
            texts(of_bridge.unwrap_or_default()),
            usable(&self.resolver),
            usable(&self.upstream),
        ];
        let servers = choices.into_iter().find(|servers| !servers.is_empty()).unwrap_or_default();
        let mut lines: Vec<String> = servers.iter().map(|server| format!("nameserver {server}\n")).collect();
        for (keywords, own) in [(&["domain", "search"][..], &options.search_domains), (&["options"], &options.dns_options)] {
            if own.is_empty() {
                let has_keyword = |line: &&str| line.split_whitespace().next().is_some_and(|first| keywords.contains(&first));
                lines.extend(self.resolver.lines().filter(has_keyword).map(|line| format!("{line}\n")));
            } else {
                lines.push(format!("{} {}\n", keywords[keywords.len() - 1], own.join(" ")));
            }
        }
        lines.concat()
    }
}

fn address(text: Option<&str>) -> Option<IpAddr> {
    text?.parse().ok()
}

/// The first value of each line that starts with `keyword`.
fn values<'a>(text: &'a str, keyword: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines()
        .map(str::split_whitespace)
        .filter_map(move |mut words| words.next().filter(|first| *first == keyword).and(words.next()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node() -> NodeNames {
        NodeNames {
            hosts: "127.0.1.1 n1\n10.0.0.2 n2\n".into(),
            resolver: "# stub\nnameserver 127.0.0.53\noptions edns0\nsearch a.example\n".into(),
            upstream: "nameserver fd00::1\nnameserver 10.0.0.53\n".into(),
        }
    }

    #[test]
    fn a_container_only_gets_name_servers_that_it_can_reach() {
        let rest = "search a.example\noptions edns0\n";
        let configured = ["172.27.64.1".parse().unwrap()];
        for (of_bridge, expect) in [(None, "127.0.0.53"), (Some(&[][..]), "10.0.0.53"), (Some(&configured), "172.27.64.1")] {
            assert_eq!(node().resolver(&RunOptions::default(), of_bridge), format!("nameserver {expect}\n{rest}"));
        }
        let own =
            RunOptions { name_servers: vec![[1, 1, 1, 1].into()], search_domains: vec!["b".into()], ..RunOptions::default() };
        assert_eq!(node().resolver(&own, Some(&configured)), "nameserver 1.1.1.1\nsearch b\noptions edns0\n");
    }

    #[test]
    fn in_a_network_of_its_own_the_loopback_names_of_the_node_are_left_out() {
        let options = RunOptions { hosts: vec![([10, 0, 0, 9].into(), "db".into())], ..RunOptions::default() };
        assert_eq!(node().hosts(&options, None, false), "10.0.0.9 db\n127.0.1.1 n1\n10.0.0.2 n2\n");
        let own = node().hosts(&options, Some(([172, 27, 64, 2].into(), "web")), true);
        assert_eq!(own.lines().skip(2).collect::<Vec<_>>(), ["10.0.0.9 db", "172.27.64.2 web", "10.0.0.2 n2"]);
    }
}
