//! Finds unknown members of a document, such as `instnaces`: the readers record which members of each object they ask for, and
//! the others are unknown. The APIs of Marathon and Chronos ignore them, as the originals did, and list them in a header; drover's
//! own API rejects them.
//!
//! So a reader asks for all members of an object before it returns, also after an error.

use serde_json::{Map, Value};
use std::cell::{RefCell, RefMut};
use std::collections::BTreeMap;
use std::fmt;

/// An unknown member, or a known one without effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unknown {
    /// Path, `/upgradeStrategy/minimumHealth`.
    pub path: String,
    /// The most similar known name.
    pub near: Option<&'static str>,
    /// Whether it is an error in every API.
    pub(crate) is_rejected: bool,
    /// Why a known member has no effect.
    pub(crate) reason: Option<String>,
}

impl Unknown {
    /// Error message, without the path.
    pub fn why(&self) -> String {
        match (&self.reason, self.near) {
            (Some(reason), _) => reason.clone(),
            (None, Some(near)) => format!("is unknown; did you mean '{near}'?"),
            (None, None) => "is unknown".to_owned(),
        }
    }
}

impl fmt::Display for Unknown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.path, self.why())
    }
}

/// The members that a reader has asked for, by the address of their object in the document.
#[derive(Debug, Default)]
pub(crate) struct Asked(RefCell<BTreeMap<usize, Names>>);

#[derive(Debug, Default)]
struct Names {
    read: Vec<&'static str>,
    /// Accepted without effect, and never suggested.
    ignored: &'static [&'static str],
    rejects_others: bool,
}

impl Asked {
    /// A member of `object`; `None` if it is missing or `null`, or if `object` is of another type.
    pub(crate) fn get<'a>(&self, object: &'a Value, name: &'static str) -> Option<&'a Value> {
        let members = object.as_object()?;
        self.of(members).read.push(name);
        members.get(name).filter(|value| !value.is_null())
    }

    /// Accepts these members of `object` without reading them.
    pub(crate) fn ignore(&self, object: &Value, ignored: &'static [&'static str]) {
        if let Some(members) = object.as_object() {
            self.of(members).ignored = ignored;
        }
    }

    /// Makes unknown members of `object` errors in every API.
    pub(crate) fn reject_others(&self, object: &Value) {
        if let Some(members) = object.as_object() {
            self.of(members).rejects_others = true;
        }
    }

    /// Whether `object` has one of the members that were asked for so far, other than `except`.
    pub(crate) fn has_any(&self, object: &Value, except: &str) -> bool {
        let Some(members) = object.as_object() else { return false };
        let names = self.of(members);
        members.iter().any(|(name, value)| name != except && !value.is_null() && names.read.contains(&name.as_str()))
    }

    /// A copy of `value` without the members that were not asked for, at any depth. An object of which none was asked for is a map, and
    /// keeps them. What means nothing is left out too, so that equal definitions have equal copies: `null`, `[]`, `{}` and a fraction of 0.
    pub(crate) fn known(&self, value: &Value) -> Value {
        match value {
            Value::Array(items) => items.iter().map(|item| self.known(item)).collect(),
            Value::Object(members) => {
                let asked = self.0.borrow();
                let names = asked.get(&address(members));
                let known = members.iter().filter(|(name, _)| names.is_none_or(|names| names.read.contains(&name.as_str())));
                let is_empty =
                    |value: &Value| value.as_array().is_some_and(Vec::is_empty) || value.as_object().is_some_and(Map::is_empty);
                let copies = known.map(|(name, value)| (name.clone(), self.known(value)));
                Value::Object(copies.filter(|(_, value)| !(value.is_null() || names.is_some() && is_empty(value))).collect())
            }
            _ => match value.as_f64() {
                Some(number) if value.is_f64() && number.fract() == 0.0 && number.abs() < 1e15 => (number as i64).into(),
                _ => value.clone(),
            },
        }
    }

    /// All members of `object` that were asked for or ignored.
    #[cfg(test)]
    pub(crate) fn names(&self, object: &Map<String, Value>) -> std::collections::BTreeSet<&'static str> {
        let asked = self.0.borrow();
        asked.get(&address(object)).into_iter().flat_map(|names| names.read.iter().chain(names.ignored)).copied().collect()
    }

    fn of(&self, object: &Map<String, Value>) -> RefMut<'_, Names> {
        RefMut::map(self.0.borrow_mut(), |all| all.entry(address(object)).or_default())
    }
}

fn address(object: &Map<String, Value>) -> usize {
    std::ptr::from_ref(object).addr()
}

/// A search through all documents of one request. The limits apply to all of them together.
#[derive(Debug, Default)]
pub struct Search {
    /// The unknown members that were ignored.
    pub ignored: Vec<Unknown>,
    /// Most similar names of the members compared so far, with the names that they were compared with.
    near: BTreeMap<(String, Vec<&'static str>), Option<&'static str>>,
}

impl Search {
    /// Returns the unknown members of a document that has been read, without those that are `null`. `item` appends an index to a
    /// path.
    pub(crate) fn unknown_in(&mut self, document: &Value, asked: &Asked, item: &dyn Fn(&str, usize) -> String) -> Vec<Unknown> {
        let asked = asked.0.borrow();
        let mut found = Vec::new();
        let (mut root, mut objects) = (Some((String::new(), document)), std::collections::VecDeque::new());
        while let Some((path, object)) = root.take().or_else(|| objects.pop_front()) {
            // Maps such as `env` may have any member.
            let Some((members, names)) = object.as_object().and_then(|members| Some((members, asked.get(&address(members))?)))
            else {
                continue;
            };
            for (name, value) in
                members.iter().filter(|(name, value)| !value.is_null() && !names.ignored.contains(&name.as_str()))
            {
                let path = || format!("{path}/{name}");
                match value {
                    _ if !names.read.contains(&name.as_str()) => {
                        let near = self.suggest(name, &names.read);
                        found.push(Unknown { path: path(), near, is_rejected: names.rejects_others, reason: None });
                    }
                    Value::Object(_) => objects.push_back((path(), value)),
                    Value::Array(items) if items.len() <= crate::validation::ITEMS_MAX => {
                        let items = items.iter().enumerate().filter(|(_, value)| value.is_object());
                        objects.extend(items.map(|(index, value)| (item(&path(), index), value)));
                    }
                    _ => {}
                }
            }
        }
        found
    }

    fn suggest(&mut self, member: &str, names: &[&'static str]) -> Option<&'static str> {
        if member.len() > NEAR_BYTES_MAX {
            return None;
        }
        let key = (member.to_owned(), names.to_vec());
        match self.near.get(&key) {
            Some(near) => *near,
            None if self.near.len() < NEAR_MAX => *self.near.entry(key).or_insert_with(|| near(member, names.iter().copied())),
            None => None,
        }
    }
}

/// Number of members in a warning, characters of a path and of a reason, and bytes of them all in a header: proxies accept 4 KiB of headers.
const NAMED_MAX: usize = 10;
const NAMED_CHARS_MAX: usize = 100;
const REASON_CHARS_MAX: usize = 300;
const WARNING_BYTES_MAX: usize = 3000;

/// Warning about ignored members; `None` if there are none.
pub fn ignored(unknown: &[Unknown]) -> Option<String> {
    let cut =
        |text: &str, max: usize| -> String { text.chars().take(max).chain(text.chars().nth(max).map(|_| '…')).collect() };
    let (mut named, mut bytes) = (Vec::new(), 0);
    for one in unknown.iter().take(NAMED_MAX) {
        let text = format!("{} {}", cut(&one.path, NAMED_CHARS_MAX), cut(&one.why(), REASON_CHARS_MAX));
        // The header escapes these characters.
        bytes += text.len() + text.matches(['"', '\\']).count();
        if bytes > WARNING_BYTES_MAX {
            break;
        }
        named.push(text);
    }
    let more = unknown.len() - named.len();
    if more > 0 {
        named.push(format!("and {more} more"));
    }
    (!named.is_empty()).then(|| format!("ignored: {}", named.join("; ")))
}

/// How many different members of a request are compared with all known names, which is slow.
const NEAR_MAX: usize = 10;

/// Longest member that is compared: a longer one is not a typing error.
const NEAR_BYTES_MAX: usize = 64;

/// Least Jaro-Winkler similarity of names that are suggested.
const SIMILARITY_MIN: f64 = 0.85;

/// What other systems call a member, with its name here.
const SYNONYMS: [(&str, &str); 2] = [("url", "uri"), ("checksum", "sha256")];

/// The most similar name, or an abbreviation or long form, as with `cmd` and `command`.
pub fn near(text: &str, names: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    let text = text.to_lowercase();
    let rank = |name: &'static str| {
        let lower = name.to_lowercase();
        let similarity = strsim::jaro_winkler(&text, &lower);
        let is_short = is_abbreviation(&text, &lower) || is_abbreviation(&lower, &text);
        (similarity >= SIMILARITY_MIN || is_short || SYNONYMS.contains(&(text.as_str(), name))).then_some((similarity, name))
    };
    names.filter_map(rank).max_by(|(a, _), (b, _)| a.total_cmp(b)).map(|(_, name)| name)
}

/// Whether `short` has at least three letters, and `long` starts with the first and contains them in the same order.
fn is_abbreviation(short: &str, long: &str) -> bool {
    let mut rest = long.chars();
    short.len() >= 3 && short.chars().next() == long.chars().next() && short.chars().all(|c| rest.any(|other| other == c))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn unknown_in(search: &mut Search, document: &Value) -> Vec<Unknown> {
        let asked = Asked::default();
        for name in ["cmd", "mem", "instances", "retries", "constraints", "env", "id"] {
            asked.get(document, name);
        }
        for port in asked.get(document, "ports").and_then(Value::as_array).into_iter().flatten() {
            asked.get(port, "port");
            asked.get(port, "name");
        }
        asked.get(document, "upgrade").and_then(|upgrade| asked.get(upgrade, "minimumHealthCapacity"));
        search.unknown_in(document, &asked, &|path, index| format!("{path}({index})"))
    }

    #[test]
    fn unknown_members_are_found_with_a_suggestion() {
        for (document, expect) in [
            (
                json!({"id": "/a", "cmd": "x", "ports": [{"port": 1}], "upgrade": {"minimumHealthCapacity": 1}, "zz": null}),
                vec![],
            ),
            (json!({"instnaces": 1}), vec!["/instnaces is unknown; did you mean 'instances'?"]),
            (
                json!({"memory": 1, "retires": 2}),
                vec!["/memory is unknown; did you mean 'mem'?", "/retires is unknown; did you mean 'retries'?"],
            ),
            (
                json!({"command": "x", "environment": {}}),
                vec!["/command is unknown; did you mean 'cmd'?", "/environment is unknown; did you mean 'env'?"],
            ),
            (json!({"ID": "/a", "colour": "red"}), vec!["/ID is unknown; did you mean 'id'?", "/colour is unknown"]),
            (json!({"ports": [{}, {"nmae": "x"}]}), vec!["/ports(1)/nmae is unknown; did you mean 'name'?"]),
            (
                json!({"upgrade": {"minHealth": 1}}),
                vec!["/upgrade/minHealth is unknown; did you mean 'minimumHealthCapacity'?"],
            ),
            (json!([]), vec![]),
        ] {
            let found: Vec<String> = unknown_in(&mut Search::default(), &document).iter().map(Unknown::to_string).collect();
            assert_eq!(found, expect, "{document}");
        }
    }

    #[test]
    fn only_a_few_short_members_of_a_request_are_compared() {
        let mut search = Search::default();
        let mut near = |members: Vec<String>| {
            let document: Value =
                members.into_iter().map(|member| (member, json!(1))).collect::<serde_json::Map<_, _>>().into();
            let unknown = unknown_in(&mut search, &document);
            (unknown.len(), unknown.iter().filter(|unknown| unknown.near.is_some()).count())
        };
        assert_eq!(near(vec![format!("instances{}", "s".repeat(60))]), (1, 0));
        assert_eq!(near((0..30).map(|n| format!("instances{n}")).collect()), (30, 10));
        assert_eq!(near(vec!["instances30".into()]), (1, 0), "the next document adds none");
        assert_eq!(near(vec!["instances0".into()]), (1, 1), "but a known mistake gets its suggestion in each");
    }

    #[test]
    fn a_warning_fits_into_a_header() {
        let unknown = |member: &str| Unknown { path: format!("/{member}"), near: None, is_rejected: false, reason: None };
        assert_eq!(ignored(&[]), None);
        assert_eq!(ignored(&[unknown("a")]).as_deref(), Some("ignored: /a is unknown"));
        let warning = ignored(&vec![unknown(&"ü".repeat(1 << 20)); 1000]).unwrap();
        assert!(warning.len() < 4096 && warning.ends_with("; and 990 more"), "{warning}");
        let long = Unknown { reason: Some("𝄞".repeat(1 << 20)), ..unknown(&"𝄞".repeat(1000)) };
        let warning = ignored(&vec![long; 10]).unwrap();
        assert!(warning.len() < WARNING_BYTES_MAX && warning.ends_with("𝄞…; and 9 more"), "{warning}");
    }
}
