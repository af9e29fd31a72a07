//! YAML as Compose reads it. Its parser accepts some texts that YAML 1.2 forbids, and has its own rules for numbers.

use crate::findings::Findings;
use crate::yaml::{self, Node};
use serde_json::Value;

/// Largest Compose file or file of variables, in bytes.
pub(crate) const FILE_BYTES_MAX: usize = 1 << 20;

/// Most memory for what the aliases of one file repeat, in bytes.
const COPIED_BYTES_MAX: usize = 8 << 20;

/// Most bytes that are parsed again after corrections.
const REPARSED_BYTES_MAX: usize = 4 << 20;

/// Deeper than the keys of a Compose file are indented.
const INDENTATION: &str = "                                ";

const TAGS: [&str; 6] = ["reset", "override", "int", "float", "bool", "null"];

/// The key at the top by which a project accepts that all its services reach each other.
pub(crate) const ONE_NETWORK: &str = "x-drover-one-network";

/// The documents of a text, without the place for anchors, `x-…`.
pub(crate) fn parse(text: &str, findings: &Findings) -> Result<Vec<Value>, String> {
    if text.len() > FILE_BYTES_MAX {
        return Err(format!("a Compose file may have {} MiB at most", FILE_BYTES_MAX >> 20));
    }
    let document = |mut node| {
        if let Node::Map(members) = &mut node {
            members.retain(|key, _| !key.starts_with("x-") || key == ONE_NETWORK);
        }
        value_of(node, &mut Vec::new(), findings)
    };
    Ok(load(text)?.into_iter().map(document).filter(|value| !value.is_null()).collect())
}

fn load(text: &str) -> Result<Vec<Node>, String> {
    let (mut text, mut reparsed) = (text.replace("\r\n", "\n").replace('\r', "\n"), 0);
    loop {
        let error = match yaml::load_unterminated(&text, &TAGS, COPIED_BYTES_MAX) {
            Ok(nodes) => return Ok(nodes),
            Err(error) => error,
        };
        let is_corrected = correct(&mut text, &error).is_some();
        reparsed += text.len();
        if !is_corrected || reparsed > REPARSED_BYTES_MAX {
            return Err(error.to_string());
        }
    }
}

/// Rewrites the place at which the parser has stopped, if Compose accepts it. Values and the numbers of lines stay the same.
fn correct(text: &mut String, error: &yaml::Error) -> Option<()> {
    let line: usize = text.split_inclusive('\n').take(error.line.saturating_sub(1)).map(str::len).sum();
    let (offset, letter) = text[line..].char_indices().nth(error.column)?;
    let at = line + offset;
    match letter {
        '"' | '\'' if error.why.contains("indentation in quoted scalar") => {
            let quoted = at..at + quoted_length(&text[at..])?;
            let indented = text[quoted.clone()].replace('\n', &format!("\n{INDENTATION}"));
            text.replace_range(quoted, &indented);
        }
        // Only lines between brackets get these errors.
        _ if ["invalid indentation", "in flow construct"].iter().any(|end| error.why.ends_with(end)) => {
            text.insert_str(line, INDENTATION);
        }
        '-' if error.why.contains("cannot start with '-'") => text.replace_range(at..=at, "'-'"),
        '#' if error.why.contains("comments must be separated") => text.insert(at, ' '),
        _ => return None,
    }
    Some(())
}

/// The position of the quote that closes the one with which a text starts.
fn quoted_length(text: &str) -> Option<usize> {
    let (bytes, mut at) = (text.as_bytes(), 1);
    loop {
        at += match (bytes[0], bytes.get(at..)?) {
            (b'"', [b'\\', ..]) | (b'\'', [b'\'', b'\'', ..]) => 2,
            (quote, [byte, ..]) if *byte == quote => return Some(at),
            _ => 1,
        };
    }
}

/// Scalars have the types that Compose gives them, so `0644` is octal and `1.10` is 1.1.
fn value_of(node: Node, path: &mut Vec<String>, findings: &Findings) -> Value {
    match node {
        Node::Plain(text) => match (text.as_str(), number_of(&text)) {
            ("" | "~" | "null" | "Null" | "NULL", _) => Value::Null,
            ("true" | "True" | "TRUE", _) => true.into(),
            ("false" | "False" | "FALSE", _) => false.into(),
            (_, number) => {
                let size = number.as_ref().filter(|number| number.is_f64()).and_then(Value::as_f64).map_or(0.0, f64::abs);
                if is_date(&text) || (size != 0.0 && !(1e-4..1e6).contains(&size)) {
                    let why =
                        "Compose would rewrite this date or number in another notation, and drover does not; put it in quotes";
                    findings.report(&path.join("."), why);
                }
                // A longer number is a key or an id, which Compose would round.
                number.filter(|_| size < 1e15).unwrap_or(text.into())
            }
        },
        Node::Quoted(text) => text.into(),
        Node::List(items) => items.into_iter().map(|item| value_of(item, path, findings)).collect(),
        Node::Map(members) => {
            let member = |(key, node)| {
                path.push(key);
                let value = value_of(node, path, findings);
                (path.pop().unwrap_or_default(), value)
            };
            members.into_iter().map(member).collect()
        }
        Node::Tagged(tag, inner) => match (tag.as_str(), *inner) {
            ("reset" | "override", inner) => [(format!("!{tag}"), value_of(inner, path, findings))].into_iter().collect(),
            (_, Node::Quoted(text)) => value_of(Node::Plain(text), path, findings),
            (_, inner) => value_of(inner, path, findings),
        },
    }
}

fn is_date(text: &str) -> bool {
    let day = text.split([' ', 'T', 't']).next().unwrap_or_default();
    let parts: Vec<Option<u16>> = day.splitn(3, '-').map(|part| part.parse().ok()).collect();
    matches!(parts[..], [Some(1000..=9999), Some(1..=12), Some(1..=31)])
}

fn number_of(text: &str) -> Option<Value> {
    let can_be = text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)) && !text.starts_with("._");
    let signed = can_be.then(|| text.replace('_', "").to_ascii_lowercase())?;
    let digits = signed.strip_prefix(['+', '-']).unwrap_or(&signed);
    let whole = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8), ("", 10)].into_iter().find_map(|(prefix, radix)| {
        let size = u64::from_str_radix(digits.strip_prefix(prefix).filter(|rest| !rest.starts_with('+'))?, radix).ok()?;
        if signed.starts_with('-') { 0_i64.checked_sub_unsigned(size).map(Value::from) } else { Some(size.into()) }
    });
    // Compose takes digits after a 0 that are not octal for a fraction.
    let whole = whole.filter(|_| !(digits.starts_with('0') && digits.contains(['8', '9']) && !digits.contains('x')));
    whole.or_else(|| signed.parse().ok().and_then(serde_json::Number::from_f64).map(Value::Number))
}
