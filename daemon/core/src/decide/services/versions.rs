//! What edges serve while an app has instances of several versions: the union of their routes and host names. Each instance gets the
//! requests that its own version has asked for, at the port and with the protocol of that version. The newest version that has a host name
//! with a path decides about the rest, such as its password.

use super::labels::{InstanceProtocol, Labels, Origin, Rule};
use super::{ServiceDefinition, ServiceInstance, Target};
use crate::model::apps::route::wildcard_of;
use crate::model::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};

/// A rule of an app, and where its requests go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Served<'a> {
    /// The rule.
    pub rule: Rule,
    /// The definition from which it follows.
    pub definition: &'a ServiceDefinition,
    /// Whether that is an earlier one.
    pub is_earlier: bool,
    /// Whether it only has some host names of a port, which lead elsewhere than the port itself.
    pub is_part: bool,
    /// See [`Ways`].
    pub ways: Ways,
}

/// How an edge reaches the instances of one version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Way {
    /// The port, in that version.
    pub target: Target,
    /// The protocol of that port.
    pub protocol: InstanceProtocol,
}

/// The way to each version that takes the requests of a rule. `None` stands for the present version.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ways(BTreeMap<Option<Timestamp>, Way>);

impl Way {
    fn of(rule: &Rule) -> Self {
        Self { target: rule.target, protocol: rule.protocol }
    }
}

impl Ways {
    /// `None`: the instance does not take these requests.
    pub fn to(&self, instance: &ServiceInstance) -> Option<Way> {
        self.0.get(&instance.earlier.as_ref().map(|earlier| earlier.version)).copied()
    }

    /// The protocols of all versions.
    pub fn protocols(&self) -> impl Iterator<Item = InstanceProtocol> {
        self.0.values().map(|way| way.protocol)
    }
}

/// Adds the rules of the earlier definitions to the `rules` of the present one, which come first.
pub fn served(definition: &ServiceDefinition, rules: Vec<Rule>) -> Vec<Served<'_>> {
    let present = |rule, ways| Served { rule, definition, is_earlier: false, is_part: false, ways };
    let own_way = |rule: &Rule| Ways([(None, Way::of(rule))].into());
    if definition.earlier.is_empty() {
        return rules.into_iter().map(|rule| (own_way(&rule), rule)).map(|(ways, rule)| present(rule, ways)).collect();
    }
    let earlier: Vec<_> = definition.earlier.iter().map(|it| (it, Labels::read(&it.definition).rules)).collect();
    let ways_of = |rule: &Rule, host: &str| {
        let all = earlier.iter().map(|(it, rules)| (Some(it.version), rules)).chain([(None, &rules)]);
        let path = rule.paths.first().map_or("/", String::as_str);
        Ways(all.filter_map(|(version, rules)| Some((version, Way::of(rule_for(rules, host, path)?)))).collect())
    };
    let (mut served, mut parts) = (Vec::new(), Vec::new());
    for rule in &rules {
        if rule.is_route() {
            served.extend(rule.hosts.iter().map(|host| present(rule.clone(), ways_of(rule, host))));
            continue;
        }
        let mut ways = own_way(rule);
        for (it, rules) in &earlier {
            let Target::Declared(index) = rule.target else { continue };
            let Some(target) = it.same_ports.get(index).copied().flatten().map(Target::Declared) else { continue };
            let protocol = rules.iter().find(|own| own.target == target).map(|own| own.protocol).unwrap_or_default();
            ways.0.insert(Some(it.version), Way { target, protocol });
        }
        let mut by_ways =
            hosts_by_ways(rule.hosts.iter(), |host| Ways(ways.0.clone().into_iter().chain(ways_of(rule, host).0).collect()));
        let hosts = by_ways.remove(&ways).unwrap_or_default();
        parts.extend(by_ways.into_iter().map(|(ways, hosts)| Served { is_part: true, ..present(part(rule, hosts), ways) }));
        served.push(present(Rule { hosts, ..rule.clone() }, ways));
    }
    served.append(&mut parts);
    for (it, own_rules) in &earlier {
        for rule in own_rules {
            // An earlier rule is no exception to a newer password.
            let is_free = |host: &str, path: &str| {
                let has_it = |other: &Served<'_>| other.rule.hosts.contains(host) && other.rule.paths.contains(path);
                let newer = rule_for(&rules, host, path).or_else(|| rule_for(&rules, &wildcard_of(host)?, path));
                !served.iter().any(has_it) && !newer.is_some_and(|newer| is_protected(definition, newer))
            };
            let hosts = rule.hosts.iter().filter(|host| rule.paths.iter().all(|path| is_free(host, path)));
            for (ways, hosts) in hosts_by_ways(hosts, |host| ways_of(rule, host)) {
                let (rule, is_part) = (part(rule, hosts), !rule.is_route());
                served.push(Served { rule, definition: &it.definition, is_earlier: true, is_part, ways });
            }
        }
    }
    served
}

/// The rule that gets the requests for a host name and a path.
fn rule_for<'a>(rules: &'a [Rule], host: &str, path: &str) -> Option<&'a Rule> {
    let length = |rule: &Rule| rule.paths.iter().filter(|own| path.starts_with(*own)).map(String::len).max();
    let matching = rules.iter().filter(|rule| rule.hosts.contains(host)).filter_map(|rule| Some((length(rule)?, rule)));
    matching.max_by_key(|(length, _)| *length).map(|(_, rule)| rule)
}

fn hosts_by_ways<'a>(
    hosts: impl Iterator<Item = &'a String>,
    ways_of: impl Fn(&str) -> Ways,
) -> BTreeMap<Ways, BTreeSet<String>> {
    let mut by_ways: BTreeMap<Ways, BTreeSet<String>> = BTreeMap::new();
    for host in hosts {
        by_ways.entry(ways_of(host)).or_default().insert(host.clone());
    }
    by_ways
}

/// The rule for some of its host names, without a port of the edges.
fn part(rule: &Rule, hosts: BTreeSet<String>) -> Rule {
    Rule { hosts, service_port: 0, other_port: None, ..rule.clone() }
}

fn is_protected(definition: &ServiceDefinition, rule: &Rule) -> bool {
    let has_password = |index: usize| definition.routes[index].route.options.basic_auth.is_some();
    rule.auth.is_some() || !rule.networks.is_empty() || matches!(rule.origin, Origin::Route(index) if has_password(index))
}
