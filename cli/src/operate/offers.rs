//! `drover offers`: the resources that the leader offers to frameworks.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Format, Listing, Table};
use crate::text;
use drover_api::drover::{Offer, Offers};
use drover_api::routes;

/// The end of `drover offers --help`.
pub(crate) const AFTER_HELP: &str = "\
The leader rescinds an offer if the framework does not use it in time, or if an app or a job needs the resources.

Examples:
  drover offers
  drover offers -o wide     with ports and ids";

/// `drover offers`.
pub(crate) async fn run(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListOffers::at()).await?;
    let Offers { offers, .. } = reply.decode()?;
    let screen = &context.screen;
    let listing = Listing {
        kind: "offers",
        names: offers.iter().map(|offer| offer.id.clone()).collect(),
        table: table(&offers, screen.format == Format::Wide),
        items: reply.items("offers"),
        empty: "No resources are offered to frameworks.",
    };
    screen.list(&listing)?;
    Ok(Exit::Ok)
}

fn table(offers: &[Offer], wide: bool) -> Table {
    let mut headings = vec!["FRAMEWORK", "ROLE", "NODE", "CPU", "MEM", "DISK", "AGE"];
    if wide {
        headings.extend(["GPUS", "PORTS", "FRAMEWORK ID", "ID"]);
    }
    let mut table = Table::new(&headings);
    for offer in offers {
        let resources = &offer.resources;
        let mut cells = vec![
            offer.framework_name.clone().unwrap_or_else(|| offer.framework.clone()),
            offer.role.clone(),
            offer.node.clone(),
            text::number(resources.cpus),
            text::size(resources.mem_bytes),
            text::size(resources.disk_bytes),
            text::span_short(i64::try_from(offer.age_ms).unwrap_or(i64::MAX)),
        ];
        if wide {
            cells.extend([resources.gpus.to_string(), resources.ports.join(","), offer.framework.clone(), offer.id.clone()]);
        }
        table.row(None, cells);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    #[test]
    fn the_list_shows_what_each_framework_is_offered() {
        let offers: Vec<Offer> = serde_json::from_value(json!([
            {"id": "o1", "framework": "render-0f8fad5bd9cb", "frameworkName": "render", "role": "data", "agent": "a1", "node": "n01",
             "resources": {"cpus": 3.5, "memBytes": 8589934592u64, "diskBytes": 0, "gpus": 0, "ports": ["31000-32000"]}, "ageMs": 4200},
            {"id": "o2", "framework": "storm-7cba8c7c5b4c", "role": "*", "agent": "a2", "node": "n02", "resources": {"cpus": 1.0}, "ageMs": 900},
        ]))
        .unwrap();
        assert_eq!(
            table(&offers, false).render(PLAIN, true),
            "\
FRAMEWORK           ROLE  NODE  CPU  MEM  DISK  AGE
render              data  n01   3.5  8G   0B    4.2s
storm-7cba8c7c5b4c  *     n02   1    0B   0B    900ms
"
        );
        assert!(table(&offers, true).render(PLAIN, false).contains("31000-32000  render-0f8fad5bd9cb  o1\n"));
    }
}
