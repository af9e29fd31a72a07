//! Loads YAML 1.2 with anchors and merge keys, within a budget for what aliases repeat. Scalars stay as they are written, because Compose
//! and drover's own files, which the client also loads with this, differ in what they take for a number.

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use std::collections::BTreeMap;

/// Deepest nesting, as in JSON.
const DEPTH_MAX: usize = 128;

/// A value, with its aliases and merge keys resolved.
#[derive(Debug, Clone)]
pub enum Node {
    /// A scalar without quotes.
    Plain(String),
    /// A scalar that is a text in any case.
    Quoted(String),
    /// A sequence.
    List(Vec<Node>),
    /// A mapping.
    Map(BTreeMap<String, Node>),
    /// A value with one of the caller's tags, which is given without its `!`.
    Tagged(String, Box<Node>),
}

/// The first mistake in a text.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {why}")]
pub struct Error {
    pub(crate) line: usize,
    /// The characters before it in its line, if the text is not YAML.
    pub(crate) column: usize,
    pub(crate) why: String,
}

/// Returns the documents of a text that may use `tags`, and whose aliases may repeat `copied_bytes_max` of memory.
///
/// # Errors
/// It is not YAML, or exceeds a limit.
pub fn load(text: &str, tags: &[&str], copied_bytes_max: usize) -> Result<Vec<Node>, Error> {
    load_until(text, tags, copied_bytes_max, None)
}

/// The same, but a block scalar at the end of a text gets no line break that the text lacks.
pub(crate) fn load_unterminated(text: &str, tags: &[&str], copied_bytes_max: usize) -> Result<Vec<Node>, Error> {
    let last = text.rsplit('\n').next().filter(|line| !line.trim().is_empty());
    load_until(text, tags, copied_bytes_max, last.map(|line| (text.lines().count(), line.chars().count())))
}

fn load_until(text: &str, tags: &[&str], copied_bytes_max: usize, end: Option<(usize, usize)>) -> Result<Vec<Node>, Error> {
    let copies = Copies { used: 0, most: copied_bytes_max };
    let mut loader =
        Loader { parser: Parser::new_from_str(text), line: 1, column: 0, end, anchors: BTreeMap::new(), tags, copies };
    loader.documents().map_err(|why| {
        // Text from a web page has them, and an editor does not show them.
        let is_pasted = |line: &str| line.contains(":\u{a0}") || line.trim_start_matches([' ', '-']).starts_with('\u{a0}');
        let pasted = text.lines().take(loader.line).position(is_pasted);
        let hint = pasted.map(|index| format!("; line {} has a no-break space in place of a space", index + 1));
        Error { line: loader.line, column: loader.column, why: why + &hint.unwrap_or_default() }
    })
}

struct Loader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// The line of the last event.
    line: usize,
    column: usize,
    /// The line and column at which the text ends without a line break.
    end: Option<(usize, usize)>,
    anchors: BTreeMap<usize, Node>,
    /// The tags that may be used.
    tags: &'a [&'a str],
    copies: Copies,
}

/// The memory for the copies that anchors and aliases make, in bytes.
struct Copies {
    used: usize,
    most: usize,
}

impl Loader<'_> {
    fn documents(&mut self) -> Result<Vec<Node>, String> {
        std::iter::from_fn(|| self.node(0).transpose()).collect()
    }

    /// The next node; `None` at the end of its list or map, or of the text.
    fn node(&mut self, depth: usize) -> Result<Option<Node>, String> {
        let event = loop {
            let Some(next) = self.parser.next() else { return Ok(None) };
            let start = next.as_ref().map_or_else(|error| *error.marker(), |(_, span)| span.start);
            (self.line, self.column) = (start.line(), start.col());
            let (event, span) = next.map_err(|error| format!("this is not YAML: {}", error.info()))?;
            match event {
                Event::Scalar(text, style @ (ScalarStyle::Literal | ScalarStyle::Folded), anchor, tag)
                    if self.end.is_some_and(|end| (span.end.line(), span.end.col()) >= end) =>
                {
                    break Event::Scalar(text.trim_end_matches('\n').to_owned().into(), style, anchor, tag);
                }
                Event::Nothing | Event::StreamStart | Event::DocumentStart(_) | Event::DocumentEnd => {}
                event => break event,
            }
        };
        check_depth(depth)?;
        let mut own_tag = None;
        if let Event::Scalar(.., Some(tag)) | Event::SequenceStart(_, Some(tag)) | Event::MappingStart(_, Some(tag)) = &event
            && !(tag.is_yaml_core_schema() && ["str", "seq", "map", "merge"].contains(&tag.suffix.as_str()))
        {
            if !self.tags.contains(&tag.suffix.as_str()) {
                return Err(format!("the tag !{} is not supported; put a text that starts with ! in quotes", tag.suffix));
            }
            own_tag = Some(tag.suffix.clone());
        }
        let (node, anchor) = match event {
            Event::Scalar(text, ScalarStyle::Plain, anchor, tag) if tag.as_ref().is_none_or(|tag| tag.suffix != "str") => {
                (Node::Plain(text.into_owned()), anchor)
            }
            Event::Scalar(text, _, anchor, _) => (Node::Quoted(text.into_owned()), anchor),
            Event::SequenceStart(anchor, _) => {
                (Node::List(std::iter::from_fn(|| self.node(depth + 1).transpose()).collect::<Result<_, _>>()?), anchor)
            }
            Event::MappingStart(anchor, _) => (Node::Map(self.map(depth + 1)?), anchor),
            Event::Alias(anchor) => {
                let node = self.anchors.get(&anchor).ok_or("an alias must not be inside of its anchor")?;
                return node.copy(depth, &mut self.copies).map(Some);
            }
            _ => return Ok(None),
        };
        let node = match own_tag {
            Some(tag) => Node::Tagged(tag, Box::new(node)),
            None => node,
        };
        if anchor != 0 {
            self.anchors.insert(anchor, node.copy(depth, &mut self.copies)?);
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
    /// A copy for a place at `depth`. Adds its size to `copies`.
    fn copy(&self, depth: usize, copies: &mut Copies) -> Result<Self, String> {
        self.measure(depth, copies).map(|()| self.clone())
    }

    fn measure(&self, depth: usize, copies: &mut Copies) -> Result<(), String> {
        check_depth(depth)?;
        copies.used += size_of::<Self>();
        match self {
            Self::Plain(text) | Self::Quoted(text) => copies.used += text.len(),
            Self::Tagged(_, inner) => inner.measure(depth + 1, copies)?,
            Self::List(items) => items.iter().try_for_each(|item| item.measure(depth + 1, copies))?,
            Self::Map(members) => {
                copies.used += members.keys().map(String::len).sum::<usize>();
                members.values().try_for_each(|value| value.measure(depth + 1, copies))?;
            }
        }
        if copies.used > copies.most { Err(format!("aliases may repeat {} MiB at most", copies.most >> 20)) } else { Ok(()) }
    }
}
