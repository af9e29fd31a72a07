//! `drover masters`: the members of the Raft cluster.

use crate::client::calls::Reply;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Listing, StatusDot, Table};
use crate::text;
use drover_api::drover::{LogEnd, Master, MasterRole, Masters, code};
use drover_api::routes;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum MastersCommand {
    /// List all masters with their role in the Raft cluster
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover masters list
  drover masters list -o json"
    )]
    List,
    /// Remove a master from the cluster permanently
    #[command(
        visible_alias = "rm",
        after_help = "\
Examples:
  drover masters remove n3
  drover masters remove n3 --yes     without confirmation"
    )]
    Remove {
        /// Its complete name
        name: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// `drover masters …`.
pub(crate) async fn run(context: &CommandContext, command: MastersCommand) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListMasters::at()).await?;
    match command {
        MastersCommand::List => show(context, &reply),
        MastersCommand::Remove { name, yes } => {
            let masters = reply.decode()?;
            let Some(master) = masters.masters.iter().find(|master| master.name == name) else {
                let known: Vec<&str> = masters.masters.iter().map(|master| master.name.as_str()).collect();
                return Err(Failure::new(Exit::NotFound, format!("there is no master {name:?}"))
                    .because(format!("there are {}", known.join(", ")))
                    .remedy("drover masters list")
                    .code(code::NOT_FOUND));
            };
            let left: Vec<&Master> = masters.masters.iter().filter(|other| other.name != master.name).collect();
            context.confirm(&format!("This removes master {name} permanently (then {})", tolerance(&left)), yes)?;
            let remaining = match context.client.call(routes::RemoveMaster::at(&name)).await {
                // A leader that removes itself may stop before its response is forwarded.
                Err(failure) if failure.code.as_deref() == Some(code::UNKNOWN) => {
                    list_without(context, master).await.ok_or(failure)?
                }
                reply => reply?,
            };
            context.screen.notice(&format!("{name} is removed"));
            show(context, &remaining)
        }
    }
}

/// The list of masters, if it can be read and lacks this one.
async fn list_without(context: &CommandContext, removed: &Master) -> Option<Reply<Masters>> {
    let reply = context.client.call(routes::ListMasters::at()).await.ok()?;
    reply.decode().ok()?.masters.iter().all(|master| master.id != removed.id).then_some(reply)
}

pub(crate) fn show(context: &CommandContext, reply: &Reply<Masters>) -> Result<Exit, Failure> {
    let masters = reply.decode()?;
    let screen = &context.screen;
    let listing = Listing {
        kind: "masters",
        names: masters.masters.iter().map(|master| master.name.clone()).collect(),
        table: table(&masters.masters),
        items: reply.items("masters"),
        empty: "No masters.",
    };
    screen.list(&listing)?;
    if !screen.is_for_programs() && screen.legend {
        let version = match masters.version {
            0 => String::new(),
            version => format!("version {version}; "),
        };
        screen.notice(&format!("term {}; {version}{}", masters.term, tolerance(&masters.masters.iter().collect::<Vec<_>>())));
        if let Some(LogEnd { term, leader, index }) = masters.log_end.filter(|_| context.client.is_stale()) {
            screen.notice(&format!("the log of the master that responded ends at term {term}, leader {leader}, entry {index}"));
        }
        for master in &masters.masters {
            // A single failure does not make a master unresponsive.
            if let Some(reason) = master.reason.as_ref().filter(|_| !master.is_voter() || !master.responds()) {
                screen.notice(&format!(
                    "{} {}: {reason}",
                    master.name,
                    if master.is_voter() { "is unresponsive" } else { "is joining" }
                ));
            }
        }
    }
    Ok(Exit::Ok)
}

/// How many of the responsive masters can fail while a majority of the voters is left.
fn tolerance(masters: &[&Master]) -> String {
    let voters: Vec<_> = masters.iter().filter(|master| master.is_voter()).collect();
    let responsive = voters.iter().filter(|master| master.responds()).count();
    let unresponsive = match voters.len() - responsive {
        0 => String::new(),
        count => format!(", {count} unresponsive,"),
    };
    let count = text::count(voters.len() as u64, "voting master");
    match responsive.saturating_sub(voters.len() / 2 + 1) {
        0 => format!("{count}{unresponsive} cannot lose any"),
        n => format!("{count}{unresponsive} can lose {n}"),
    }
}

/// The table of `masters list`.
fn table(masters: &[Master]) -> Table {
    let mut table = Table::new(&["MASTER", "ROLE", "ADDRESS", "LAG", "SEEN", "DROVER", "SUPPORTS", "ID"]);
    for master in masters {
        let (dot, role) = match master.role {
            MasterRole::Leader => (StatusDot::Good, "leader"),
            MasterRole::Follower if !master.responds() => (StatusDot::Bad, "unresponsive"),
            MasterRole::Follower => (StatusDot::Good, "follower"),
            MasterRole::Learner => (StatusDot::Busy, "joining"),
        };
        table.row(
            Some(dot),
            vec![
                master.name.clone(),
                role.to_owned(),
                master.address.clone(),
                master.lag.map(|lag| lag.to_string()).unwrap_or_default(),
                master
                    .seen_ago_ms
                    .map(|ms| format!("{} ago", text::span_short(i64::try_from(ms).unwrap_or(i64::MAX))))
                    .unwrap_or_default(),
                master.release.clone().unwrap_or_default(),
                master.knows.map(|version| version.to_string()).unwrap_or_default(),
                master.id.to_string(),
            ],
        );
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    #[test]
    fn the_list_shows_leader_and_lag() {
        let masters: Vec<Master> = serde_json::from_value(json!([
            {"id": 1, "name": "m1", "address": "m1:7071", "role": "follower", "lag": 0, "seenAgoMs": 120},
            {"id": 2, "name": "m2", "address": "m2:7071", "role": "leader", "knows": 2, "release": "0.2.0"},
            {"id": 3, "name": "m3", "address": "m3:7071", "role": "follower", "lag": 88, "seenAgoMs": 61000},
        ]))
        .unwrap();
        assert_eq!(
            table(&masters).render(PLAIN, true),
            "  MASTER  ROLE          ADDRESS  LAG  SEEN       DROVER  SUPPORTS  ID
● m1      follower      m1:7071  0    120ms ago  –       –         1
● m2      leader        m2:7071  –    –          0.2.0   2         2
× m3      unresponsive  m3:7071  88   1min ago   –       –         3
"
        );
    }

    #[test]
    fn only_responsive_masters_can_fail() {
        let master = |role: &str, ago: Option<u64>, reason: Option<&str>| -> Master {
            let master = json!({"id": 1, "name": "m", "address": "m:7071", "role": role, "seenAgoMs": ago, "reason": reason});
            serde_json::from_value(master).unwrap()
        };
        let (leader, up) = (master("leader", Some(0), None), master("follower", Some(90), None));
        let (unresponsive, never) = (master("follower", Some(6_000), None), master("follower", None, Some("refused")));
        let (unknown, joining) = (master("follower", None, None), master("learner", Some(1), None));
        for (masters, expected) in [
            (vec![&leader], "1 voting master cannot lose any"),
            (vec![&leader, &up], "2 voting masters cannot lose any"),
            (vec![&leader, &up, &joining], "2 voting masters cannot lose any"),
            (vec![&leader, &up, &unknown], "3 voting masters can lose 1"),
            (vec![&leader, &up, &unresponsive], "3 voting masters, 1 unresponsive, cannot lose any"),
            (vec![&leader, &up, &up, &up, &never], "5 voting masters, 1 unresponsive, can lose 1"),
            (vec![&leader, &unresponsive, &never], "3 voting masters, 2 unresponsive, cannot lose any"),
        ] {
            assert_eq!(tolerance(&masters), expected);
        }
    }
}
