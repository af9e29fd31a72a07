//! States the price of `standby.failover` when an app gets it.

use crate::views::failovers::price;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;

/// One for each changed app whose price is new or has changed.
pub(super) fn of(state: &ClusterState, commands: &[Command]) -> Vec<String> {
    let changes = commands.iter().flat_map(Command::app_changes);
    let prices = changes.filter_map(|change| {
        let before = state.apps.get(&change.id).and_then(|record| price(&record.app));
        price(change.to.as_ref()?).filter(|price| Some(price) != before.as_ref())
    });
    prices.collect_vec()
}

#[cfg(test)]
mod tests {
    use crate::http::drover::apply::plan_on;
    use crate::http::drover::tests::{NOW, cluster};
    use drover_core::model::time::Millis;
    use serde_json::json;

    #[test]
    fn the_price_is_stated_when_it_is_new() {
        let mut state = cluster(&[]);
        for (second, command, failover, expected) in [
            (0, "a", json!(null), None),
            (1, "a", json!("2min"), Some(["no leader for 2 min,", "at least 2 min 28 s,", "up to 5 min of writes"])),
            (2, "b", json!("2min"), None),
        ] {
            let (volumes, standby) =
                (json!([{"name": "data", "path": "data"}]), json!({"every": "1min", "failover": failover}));
            let body = json!({"apps": [{"id": "/db", "cmd": command, "volumes": volumes, "standby": standby}], "force": true});
            let plan = plan_on(&state, body.to_string().as_bytes(), NOW + Millis::from_secs(second)).unwrap();
            let price = plan.response.warnings.iter().find(|warning| warning.contains("with standby.failover"));
            assert_eq!(price.is_some(), expected.is_some(), "{body}");
            assert!(expected.into_iter().flatten().all(|part| price.unwrap().contains(part)), "{price:?}");
            plan.commands.iter().for_each(|command| assert_eq!(state.apply(command).result, Ok(())));
        }
    }
}
