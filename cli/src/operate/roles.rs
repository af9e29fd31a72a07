//! `drover roles`: how the cluster is shared between apps, jobs and frameworks. Also available as `drover quota`.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Format, KeyValueList, Listing, StatusDot, Style, Table};
use crate::{names, text};
use drover_api::drover::{CustomAmount, QuotaAmounts, QuotaChanges, Resources, Role, RoleRequest, Roles, RolesRequest};
use drover_api::routes;

/// The resources of a quota: the names that users write, and the one in the API.
const RESOURCES: [(&[&str], &str); 4] =
    [(&["cpus", "cpu"], "cpus"), (&["mem", "memory"], "memBytes"), (&["disk"], "diskBytes"), (&["gpus", "gpu"], "gpus")];

#[derive(Debug, clap::Args)]
pub(crate) struct RolesArgs {
    #[command(subcommand)]
    command: Option<RolesCommand>,
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum RolesCommand {
    /// List all roles with their shares and quotas; the default
    #[command(
        visible_alias = "ls",
        after_help = "\
SHARE is the largest of the shares of CPUs, memory, disk, GPUs and custom resources. Free resources go to the role with the smallest share, divided by its
weight. A role includes its subroles: eng/web is part of eng.

Examples:
  drover roles
  drover roles list -o wide     with disk, GPUs, offers and reservations"
    )]
    List,
    /// Show one role with its apps and frameworks
    #[command(after_help = "\
Examples:
  drover roles show eng
  drover roles show eng/web -o json")]
    Show {
        /// Its name, or the start of it
        role: String,
    },
    /// Set the weight and the quota of a role, which need not exist yet
    #[command(after_help = "\
Resources that are not named keep their guarantee and limit. Only roles without a parent have a quota, which includes their subroles.

Examples:
  drover roles set eng --weight 2                           twice the share of a role with weight 1
  drover quota set eng --limit cpus=10,mem=20G
  drover quota set eng --guarantee cpus=4 --limit mem=none  the memory is not limited any more")]
    Set {
        /// Its complete name
        role: String,
        /// Its share relative to the other roles with the same parent
        #[arg(long, value_name = "NUMBER", value_parser = read_number, required_unless_present_any = ["guarantee", "limit"])]
        weight: Option<f64>,
        /// What other roles leave to it: cpus=4,mem=8G,disk=1T,gpus=1. RESOURCE=none removes one, none all
        #[arg(long, value_name = "RESOURCE=AMOUNT,…", value_parser = read_amounts)]
        guarantee: Option<QuotaChanges>,
        /// The most that it may use, in the same format
        #[arg(long, value_name = "RESOURCE=AMOUNT,…", value_parser = read_amounts)]
        limit: Option<QuotaChanges>,
        /// Accept guarantees that exceed the cluster, and limits below the current use
        #[arg(long)]
        force: bool,
    },
    /// Remove the quota of a role: its guarantees and its limits
    #[command(
        visible_aliases = ["remove", "rm"],
        after_help = "\
Examples:
  drover quota remove eng
  drover roles remove-quota eng

Its weight stays."
    )]
    RemoveQuota {
        /// Its complete name
        role: String,
    },
}

/// `drover roles …`.
pub(crate) async fn run(context: &CommandContext, args: RolesArgs) -> Result<Exit, Failure> {
    match args.command {
        None | Some(RolesCommand::List) => list(context).await,
        Some(RolesCommand::Show { role }) => show(context, &role).await,
        Some(RolesCommand::Set { role, weight, guarantee, limit, force }) => {
            let current = match [&guarantee, &limit].into_iter().flatten().any(QuotaChanges::is_empty) {
                true => context.client.read(routes::ListRoles::at()).await?.roles.into_iter().find(|known| known.name == role),
                false => None,
            };
            let current = current.unwrap_or_default();
            let complete = |changes: Option<QuotaChanges>, amounts| match changes {
                Some(changes) if changes.is_empty() => removal_of(amounts),
                changes => changes.unwrap_or_default(),
            };
            let (guarantee, limit) = (complete(guarantee, &current.guarantee), complete(limit, &current.limit));
            set(context, RoleRequest { role, weight, guarantee, limit }, force).await
        }
        Some(RolesCommand::RemoveQuota { role }) => {
            let role = names::exact_role(&context.client, &role).await?;
            let (guarantee, limit) = (removal_of(&role.guarantee), removal_of(&role.limit));
            set(context, RoleRequest { role: role.name, weight: None, guarantee, limit }, false).await
        }
    }
}

async fn list(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListRoles::at()).await?;
    let Roles { roles, .. } = reply.decode()?;
    let screen = &context.screen;
    let listing = Listing {
        kind: "roles",
        names: roles.iter().map(|role| role.name.clone()).collect(),
        table: table(&roles, screen.format == Format::Wide),
        items: reply.items("roles"),
        empty: "No roles: there are neither apps nor jobs nor frameworks.",
    };
    screen.list(&listing)?;
    Ok(Exit::Ok)
}

async fn show(context: &CommandContext, text: &str) -> Result<Exit, Failure> {
    let role = names::role(context, text).await?;
    let screen = &context.screen;
    let value = serde_json::json!({"apiVersion": "drover/v1", "role": role});
    screen.object(&value, &role.name, || page(&role, screen.out))?;
    Ok(Exit::Ok)
}

async fn set(context: &CommandContext, role: RoleRequest, force: bool) -> Result<Exit, Failure> {
    let name = role.role.clone();
    let request = RolesRequest { roles: vec![role], force };
    let Roles { roles, .. } = context.client.send(routes::ChangeRoles::at(), &request).await?.decode()?;
    // A role without anything, such as one whose quota was removed, need not be listed.
    let settings =
        roles.iter().find(|role| role.name == name).map_or_else(|| "it has no weight and no quota".to_owned(), settings);
    context.screen.notice(&format!("{name}: {settings}"));
    Ok(Exit::Ok)
}

/// `weight 2, guaranteed cpu 4, at most cpu 10, mem 20G`.
fn settings(role: &Role) -> String {
    let mut parts = vec![format!("weight {}", text::number(role.weight))];
    if !role.guarantee.is_empty() {
        parts.push(format!("guaranteed {}", amounts(&role.guarantee)));
    }
    if !role.limit.is_empty() {
        parts.push(format!("at most {}", amounts(&role.limit)));
    }
    parts.join(", ")
}

/// `cpu 4, mem 8G`.
fn amounts(amounts: &QuotaAmounts) -> String {
    let parts = [
        amounts.cpus.map(|cpus| format!("cpu {}", text::number(cpus))),
        amounts.mem_bytes.map(|bytes| format!("mem {}", text::size(bytes))),
        amounts.disk_bytes.map(|bytes| format!("disk {}", text::size(bytes))),
        amounts.gpus.map(|gpus| format!("gpus {gpus}")),
    ];
    let custom = amounts.custom.iter().map(|(name, amount)| format!("{name} {}", text::number(*amount)));
    parts.into_iter().flatten().chain(custom).collect::<Vec<_>>().join(", ")
}

/// The same without amounts of zero.
fn resources(resources: &Resources) -> String {
    amounts(&QuotaAmounts {
        cpus: Some(resources.cpus).filter(|cpus| *cpus > 0.0),
        mem_bytes: Some(resources.mem_bytes).filter(|bytes| *bytes > 0),
        disk_bytes: Some(resources.disk_bytes).filter(|bytes| *bytes > 0),
        gpus: Some(resources.gpus).filter(|gpus| *gpus > 0),
        custom: resources.custom.iter().filter_map(|(name, amount)| Some((name.clone(), amount.number()?))).collect(),
    })
}

/// Whether the role has reached the limit of a resource, so that it gets no more of it. Many roles may use no GPUs.
fn is_at_limit(role: &Role) -> bool {
    let Some(consumed) = &role.consumed else { return false };
    let limit = &role.limit;
    limit.cpus.is_some_and(|limit| consumed.cpus >= limit)
        || limit.mem_bytes.is_some_and(|limit| consumed.mem_bytes >= limit)
        || limit.disk_bytes.is_some_and(|limit| limit > 0 && consumed.disk_bytes >= limit)
        || limit.gpus.is_some_and(|limit| limit > 0 && consumed.gpus >= limit)
        || limit.custom.iter().any(|(name, limit)| consumed.custom.get(name).and_then(CustomAmount::number) >= Some(*limit))
}

fn share(role: &Role) -> String {
    let of = role.share_of.as_ref().map(|resource| format!(" of {resource}")).unwrap_or_default();
    format!("{:.0}%{of}", role.share * 100.0)
}

/// The table of `roles list`.
fn table(roles: &[Role], wide: bool) -> Table {
    let mut headings = vec!["ROLE", "WEIGHT", "SHARE", "CPU", "MEM", "TASKS", "GUARANTEED", "AT MOST"];
    if wide {
        headings.extend(["DISK", "GPUS", "OFFERED", "RESERVED", "APPS", "FRAMEWORKS"]);
    }
    let mut table = Table::new(&headings);
    for role in roles {
        let mut cells = vec![
            role.name.clone(),
            text::number(role.weight),
            share(role),
            text::number(role.used.cpus),
            text::size(role.used.mem_bytes),
            role.tasks.to_string(),
            amounts(&role.guarantee),
            amounts(&role.limit),
        ];
        if wide {
            cells.extend([
                text::size(role.used.disk_bytes),
                role.used.gpus.to_string(),
                resources(&role.offered),
                resources(&role.reserved),
                role.app_count.to_string(),
                role.framework_count.to_string(),
            ]);
        }
        table.row(is_at_limit(role).then_some(StatusDot::Warning), cells);
    }
    table
}

fn page(role: &Role, style: Style) -> String {
    let dot = if is_at_limit(role) { StatusDot::Warning } else { StatusDot::Good };
    let share = match &role.share_of {
        Some(resource) => format!("{:.0}% of the cluster's {resource}", role.share * 100.0),
        None => "uses nothing".to_owned(),
    };
    let mut out = format!("{} {}  {share}\n", style.dot(dot), role.name);
    let mut list = KeyValueList::default();
    list.line("Parent", role.parent.clone().unwrap_or_default());
    let by = if role.weight_configured { ", set in the configuration of the masters" } else { "" };
    list.line("Weight", format!("{}{by}", text::number(role.weight)));
    list.line("Uses", resources(&role.used));
    list.line("Offered", resources(&role.offered));
    list.line("Reserved", resources(&role.reserved));
    list.line("Guaranteed", amounts(&role.guarantee));
    list.line("At most", amounts(&role.limit));
    let has_quota = !role.guarantee.is_empty() || !role.limit.is_empty();
    list.line("Counted", role.consumed.as_ref().filter(|_| has_quota).map(resources).unwrap_or_default());
    list.line("Tasks", role.tasks.to_string());
    list.line("Apps", text::listed(role.apps.iter().map(String::as_str), role.app_count as usize));
    list.line("Frameworks", text::listed(role.frameworks.iter().map(String::as_str), role.framework_count as usize));
    out.push_str(&list.render());
    out
}

/// The changes that remove all amounts, also those of custom resources.
fn removal_of(amounts: &QuotaAmounts) -> QuotaChanges {
    let names = RESOURCES.iter().map(|(_, key)| *key).chain(amounts.custom.keys().map(String::as_str));
    names.map(|name| (name.to_owned(), None)).collect()
}

/// Reads `cpus=10,mem=20G`; `RESOURCE=none` removes an amount. `none` alone, which removes all, gives no entries.
fn read_amounts(text: &str) -> Result<QuotaChanges, String> {
    if text == "none" {
        return Ok(QuotaChanges::new());
    }
    let mut changes = QuotaChanges::new();
    for part in text.split(',') {
        let (name, value) = part.split_once('=').ok_or("write RESOURCE=AMOUNT, such as cpus=10,mem=20G")?;
        let known = RESOURCES.iter().find(|(names, _)| names.contains(&name.trim()));
        // The leader knows which custom resources there are.
        let key = known.map_or(name.trim(), |(_, key)| key);
        let value = value.trim();
        let amount = match (value, key.ends_with("Bytes")) {
            ("none", _) => None,
            (_, true) => Some(size(value).ok_or_else(|| format!("{value:?} is not a size: write 512M, 20G or 1T"))?),
            (_, false) => Some(read_number(value)?),
        };
        if changes.insert(key.to_owned(), amount).is_some() {
            return Err(format!("{name} is there twice"));
        }
    }
    Ok(changes)
}

/// Reads a finite number. JSON has no others: they would be sent as `null`, which removes an amount.
fn read_number(text: &str) -> Result<f64, String> {
    let number = text.parse::<f64>().ok().filter(|number| number.is_finite());
    number.ok_or_else(|| format!("{text:?} is not a number"))
}

/// The bytes of a size with a unit, `1.5G`.
fn size(text: &str) -> Option<f64> {
    drover_api::units::size(text).filter(|_| text.ends_with(char::is_alphabetic)).map(|bytes| bytes as f64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    fn roles() -> Vec<Role> {
        serde_json::from_value(json!([
            {"name": "eng", "weight": 2.0, "guarantee": {"cpus": 4.0}, "limit": {"cpus": 10.0, "memBytes": 21474836480u64},
             "consumed": {"cpus": 10.0, "memBytes": 8589934592u64}, "used": {"cpus": 8.0, "memBytes": 8589934592u64}, "offered": {"cpus": 2.0},
             "share": 0.3125, "shareOf": "cpus", "tasks": 5, "apps": ["/shop/web"], "appCount": 3},
            {"name": "eng/web", "parent": "eng", "weight": 1.0, "weightConfigured": true, "frameworks": ["render-1"], "frameworkCount": 1},
        ]))
        .unwrap()
    }

    #[test]
    fn roles_are_shown_with_their_quotas() {
        assert_eq!(
            table(&roles(), false).render(PLAIN, true),
            "  ROLE     WEIGHT  SHARE        CPU  MEM  TASKS  GUARANTEED  AT MOST
! eng      2       31% of cpus  8    8G   5      cpu 4       cpu 10, mem 20G
  eng/web  1       0%           0    0B   0      –           –
"
        );
        assert_eq!(
            page(&roles()[0], PLAIN),
            "\
! eng  31% of the cluster's cpus
      Weight: 2
        Uses: cpu 8, mem 8G
     Offered: cpu 2
  Guaranteed: cpu 4
     At most: cpu 10, mem 20G
     Counted: cpu 10, mem 8G
       Tasks: 5
        Apps: /shop/web and 2 more
"
        );
        assert!(page(&roles()[1], PLAIN).contains("Weight: 1, set in the configuration of the masters\n"));
        assert_eq!(settings(&roles()[0]), "weight 2, guaranteed cpu 4, at most cpu 10, mem 20G");
    }

    #[test]
    fn amounts_are_read() {
        let read = read_amounts("cpu=0.5,mem=1.5G,gpus=none,seats=2").unwrap();
        assert_eq!(
            serde_json::to_value(read).unwrap(),
            json!({"cpus": 0.5, "memBytes": 1610612736.0, "gpus": null, "seats": 2.0})
        );
        assert_eq!(read_amounts("none").unwrap().len(), 0);
        for wrong in ["", "10", "mem=512", "mem=G", "cpus=many", "cpus=nan", "mem=1e999G", "cpu=1,cpus=2"] {
            assert!(read_amounts(wrong).is_err(), "{wrong}");
        }
    }
}
