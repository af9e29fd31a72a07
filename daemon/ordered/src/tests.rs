//! Results are compared with the standard library.

use crate::map::LEAF_MAX;
use crate::{BTreeMap, BTreeSet, Collect, Order};
use proptest::collection::vec;
use proptest::prelude::*;
use std::collections as standard;
use std::hash::{BuildHasher, RandomState};
use std::ops::Bound::{Excluded, Included, Unbounded};

/// Evaluates an expression with ours and with theirs.
macro_rules! same {
    ($ours:expr, $theirs:expr, |$it:pat_param| $result:expr) => {{
        let $it = $ours;
        let ours = format!("{:?}", $result);
        let $it = $theirs;
        assert_eq!(ours, format!("{:?}", $result), "{}", stringify!($result));
    }};
}

/// All items. The bits of `ends` choose the end from which each is taken.
fn drain<T>(mut items: impl DoubleEndedIterator<Item = T>, ends: u8) -> Vec<T> {
    (0..).map_while(|step| if ends.rotate_right(step) & 1 == 0 { items.next() } else { items.next_back() }).collect()
}

proptest! {
    #[test]
    fn sorts_are_stable(pairs in vec((0..8u8, any::<u8>()), 0..60)) {
        let (mut ours, mut theirs) = (pairs.clone(), pairs);
        ours.order_by_key(|pair| pair.0);
        theirs.sort_by_key(|pair| pair.0);
        prop_assert_eq!(ours, theirs);
    }

    #[test]
    fn maps_change_alike(steps in vec((0..24, 0..60u8, any::<u8>()), 0..120)) {
        let (mut ours, mut theirs) = (BTreeMap::<u8, u8>::new(), standard::BTreeMap::<u8, u8>::new());
        for (kind, key, value) in steps {
            let run = (key..key + value % 16).map(|key| (key, value));
            let is_chosen = |other: &u8, seen: &mut u8| {
                *seen = seen.wrapping_add(1);
                value.rotate_right(u32::from(other / 3)) & 1 == 0
            };
            match kind {
                0 => same!(&mut ours, &mut theirs, |map| map.remove(&key)),
                1 => same!(&mut ours, &mut theirs, |map| map.remove_entry(&key)),
                2 => same!(&mut ours, &mut theirs, |map| map.pop_first()),
                3 => same!(&mut ours, &mut theirs, |map| map.pop_last()),
                4 => same!(&mut ours, &mut theirs, |map| map.retain(is_chosen)),
                5 => same!(&mut ours, &mut theirs, |map| Vec::from_iter(map.extract_if(.., is_chosen).take(key.into()))),
                6 if value < 64 => same!(&mut ours, &mut theirs, |map| map.clear()),
                7 => same!(&ours, &theirs, |map| map.contains_key(&key).then(|| map[&key])),
                8 => same!(&mut ours, &mut theirs, |map| map.entry(key).and_modify(|old| *old /= 2).or_insert(value)),
                9 => same!(&mut ours, &mut theirs, |map| map.entry(key).or_default()),
                10 => same!(&mut ours, &mut theirs, |map| map.get_mut(&key).map(std::mem::take)),
                11 => same!(&mut ours, &mut theirs, |map| drain(map.iter_mut(), value)),
                12 => same!(&mut ours, &mut theirs, |map| drain(map.values_mut(), value)),
                13 => prop_assert!(ours.iter_mut_from(&key).eq(theirs.range_mut(key..))),
                14 => same!(&mut ours, &mut theirs, |map| map.extend(run.clone())),
                15 | 16 => same!(&mut ours, &mut theirs, |map| map.extend(run.clone().rev())),
                _ => same!(&mut ours, &mut theirs, |map| map.insert(key, value)),
            }
            same!(&ours, &theirs, |map| (map, map.len(), map.is_empty(), map.first_key_value(), map.last_key_value()));
            same!(&ours, &theirs, |map| (map.get(&key), map.get_key_value(&key), map.contains_key(&key)));
        }
    }

    #[test]
    fn maps_are_read_alike(pairs in vec((0..60u8, any::<u8>()), 0..60), from in 0..60u8, width in 1..30u8, ends: u8) {
        let (ours, theirs) = (pairs.iter().copied().collect_map(), standard::BTreeMap::from_iter(pairs));
        same!(&ours, &theirs, |map| (drain(map.iter(), ends), drain(map.keys(), ends), drain(map.values(), ends)));
        same!(&ours, &theirs, |map| (drain(map.clone().into_keys(), ends), drain(map.clone().into_values(), ends)));
        same!(ours.iter(), theirs.iter(), |mut entries| (entries.next(), entries.next_back(), entries.len(), entries.last()));
        for start in [Included(from), Excluded(from), Unbounded] {
            for end in [Included(from), Included(from + width), Excluded(from + width), Unbounded] {
                same!(&ours, &theirs, |map| drain(map.range((start, end)), ends));
            }
        }
        prop_assert_eq!(ours.range(from + width..from).count(), 0);
        let json = serde_json::to_string(&theirs).unwrap();
        prop_assert_eq!(&serde_json::to_string(&ours).unwrap(), &json);
        // This one has other leaves.
        let (read, hasher) = (serde_json::from_str::<BTreeMap<u8, u8>>(&json).unwrap(), RandomState::new());
        prop_assert!(read == ours && read.cmp(&ours).is_eq() && hasher.hash_one(&read) == hasher.hash_one(&ours));
        let other = ours.iter().map(|(key, value)| (*key, !value)).collect_map();
        prop_assert_eq!([other == ours, hasher.hash_one(&other) == hasher.hash_one(&ours)], [ours.is_empty(); 2]);
    }

    #[test]
    fn sets_behave_alike(lists in [vec(0..16u8, 0..12), vec(0..16u8, 0..30)], item in 0..16u8, ends: u8) {
        let (mut ours, mut theirs) = (lists.clone().map(BTreeSet::from_iter), lists.map(standard::BTreeSet::from_iter));
        same!(&ours, &theirs, |[a, b]| (a == b, a.cmp(b), a.partial_cmp(b), a.is_subset(b), a.is_subset(a), a.get(&item), a.is_disjoint(b)));
        same!(&ours, &theirs, |[a, b]| (Vec::from_iter(a.union(b)), Vec::from_iter(a.intersection(b))));
        same!(&ours, &theirs, |[a, b]| (Vec::from_iter(a.difference(b)), Vec::from_iter(a.symmetric_difference(b))));
        same!(&ours, &theirs, |[_, b]| (b.first(), b.last(), drain(b.range(item..), ends), drain(b.clone().into_iter(), ends)));
        same!(&mut ours, &mut theirs, |[a, b]| (a.insert(item), b.remove(&item), a.pop_first(), b.pop_last()));
        same!(&mut ours, &mut theirs, |[a, b]| (a.retain(|it| it % 3 > 0), b.extract_if(.., |it| *it > item).count()));
        let json = serde_json::to_string(&theirs).unwrap();
        prop_assert_eq!(&serde_json::to_string(&ours).unwrap(), &json);
        prop_assert_eq!(serde_json::from_str::<[BTreeSet<u8>; 2]>(&json).unwrap(), ours);
    }
}

#[test]
fn ascending_keys_fill_their_leaves_and_removals_free_them() {
    let mut map = (0..3 * LEAF_MAX).map(|key| (key, ())).collect_map();
    assert_eq!(Vec::from_iter(map.leaves().iter().map(Vec::len)), [LEAF_MAX; 3]);
    map.retain(|key, ()| *key == 0);
    assert!(matches!(map.leaves(), [leaf] if leaf.capacity() < LEAF_MAX));
}

#[test]
fn json_of_other_programs_is_read_alike() {
    for json in [r#"{"2": 1, "1": 2, "2": 3}"#, "[2, 1, 2]", "null", r#"{"x": 1}"#, "[true]"] {
        same!(
            serde_json::from_str::<BTreeMap<u8, u8>>(json),
            serde_json::from_str::<standard::BTreeMap<u8, u8>>(json),
            |read| read
        );
        same!(serde_json::from_str::<BTreeSet<u8>>(json), serde_json::from_str::<standard::BTreeSet<u8>>(json), |read| read);
    }
}
