use super::*;
use crate::model::ids::{AppId, GroupId, JobName, Role};
use proptest::prelude::*;

fn subnet(text: &str) -> Subnet {
    text.parse().unwrap()
}

fn scope(text: &str) -> Scope {
    Scope::resolve(text, &GroupId::root()).unwrap()
}

#[test]
fn subnets_are_parsed_or_rejected_with_the_remedy() {
    for (text, error) in [
        ("10.208.0.0/12", None),
        ("0.0.0.0/0", None),
        ("10.0.0.1/32", None),
        ("10.209.0.0/12", Some("write 10.208.0.0/12")),
        ("10.0.0.0/33", Some("such as")),
        ("10.0.0.0", Some("such as")),
        ("fd00::/8", Some("IPv4")),
    ] {
        match (text.parse::<Subnet>(), error) {
            (Ok(subnet), None) => assert_eq!(serde_json::to_value(subnet).unwrap(), text),
            (Err(BadSubnet(why)), Some(part)) => assert!(why.contains(part), "{text}: {why}"),
            (result, _) => panic!("{text}: {result:?}"),
        }
    }
}

#[test]
fn the_default_range_serves_2048_nodes_with_508_tasks_each() {
    let settings = NetworkSettings::default();
    let last = settings.subnet(2047);
    assert_eq!((settings.subnet_count(), last, last.task_count()), (2048, subnet("10.223.254.0/23"), 508));
    let hosts = [last.router(), last.node(), last.task_address(0), last.task_address(507)].map(|host| host.to_string());
    assert_eq!(hosts, ["10.223.254.1", "10.223.254.2", "10.223.254.3", "10.223.255.254"]);
    assert_eq!([last.node(), Ipv4Addr::new(10, 223, 255, 255)].map(|host| last.task_index(host)), [None, None]);
    let indexes = ["10.223.254.0/23", "10.224.0.0/23", "10.206.0.0/23", "10.208.0.0/24"];
    assert_eq!(indexes.map(|text| settings.subnet_index(subnet(text))), [Some(2047), None, None, None]);
}

#[test]
fn a_range_that_grows_keeps_the_numbers_of_its_subnets_and_the_addresses_of_apps() {
    let with = |range: &str| NetworkSettings { range: subnet(range), ..NetworkSettings::default() };
    let first = NetworkSettings::default();
    let grown = with("10.128.0.0/9").continuing(&with("10.192.0.0/10").continuing(&first).unwrap()).unwrap();
    assert_eq!((grown.subnet(2047), grown.app_range()), (first.subnet(2047), first.app_range()));
    // Each index has another subnet of the range.
    for index in 0..16_384 {
        assert!(grown.range.includes(grown.subnet(index)) && grown.subnet_index(grown.subnet(index)) == Some(index));
    }
    assert_eq!(grown.subnet_index(subnet("10.0.0.0/23")), None);
    assert_eq!(first.continuing(&grown), Some(first));
    assert_eq!([with("10.0.0.0/9"), NetworkSettings { node_prefix: 24, ..grown }].map(|it| it.continuing(&first)), [None; 2]);
    let tiny = with("10.208.0.0/12").continuing(&with("10.208.4.0/22")).unwrap();
    assert_eq!(tiny.app_range(), Some(subnet("10.208.2.0/23")));
}

#[test]
fn a_range_must_be_routable_and_have_a_subnet() {
    for (range, errors) in [("10.0.0.0/8", 0), ("10.0.0.0/23", 0), ("10.0.0.0/24", 1), ("169.254.0.0/24", 2), ("0.0.0.0/0", 5)]
    {
        let found = NetworkSettings { range: subnet(range), ..NetworkSettings::default() }.check();
        assert_eq!(found.len(), errors, "{range}: {found:?}");
    }
}

#[test]
fn a_task_reaches_its_zone_and_those_that_name_it() {
    for (source, target, reachable_from, may) in [
        ("/shop/web", "/shop/data/db", "", true),
        ("/web", "/db", "", true),
        ("/web", "/shop/db", "", false),
        ("/shop/web", "/db", "", false),
        ("/shop", "/shop/db", "", false),
        ("/shop2/web", "/shop/db", "", false),
        ("/ops/backup", "/shop/db", "/ops", true),
        ("/ops/backup", "/shop/db", "/blog /ops/backup", true),
        ("/ops/backup2", "/shop/db", "/ops/backup", false),
        ("/ops/Backup_1", "/shop/db", "/ops/Backup_1", true),
        ("role:shop", "/shop/db", "/shop", false),
        ("role:*", "/db", "", false),
        ("role:spark/a", "role:spark/b", "", true),
        ("role:spark/a", "/shop/db", "role:spark", true),
        ("role:spark", "/shop/db", "/", true),
    ] {
        let allowed: Vec<Scope> = reachable_from.split_whitespace().map(scope).collect();
        assert_eq!(scope(source).may_reach(&scope(target), &allowed), may, "{source} to {target} with {reachable_from}");
    }
}

#[test]
fn scopes_are_resolved_and_have_a_group() {
    let (shop, job) = (GroupId::parse("/shop").unwrap(), JobName::parse("Backup").unwrap());
    for (own, text, group) in [
        (Scope::of_app(&AppId::parse("/shop/data/db").unwrap()), "data/db", "/shop/data"),
        (Scope::of_job(&job, Some(&shop)), "Backup", "/shop"),
        (Scope::of_job(&job, None), "../Backup", "/"),
        (Scope::of_role(&Role::new("a/b")), "role:a/b", "/"),
    ] {
        assert_eq!((Scope::resolve(text, &shop), own.group().as_str()), (Ok(own.clone()), group));
    }
    for text in ["", "../..", "/A/b", "a b", "role:", &"a".repeat(400)] {
        assert!(Scope::resolve(text, &shop).is_err(), "{text}");
    }
}

proptest! {
    /// The model is the list of the free numbers. One that was never used comes before all others.
    #[test]
    fn numbers_are_reused_in_the_order_of_their_release(steps in prop::collection::vec(0..8u32, 0..60)) {
        let (mut numbers, mut unused, mut released) = (Numbers::default(), Vec::from_iter(0..8), Vec::new());
        for number in steps {
            let is_free = unused.contains(&number) || released.contains(&number);
            prop_assert_eq!(numbers.is_free(number), is_free);
            if is_free {
                numbers.take(number);
                unused.retain(|other| *other != number);
                released.retain(|other| *other != number);
            } else {
                numbers.release(number);
                released.push(number);
            }
            let free: Vec<u32> = numbers.free(8).collect();
            prop_assert_eq!(free.len(), unused.len() + released.len());
            prop_assert_eq!(&free[unused.len()..], &released[..]);
            prop_assert_eq!(numbers.used() as usize, 8 - free.len());
        }
    }
}
