use super::*;
use crate::decide::services::dns_name;
use crate::model::cluster::network::{NetworkSettings, Scope};
use crate::model::ids::AppId;
use proptest::prelude::*;
use serde_json::json;

mod peers;

const APPS: [&str; 5] = ["/a", "/b", "/shop/db", "/shop/eu/web", "/blog/web"];

fn app(number: usize) -> AppId {
    AppId::parse(APPS[number]).unwrap()
}

fn change((kind, app, number, value): (u8, usize, u8, usize)) -> ServiceChange {
    let (app, task, agent) = (APPS[app], format!("t{app}.{number}"), format!("n{number}"));
    let (address, from) = (format!("10.0.{value}.{number}"), [&[][..], &["/"], &["/shop/eu", "/a"]][value]);
    let change = match kind {
        0 | 1 => json!({"type": "define", "app": app, "definition": {"ports": []}}),
        2 => json!({"type": "remove", "app": app}),
        3 | 4 => {
            json!({"type": "set-instance", "app": app, "task": task, "instance": {"address": address, "ports": [], "state": "ready"}})
        }
        5 => json!({"type": "remove-instance", "app": app, "task": task}),
        6 => json!({"type": "set-node", "agent": agent, "node": {"name": agent, "address": address, "isEdge": value == 0}}),
        7 => json!({"type": "remove-node", "agent": agent}),
        8 => json!({"type": "set-address", "task": task, "address": {"address": address, "scope": app, "reachableFrom": from}}),
        9 => json!({"type": "set-address", "task": task}),
        10 => json!({"type": "set-name", "app": app, "name": (number > 0).then(|| json!({"reachableFrom": from}))}),
        _ => json!({"type": "set-network", "settings": (value > 0).then(NetworkSettings::default)}),
    };
    serde_json::from_value(change).unwrap()
}

/// Returns the number of changes.
fn send(copy: &mut Services, before: &Selection, next: &Selection) -> usize {
    let changes = next.changes_since(before).flat_map(|list| serde_json::from_str::<Vec<ServiceChange>>(list.get()).unwrap());
    changes.map(|change| copy.apply(change)).count()
}

fn reconnect(copy: &mut Services, next: &Selection, parts: &Parts) -> usize {
    let (found, changes) = next.found_in(&Inventory::of(copy), parts);
    changes.into_iter().for_each(|change| copy.apply(change));
    send(copy, &found, next)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn a_node_has_what_it_uses_whatever_it_had_before(
        steps in prop::collection::vec(
            (prop::collection::vec((0..12u8, 0..5usize, 0..3u8, 0..3usize), 0..12), 0..5usize, 0..5usize, any::<[bool; 3]>()),
            1..10,
        )
    ) {
        let (mut all, mut parts, mut copy, mut sent) = <(Services, Parts, Services, Selection)>::default();
        for (changes, asked, running, [is_large, reconnects, has_nodes]) in steps {
            let before = all.clone();
            changes.into_iter().for_each(|numbers| all.apply(change(numbers)));
            prop_assert!(before.changes_to(&all).iter().all(|change| parts.apply(change)));
            let (scope, name) = (Scope::of_app(&app(running)), Topic::app(&dns_name(&app(asked))));
            let needed = Topic::reached_by(&scope).chain(has_nodes.then(Topic::nodes)).collect();
            let interest = Interest { asked: [name.clone()].into(), needed };
            let select = |parts: &Parts| sent.next(parts, Some(&interest), None, if is_large { 0 } else { u64::MAX });
            let (next, of_new_leader) = (select(&parts), select(&Parts::from(&all)));
            if reconnects { reconnect(&mut copy, &next, &parts) } else { send(&mut copy, &sent, &next) };
            sent = next;

            let mut fresh = Services::default();
            send(&mut fresh, &Selection::default(), &of_new_leader);
            prop_assert_eq!(&copy, &fresh);
            prop_assert_eq!(reconnect(&mut fresh, &sent, &parts), 0);
            prop_assert_eq!((copy.apps.get(&app(asked)), copy.network), (all.apps.get(&app(asked)), all.network));
            prop_assert_eq!(copy.topics[&name], all.apps.contains_key(&app(asked)));
            for (task, target) in all.addresses.iter().filter(|(_, it)| scope.may_reach(&it.scope, &it.reachable_from)) {
                prop_assert_eq!(copy.addresses.get(task), Some(target));
            }
            if is_large && !all.nodes.is_empty() {
                prop_assert_eq!(copy.nodes.len(), if has_nodes { all.nodes.len() } else { 0 });
            } else {
                prop_assert_eq!(&Services { topics: Table::default(), ..copy.clone() }, &all);
            }
        }
    }
}

#[test]
fn only_a_node_that_can_ask_loses_what_it_does_not_use_and_only_above_the_bound() {
    let mut parts = Parts::default();
    (0..APPS.len()).map(|app| (0, app, 0, 0)).chain([(6, 0, 0, 1), (6, 0, 1, 1)]).for_each(|it| _ = parts.apply(&change(it)));
    let needed = Topic::reached_by(&Scope::of_app(&app(2))).collect();
    let interest = Interest { asked: [Topic::app("a"), Topic::app("blog").below()].into(), needed };
    let (bytes, mut copy, mut sent) = (parts.whole_copies(), Services::default(), Selection::default());
    for (can_ask, bound, apps) in
        [(false, 0, 5), (true, bytes, 5), (true, bytes - 1, 3), (true, bytes, 3), (true, 2 * bytes, 5)]
    {
        let next = sent.next(&parts, can_ask.then_some(&interest), None, bound);
        let resumed = Inventory::of(&copy).extent().next(&parts, can_ask.then_some(&interest), None, bound);
        assert_eq!(resumed.is_partial, next.is_partial);
        send(&mut copy, &sent, &next);
        assert_eq!((copy.apps.len(), copy.is_partial), (apps, apps < 5), "{bound}");
        sent = next;
    }
}

#[test]
fn a_former_edge_loses_what_only_edges_get() {
    let mut all = Services::default();
    all.apply(change((0, 0, 0, 0)));
    let mut copy = Services { thumbprint: Some("print".into()), ..all.clone() };
    copy.certificates.insert("example.org".into(), 1);
    Arc::make_mut(copy.apps.get_mut(&app(0)).unwrap()).definition.labels.insert("HAPROXY_0_AUTH".into(), "secret".into());
    let parts = Parts::from(&all);
    reconnect(&mut copy, &Selection::default().next(&parts, None, None, 0), &parts);
    assert_eq!(copy, all);
}
