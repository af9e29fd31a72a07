//! The problems that agents measure: full disks and volumes, a lack of memory, taken ports, and a firewall that leaves tasks no way out.
//! What has no current measurement is a problem too, because it may have any of these.

use super::problem_list::{Kind, Problems, warning};
use super::words::{self, sentence};
use crate::agents::{UsageOfNodes, percent, percent_of};
use drover_api::agent::NodeCondition;
use drover_api::drover::{FileSystem, Severity, SubjectKind, Warning};
use drover_consensus::{Member, Space};
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use drover_core::state::ClusterState;
use itertools::Itertools;

/// A problem that has had its notice ends only this many percent below the limit.
const MARGIN_PERCENT: u64 = 5;

/// File systems reject writes before their last block is used.
const FULL_PERCENT: u64 = 99;

/// Most nodes that a problem names.
const NAMED_MAX: usize = 5;

/// `limit`: the percentage from which a disk or a volume is a problem.
pub(super) fn add(state: &ClusterState, usage: &UsageOfNodes, masters: &[Member], limit: u64, problems: &mut Problems) {
    let is_problem = |percent: u64, key: &dyn Fn() -> String| {
        percent >= limit || (percent + MARGIN_PERCENT >= limit && state.problems.contains_key(&key()))
    };
    let is_full = |host: &str, disk: &FileSystem| is_problem(percent_of(disk), &|| Kind::DiskFull.key(&name_of(host, disk)));
    let mut unreported = Vec::new();
    for (id, agent) in state.agents.iter() {
        let host = agent.info.host.as_str();
        let Some(condition) = usage.condition_of(id) else {
            for kind in [Kind::DiskFull, Kind::NodeCutOff, Kind::PortTaken, Kind::NodeLacksMemory, Kind::NotMeasured] {
                problems.keep_open(kind, Some(host));
            }
            // Any other node has a problem of its own.
            unreported.extend((agent.is_up() && !state.is_awaited(agent)).then_some(host));
            continue;
        };
        for disk in condition.file_systems.iter().filter(|disk| is_full(host, disk)) {
            add_level(problems, Kind::DiskFull, &name_of(host, disk), of_disk(host, disk));
        }
        add_findings(host, condition, problems);
    }
    // An agent measures the directory of the master on its node.
    for master in masters.iter().filter(|master| !state.agents.values().any(|agent| agent.info.host == master.name)) {
        let host = master.name.as_str();
        match master.disk.clone().map(|space| space.map(disk_of_master)) {
            Some(Ok(disk)) if is_full(host, &disk) => {
                let next = Some("On a full disk, a master cannot store the cluster's state. Remove files there.".to_owned());
                let warning = Warning { next, remedy: Some(format!("drover doctor   # on {host}")), ..of_disk(host, &disk) };
                add_level(problems, Kind::DiskFull, &name_of(host, &disk), warning);
            }
            Some(Ok(_)) => {}
            // Without a reason it does not respond, which is a problem of its own, or its release measures nothing.
            unknown => {
                problems.keep_open(Kind::DiskFull, Some(host));
                unknown.and_then(Result::err).iter().for_each(|reason| add_unmeasured(host, reason, problems));
            }
        }
    }
    add_unreported(&unreported, problems);
    for volume in state.volumes.values().filter(|volume| state.is_volume_named(volume)) {
        let key = || Kind::VolumeFull.key(&volume.to_string());
        let (condition, measured) = (usage.condition_of(&volume.agent), usage.of_volume(volume));
        let disk = condition.and_then(|condition| condition.file_systems.iter().find(|disk| disk.has_volumes));
        let own = measured.zip(volume.size).filter(|(measured, size)| is_problem(percent(measured.used_bytes, *size), &key));
        // The margin below the limit is that of the disk. Otherwise a disk within it would keep a volume full that was emptied.
        let warning = match (disk.filter(|disk| is_full(&volume.host, disk)), own) {
            (Some(disk), _) => Warning {
                because: Some(format!("It is on the disk of node {}. {}", volume.host, describe(disk))),
                next: Some("Writes fail when that is full. Free some space there, or use `drover volumes move`.".to_owned()),
                ..of_volume(volume, percent_of(disk), true)
            },
            (None, Some((measured, size))) => Warning {
                because: Some(format!("It uses {} of {}.", words::bytes(measured.used_bytes), words::bytes(size))),
                next: Some(match measured.is_enforced {
                    true => "Writes fail when it is full. Raise its `size`.".to_owned(),
                    false => {
                        "Beyond that it takes the space of others, because its node has no quotas. Raise its `size`.".to_owned()
                    }
                }),
                ..of_volume(volume, percent(measured.used_bytes, size), measured.is_enforced)
            },
            (None, None) => {
                if measured.is_none() {
                    problems.keep_open(Kind::VolumeFull, Some(volume.to_string().as_str()));
                }
                continue;
            }
        };
        add_level(problems, Kind::VolumeFull, &volume.to_string(), warning);
    }
}

fn name_of(host: &str, disk: &FileSystem) -> String {
    format!("{host} {}", disk.path)
}

fn disk_of_master(Space { used_bytes, total_bytes, used_inodes, total_inodes }: Space) -> FileSystem {
    FileSystem { path: "its master's data".to_owned(), has_volumes: false, used_bytes, total_bytes, used_inodes, total_inodes }
}

/// Nodes that are up, and have not reported to this master. After a change of the leader, these are all of them.
fn add_unreported(hosts: &[&str], problems: &mut Problems) {
    let nodes = match hosts {
        [] => return,
        [host] => format!("node {host} has"),
        _ => format!("{} nodes have", hosts.len()),
    };
    let more = if hosts.len() > NAMED_MAX { ", …" } else { "" };
    let unreported = Warning {
        detail: (hosts.len() > 1).then(|| format!("{}{more}", hosts.iter().take(NAMED_MAX).join(", "))),
        because: Some("So it is unknown whether disks or volumes are full there.".to_owned()),
        next: Some("A node reports within seconds after it has connected to a new leader.".to_owned()),
        ..warning(SubjectKind::Cluster, "", Severity::Warning, format!("{nodes} not reported any measurements yet"))
    };
    problems.add_named(Kind::NotMeasured, "", unreported);
}

fn add_unmeasured(host: &str, reason: &str, problems: &mut Problems) {
    let unmeasured = Warning {
        because: Some(sentence(reason)),
        next: Some("It may fill without a warning.".to_owned()),
        remedy: Some(format!("df -h   # on {host}")),
        ..warning(SubjectKind::Node, host, Severity::Warning, format!("node {host} cannot measure a disk or a volume"))
    };
    problems.add_named(Kind::NotMeasured, host, unmeasured);
}

/// That writes fail is a problem of its own, so that it has a notice after the warning.
fn add_level(problems: &mut Problems, kind: Kind, name: &str, warning: Warning) {
    if warning.severity == Some(Severity::Error) {
        problems.keep_open(kind, Some(name));
        problems.add_named(kind, &format!("{name} full"), warning);
    } else {
        problems.add_named(kind, name, warning);
    }
}

fn add_findings(host: &str, condition: &NodeCondition, problems: &mut Problems) {
    condition.unmeasured.iter().for_each(|reason| add_unmeasured(host, reason, problems));
    problems.add(Kind::NodeCutOff, Vec::from_iter(condition.cut_off.as_ref()), |(reason, remedy)| {
        Some(Warning {
            because: Some(sentence(reason)),
            next: Some(format!("On {host}: {remedy}")),
            remedy: Some(format!("drover doctor   # on {host}")),
            ..warning(SubjectKind::Node, host, Severity::Error, format!("the tasks of node {host} have no way out"))
        })
    });
    problems.add(Kind::PortTaken, Vec::from_iter(condition.taken_ports.as_ref()), |ports| {
        Some(Warning {
            because: Some("A program of the node listens there, and gets the clients.".to_owned()),
            next: Some("Stop that program, or give the app another port.".to_owned()),
            remedy: Some(format!("ss -lntup   # on {host}")),
            ..warning(
                SubjectKind::Node,
                host,
                Severity::Error,
                format!("node {host} does not publish ports of its tasks: {ports:.200}"),
            )
        })
    });
    problems.add(Kind::NodeLacksMemory, Vec::from_iter(condition.memory_shortage.as_ref()), |reason| {
        Some(Warning {
            because: Some(sentence(reason)),
            next: Some("The kernel may kill a task within its `mem`. Free memory, or lower [agent.resources] mem.".to_owned()),
            remedy: Some(format!("drover doctor   # on {host}")),
            ..warning(
                SubjectKind::Node,
                host,
                Severity::Warning,
                format!("node {host} has less memory than its tasks have reserved"),
            )
        })
    });
}

fn of_disk(host: &str, disk: &FileSystem) -> Warning {
    let (severity, how) = how_full(percent_of(disk), true);
    Warning {
        because: Some(describe(disk)),
        next: Some(
            "On a full disk, writes fail and no task starts. Remove files and unused images, or move volumes.".to_owned(),
        ),
        remedy: Some(format!("drover nodes show {host}")),
        ..warning(SubjectKind::Node, host, severity, format!("the disk of node {host} is {how}"))
    }
}

fn of_volume(volume: &Volume, percent: u64, is_enforced: bool) -> Warning {
    let (severity, how) = how_full(percent, is_enforced);
    let kind = if matches!(volume.owner, VolumeOwner::App(_)) { SubjectKind::App } else { SubjectKind::Job };
    let remedy = Some(format!("drover volumes show {volume}"));
    Warning {
        remedy,
        volume: Some(volume.to_string()),
        ..warning(kind, volume.owner.as_str(), severity, format!("volume {volume} is {how}"))
    }
}

fn how_full(percent: u64, is_enforced: bool) -> (Severity, &'static str) {
    match percent >= FULL_PERCENT {
        true => (if is_enforced { Severity::Error } else { Severity::Warning }, "full"),
        false => (Severity::Warning, "nearly full"),
    }
}

fn describe(disk: &FileSystem) -> String {
    let (what, free) = match percent(disk.used_bytes, disk.total_bytes) == percent_of(disk) {
        true => ("space", words::bytes(disk.total_bytes.saturating_sub(disk.used_bytes))),
        false => ("inodes", disk.total_inodes.saturating_sub(disk.used_inodes).to_string()),
    };
    format!("The file system of {} has used {} % of its {what}; {free} are free.", disk.path, percent_of(disk))
}
