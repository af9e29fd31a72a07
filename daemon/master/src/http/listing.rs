//! The query parameters that all lists support: `search`, `state`, `order`, `offset` and `limit`. Lists are searched and sorted as references to
//! the state; only the selected items are converted to API types.

use super::problem::ProblemResponse;
use drover_api::drover::{ListCounts, ValidationError};
use itertools::Itertools;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum value of `limit`.
const LIMIT_MAX: usize = 1000;

/// Maximum length of `search`, in bytes.
const SEARCH_BYTES_MAX: usize = 256;

/// An item of a list.
pub(crate) trait Listed {
    /// The states that an item can have, worst first. The order `trouble` sorts by them.
    const STATES: &'static [&'static str];

    /// The fields that the list can be sorted by, besides `trouble` and `name`.
    const ORDERS: &'static [&'static str];

    /// Its state, one of [`STATES`](Listed::STATES).
    fn state(&self) -> &'static str;

    /// Its name.
    fn name(&self) -> &str;

    /// Its unique id: the name, unless several items can have the same one.
    fn id(&self) -> &str {
        self.name()
    }

    /// Whether `search` is a part of the item's name or of another text that users know it by. Compare with [`contains`].
    fn matches(&self, search: &str) -> bool;

    /// Compares two items by a field of [`ORDERS`](Listed::ORDERS).
    fn compare(&self, other: &Self, order: &str) -> Ordering;
}

/// Whether `text` contains `part`, ignoring ASCII case.
pub(crate) fn contains(text: &str, part: &str) -> bool {
    part.is_empty() || text.as_bytes().windows(part.len()).any(|window| window.eq_ignore_ascii_case(part.as_bytes()))
}

/// The parsed parameters. Without `order` and `limit`, the selected items keep their original order. With `limit` but without
/// `order`, the worst come first.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ListQuery {
    search: String,
    states: Vec<&'static str>,
    order: Option<Order>,
    offset: usize,
    limit: Option<usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Order {
    by: By,
    is_reversed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum By {
    State,
    Name,
    Field(&'static str),
}

impl ListQuery {
    /// Reads the parameters of a list. Ignores others.
    ///
    /// # Errors
    /// All invalid parameters, with the path `/query/NAME`.
    pub(crate) fn read<T: Listed>(parameters: &[(String, String)]) -> Result<Self, ProblemResponse> {
        let mut query = Self::default();
        let mut errors = Vec::new();
        for (name, value) in parameters {
            let read = match name.as_str() {
                "search" if value.len() > SEARCH_BYTES_MAX => Err(format!("must not be longer than {SEARCH_BYTES_MAX} bytes")),
                "search" => {
                    query.search.clone_from(value);
                    Ok(())
                }
                "state" => one_of(T::STATES, value).map(|state| query.states.push(state)),
                "order" => read_order::<T>(value).map(|order| query.order = Some(order)),
                "offset" => {
                    value.parse().map(|offset| query.offset = offset).map_err(|_| "must be a whole number from 0".to_owned())
                }
                "limit" => match value.parse() {
                    Ok(limit @ 1..=LIMIT_MAX) => {
                        query.limit = Some(limit);
                        Ok(())
                    }
                    _ => Err(format!("must be a number from 1 to {LIMIT_MAX}")),
                },
                _ => Ok(()),
            };
            errors.extend(read.err().map(|message| ValidationError { path: format!("/query/{name}"), message }));
        }
        if query.limit.is_some() {
            query.order.get_or_insert(Order { by: By::State, is_reversed: false });
        }
        if errors.is_empty() { Ok(query) } else { Err(ProblemResponse::invalid(errors)) }
    }

    /// Selects up to `limit` items, the worst first.
    pub(crate) fn worst(limit: usize) -> Self {
        Self { order: Some(Order { by: By::State, is_reversed: false }), limit: Some(limit), ..Self::default() }
    }

    /// Whether the list is sorted by a field of [`ORDERS`](Listed::ORDERS).
    pub(crate) fn is_by_field(&self) -> bool {
        self.order.is_some_and(|order| matches!(order.by, By::Field(_)))
    }

    /// As [`select`](Self::select), from items that are already sorted by their state (as position in [`Listed::STATES`]) and
    /// then by name. `K` is the name, or a type with the same order. The time depends on `offset` and `limit`, not on the
    /// number of items. `None` if the query has no `limit`, searches for a text or has another order.
    pub(crate) fn select_sorted<'a, T: Listed, K>(
        &self,
        by_state: &'a BTreeMap<usize, BTreeSet<K>>,
    ) -> Option<(Vec<&'a K>, ListCounts)> {
        let order = Order { by: By::State, is_reversed: false };
        let limit = self.limit.filter(|_| self.order == Some(order) && self.search.is_empty())?;
        let states = || by_state.iter().map(|(rank, items)| (T::STATES[*rank], items));
        let matched =
            || states().filter(|(state, _)| self.states.is_empty() || self.states.contains(state)).map(|(_, items)| items);
        let number = |items: usize| u32::try_from(items).unwrap_or(u32::MAX);
        let counts = ListCounts {
            total: number(states().map(|(_, items)| items.len()).sum()),
            matched: number(matched().map(BTreeSet::len).sum()),
            states: states().map(|(state, items)| (state.to_owned(), number(items.len()))).collect(),
        };
        Some((matched().flatten().skip(self.offset).take(limit).collect_vec(), counts))
    }

    /// Returns the items for the response, and the number of all items by state.
    pub(crate) fn select<T: Listed>(&self, items: impl IntoIterator<Item = T>) -> (Vec<T>, ListCounts) {
        let mut in_state = vec![0_u32; T::STATES.len()];
        let mut found: Vec<(usize, T)> = Vec::new();
        let mut rank = 0;
        for item in items {
            let state = item.state();
            // Most items have the same state as the one before.
            if T::STATES[rank] != state {
                rank = T::STATES.iter().position(|known| *known == state).expect("STATES lists every state");
            }
            in_state[rank] += 1;
            if (self.states.is_empty() || self.states.contains(&state)) && item.matches(&self.search) {
                found.push((rank, item));
            }
        }
        let counts = ListCounts {
            total: in_state.iter().sum(),
            matched: u32::try_from(found.len()).unwrap_or(u32::MAX),
            states: T::STATES.iter().zip(in_state).filter(|(_, n)| *n > 0).map(|(state, n)| ((*state).to_owned(), n)).collect(),
        };
        let end = self.limit.map_or(found.len(), |limit| self.offset.saturating_add(limit).min(found.len()));
        if let Some(order) = self.order {
            // Only the first `end` items are sorted, out of possibly a hundred thousand.
            if 0 < end && end < found.len() {
                found.select_nth_unstable_by(end - 1, |a, b| order.compare(a, b));
            }
            found[..end].sort_unstable_by(|a, b| order.compare(a, b));
        }
        (found.into_iter().take(end).skip(self.offset).map(|(_, item)| item).collect_vec(), counts)
    }
}

impl Order {
    fn compare<T: Listed>(self, (a_rank, a): &(usize, T), (b_rank, b): &(usize, T)) -> Ordering {
        let order = match self.by {
            By::State => a_rank.cmp(b_rank),
            By::Name => a.name().cmp(b.name()),
            By::Field(field) => a.compare(b, field),
        };
        let order = if self.is_reversed { order.reverse() } else { order };
        // Without the id, two items with the same name could change places from one page to the next.
        order.then_with(|| a.name().cmp(b.name())).then_with(|| a.id().cmp(b.id()))
    }
}

fn read_order<T: Listed>(text: &str) -> Result<Order, String> {
    let word = text.strip_prefix('-');
    let by = match word.unwrap_or(text) {
        "trouble" => By::State,
        "name" => By::Name,
        field => By::Field(one_of(T::ORDERS, field).map_err(|_| {
            let known = [&["trouble", "name"], T::ORDERS].concat().join(", ");
            format!("must be one of {known}, with a - before it for the reverse")
        })?),
    };
    Ok(Order { by, is_reversed: word.is_some() })
}

fn one_of(known: &[&'static str], word: &str) -> Result<&'static str, String> {
    known.iter().find(|known| **known == word).copied().ok_or_else(|| format!("must be one of {}", known.join(", ")))
}

/// The number of items, as most responses have it.
pub(crate) fn count<T>(items: impl Iterator<Item = T>) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Clone, Copy, PartialEq)]
    struct Item(&'static str, &'static str, u32);

    impl Listed for Item {
        const STATES: &'static [&'static str] = &["bad", "busy", "good"];
        const ORDERS: &'static [&'static str] = &["size"];

        fn state(&self) -> &'static str {
            self.1
        }

        fn name(&self) -> &str {
            self.0
        }

        fn matches(&self, search: &str) -> bool {
            contains(self.0, search)
        }

        fn compare(&self, other: &Self, _: &str) -> Ordering {
            self.2.cmp(&other.2)
        }
    }

    const ITEMS: [Item; 5] =
        [Item("web", "good", 3), Item("db", "bad", 1), Item("Web2", "busy", 2), Item("api", "good", 2), Item("cron", "bad", 9)];

    fn parameters(query: &str) -> Vec<(String, String)> {
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn a_list_is_searched_ordered_and_cut() {
        for (query, names, matched) in [
            ("", "web db Web2 api cron", 5),
            ("app=/x", "web db Web2 api cron", 5),
            ("limit=9", "cron db Web2 api web", 5),
            ("limit=2", "cron db", 5),
            ("limit=2&offset=1", "db Web2", 5),
            ("limit=2&offset=4", "web", 5),
            ("limit=2&offset=99", "", 5),
            ("offset=3", "api cron", 5),
            ("order=name", "Web2 api cron db web", 5),
            ("order=-name&limit=1", "web", 5),
            ("order=-trouble", "api web Web2 cron db", 5),
            ("order=size", "db Web2 api web cron", 5),
            ("order=-size&limit=3", "cron web Web2", 5),
            ("search=wEB", "web Web2", 2),
            ("search=web&state=good", "web", 1),
            ("state=good&state=busy&limit=2", "Web2 api", 3),
            ("search=nothing", "", 0),
        ] {
            let query = parameters(query);
            let (selected, counts) = ListQuery::read::<Item>(&query).unwrap().select(ITEMS);
            let selected: Vec<&str> = selected.iter().map(|item| item.0).collect();
            assert_eq!((selected.join(" ").as_str(), counts.matched), (names, matched), "{query:?}");
            let states: Vec<(&str, u32)> = counts.states.iter().map(|(state, count)| (state.as_str(), *count)).collect();
            assert_eq!((counts.total, states), (5, vec![("bad", 2), ("busy", 1), ("good", 2)]), "{query:?}");
        }
    }

    /// An item whose name and state others have too.
    #[derive(Debug, Clone, Copy)]
    struct Twin(&'static str);

    impl Listed for Twin {
        const STATES: &'static [&'static str] = &["up"];
        const ORDERS: &'static [&'static str] = &[];

        fn state(&self) -> &'static str {
            "up"
        }

        fn name(&self) -> &str {
            "n1"
        }

        fn id(&self) -> &str {
            self.0
        }

        fn matches(&self, _: &str) -> bool {
            true
        }

        fn compare(&self, _: &Self, _: &str) -> Ordering {
            Ordering::Equal
        }
    }

    #[test]
    fn items_with_the_same_name_are_on_one_page_each() {
        let page = |offset: usize| {
            let query = ListQuery::read::<Twin>(&parameters(&format!("limit=1&offset={offset}"))).unwrap();
            query.select(["d", "b", "a", "c"].map(Twin)).0[0].0
        };
        assert_eq!([0, 1, 2, 3].map(page), ["a", "b", "c", "d"]);
    }

    #[test]
    fn sorted_items_are_selected_like_others() {
        let mut by_state: BTreeMap<usize, BTreeSet<&str>> = BTreeMap::new();
        for Item(name, state, _) in ITEMS {
            let rank = Item::STATES.iter().position(|known| *known == state).unwrap();
            by_state.entry(rank).or_default().insert(name);
        }
        let read = |query: &str| ListQuery::read::<Item>(&parameters(query)).unwrap();
        for query in
            ["limit=9", "limit=2&offset=1", "limit=2&offset=99", "limit=2&state=good&state=busy", "limit=1&offset=1&state=bad"]
        {
            let (names, counts) = read(query).select_sorted::<Item, _>(&by_state).unwrap();
            let (items, expect) = read(query).select(ITEMS);
            let expect = (items.iter().map(|item| item.0).collect::<Vec<_>>(), expect);
            assert_eq!((names.into_iter().copied().collect(), counts), expect, "{query}");
        }
        for query in ["", "limit=2&search=web", "limit=2&order=name", "limit=2&order=-trouble"] {
            assert_eq!(read(query).select_sorted::<Item, _>(&by_state), None, "{query}");
        }
    }

    #[test]
    fn all_invalid_parameters_are_reported() {
        let query = parameters("limit=0&offset=-1&order=colour&state=worst&search=x&other=1");
        let error = ListQuery::read::<Item>(&query).unwrap_err();
        let paths: Vec<&str> = error.problem.validation_errors.iter().map(|error| error.path.as_str()).collect();
        assert_eq!(paths, ["/query/limit", "/query/offset", "/query/order", "/query/state"]);
        assert_eq!(error.problem.validation_errors[3].message, "must be one of bad, busy, good");
        for (name, value) in [("limit", "1001".to_owned()), ("search", "x".repeat(SEARCH_BYTES_MAX + 1))] {
            assert!(ListQuery::read::<Item>(&[(name.to_owned(), value)]).is_err(), "{name}");
        }
    }
}
