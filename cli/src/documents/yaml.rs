//! Converts YAML 1.2 to JSON values, with anchors and merge keys. Whether a scalar without quotes is a text depends on its member, so
//! that `VERSION: 1.10` and `UMask: 0027` stay as they are written.

use super::texts::TEXTS;
use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use serde_json::Value;
use std::collections::BTreeMap;

/// Members that are one text.
const WORDS: [&str; 11] =
    ["cmd", "command", "description", "group", "id", "image", "owner", "ownerName", "role", "runAsUser", "user"];

/// Deepest nesting, as in JSON.
const DEPTH_MAX: usize = 128;

/// Most memory for the copies that anchors and aliases make, in bytes.
const COPIED_BYTES_MAX: usize = 64 << 20;

/// Returns the documents that are not empty.
pub(super) fn parse(text: &str) -> Result<Vec<Value>, String> {
    let mut loader = Loader { parser: Parser::new_from_str(text), line: 1, anchors: BTreeMap::new(), copied_bytes: 0 };
    loader.documents().map_err(|why| format!("line {}: {why}", loader.line))
}

#[derive(Clone)]
enum Node {
    Plain(String),
    Quoted(String),
    List(Vec<Node>),
    Map(BTreeMap<String, Node>),
}

struct Loader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// The line of the last event.
    line: usize,
    anchors: BTreeMap<usize, Node>,
    copied_bytes: usize,
}

impl Loader<'_> {
    fn documents(&mut self) -> Result<Vec<Value>, String> {
        let mut documents = Vec::new();
        while let Some(node) = self.node(0)? {
            documents.extend(Some(node.into_value(false)).filter(|value| !value.is_null()));
        }
        Ok(documents)
    }

    /// The next node; `None` at the end of its list or map, or of the text.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, String> {
        let event = loop {
            let Some(next) = self.parser.next() else { return Ok(None) };
            self.line = next.as_ref().map_or_else(|error| error.marker().line(), |(_, span)| span.start.line());
            match next.map_err(|error| format!("this is not YAML: {}", error.info()))?.0 {
                Event::Nothing | Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd => {}
                event => break event,
            }
        };
        check_depth(depth)?;
        if let Event::Scalar(.., Some(tag)) | Event::SequenceStart(_, Some(tag)) | Event::MappingStart(_, Some(tag)) = &event
            && !(tag.is_yaml_core_schema() && ["str", "seq", "map"].contains(&tag.suffix.as_str()))
        {
            return Err(format!("the tag !{} is not supported; put a text that starts with ! in quotes", tag.suffix));
        }
        let (node, anchor) = match event {
            Event::Scalar(text, ScalarStyle::Plain, anchor, None) => (Node::Plain(text.into_owned()), anchor),
            Event::Scalar(text, _, anchor, _) => (Node::Quoted(text.into_owned()), anchor),
            Event::SequenceStart(anchor, _) => {
                (Node::List(std::iter::from_fn(|| self.node(depth + 1).transpose()).collect::<Result<_, _>>()?), anchor)
            }
            Event::MappingStart(anchor, _) => (Node::Map(self.map(depth + 1)?), anchor),
            Event::Alias(anchor) => {
                let node = self.anchors.get(&anchor).ok_or("an alias must not be inside of its anchor")?;
                return node.copy(depth, &mut self.copied_bytes).map(Some);
            }
            _ => return Ok(None),
        };
        if anchor != 0 {
            self.anchors.insert(anchor, node.copy(depth, &mut self.copied_bytes)?);
        }
        Ok(Some(node))
    }

    fn map(&mut self, depth: usize) -> Result<BTreeMap<String, Node>, String> {
        let (mut map, mut merged) = (BTreeMap::new(), Vec::new());
        while let Some(key) = self.node(depth)? {
            let is_merge = matches!(&key, Node::Plain(key) if key == "<<");
            let (Node::Plain(key) | Node::Quoted(key)) = key else {
                return Err("a key must be a text; put a value that starts with { in quotes".to_owned());
            };
            if map.contains_key(&key) {
                return Err(format!("{key:?} is given twice"));
            }
            match self.node(depth)? {
                Some(Node::List(maps)) if is_merge => merged.extend(maps),
                Some(value) if is_merge => merged.push(value),
                value => map.extend(value.map(|value| (key, value))),
            }
        }
        for node in merged {
            let Node::Map(defaults) = node else { return Err("<< must be followed by a map, or a list of maps".to_owned()) };
            for (key, value) in defaults {
                map.entry(key).or_insert(value);
            }
        }
        Ok(map)
    }
}

fn check_depth(depth: usize) -> Result<(), String> {
    if depth > DEPTH_MAX { Err(format!("lists and maps may be nested {DEPTH_MAX} times at most")) } else { Ok(()) }
}

impl Node {
    /// A copy for a place at `depth`. Adds its size to `copied_bytes`.
    fn copy(&self, depth: usize, copied_bytes: &mut usize) -> Result<Self, String> {
        self.measure(depth, copied_bytes).map(|()| self.clone())
    }

    fn measure(&self, depth: usize, bytes: &mut usize) -> Result<(), String> {
        check_depth(depth)?;
        *bytes += size_of::<Self>();
        match self {
            Self::Plain(text) | Self::Quoted(text) => *bytes += text.len(),
            Self::List(items) => items.iter().try_for_each(|item| item.measure(depth + 1, bytes))?,
            Self::Map(members) => {
                *bytes += members.keys().map(String::len).sum::<usize>();
                members.values().try_for_each(|value| value.measure(depth + 1, bytes))?;
            }
        }
        if *bytes > COPIED_BYTES_MAX {
            Err(format!("aliases may repeat {} MiB at most", COPIED_BYTES_MAX >> 20))
        } else {
            Ok(())
        }
    }

    fn into_value(self, is_text: bool) -> Value {
        match self {
            Self::Plain(text) => match text.as_str() {
                "" | "~" | "null" | "Null" | "NULL" => Value::Null,
                _ if is_text => text.into(),
                "true" | "True" | "TRUE" => true.into(),
                "false" | "False" | "FALSE" => false.into(),
                number => {
                    let decimal = || number.parse().ok().and_then(serde_json::Number::from_f64).map(Value::Number);
                    number.parse::<i64>().ok().map(Value::from).or_else(decimal).unwrap_or_else(|| number.into())
                }
            },
            Self::Quoted(text) => text.into(),
            Self::List(items) => items.into_iter().map(|item| item.into_value(is_text)).collect(),
            Self::Map(members) => {
                let member = |(key, value): (String, Self)| {
                    let is_text = is_text || TEXTS.contains(&key.as_str()) || WORDS.contains(&key.as_str());
                    (key, value.into_value(is_text))
                };
                members.into_iter().map(member).collect()
            }
        }
    }
}
