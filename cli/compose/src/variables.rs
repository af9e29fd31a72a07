//! Interpolation and files of variables, as in <https://compose-spec.io> and `docker compose`.

use crate::findings::Findings;
use serde_json::Value;
use std::collections::BTreeMap;

/// Deepest nesting of `${A:-${B}}`.
const DEPTH_MAX: usize = 32;

pub(crate) type Variables = BTreeMap<String, String>;

/// Replaces variables. The first of `layers` that has a name gives its value.
pub(crate) struct Interpolation<'a> {
    pub(crate) layers: &'a [&'a Variables],
    pub(crate) findings: &'a Findings,
}

impl Interpolation<'_> {
    /// Replaces them in all texts of a value, but not in its keys.
    pub(crate) fn value(&self, value: &mut Value, path: &str) {
        match value {
            Value::String(text) if text.contains('$') => *text = self.text(text, path),
            Value::Array(items) => {
                items.iter_mut().enumerate().for_each(|(index, item)| self.value(item, &format!("{path}[{index}]")))
            }
            Value::Object(members) => {
                for (name, member) in members {
                    self.value(member, format!("{path}.{name}").trim_start_matches('.'));
                }
            }
            _ => {}
        }
    }

    fn text(&self, text: &str, key: &str) -> String {
        self.replace(text, key, 0).map_err(|why| self.findings.refuse(key, &why)).unwrap_or_default()
    }

    fn replace(&self, mut text: &str, key: &str, depth: usize) -> Result<String, String> {
        if depth > DEPTH_MAX {
            return Err(format!("variables may be nested {DEPTH_MAX} times at most"));
        }
        let mut result = String::new();
        while let Some((before, after)) = text.split_once('$') {
            result.push_str(before);
            let (expression, rest) = match after.strip_prefix('{') {
                Some(inner) => until_brace(inner).ok_or("has a ${ without its }; write $$ for a $")?,
                None => after.split_at(name_length(after)),
            };
            if rest.len() == after.len() {
                result.push('$');
                text = after.strip_prefix('$').unwrap_or(after);
                continue;
            }
            let value = self.expression(expression, key, depth)?;
            if !self.findings.spend(key, value.len()) {
                return Ok(String::new());
            }
            result.push_str(&value);
            text = rest;
        }
        Ok(result + text)
    }

    /// The value of what is between `${` and `}`.
    fn expression(&self, expression: &str, key: &str, depth: usize) -> Result<String, String> {
        let (name, rest) = expression.split_at(name_length(expression));
        let value = self.layers.iter().find_map(|layer| layer.get(name));
        let (value, operation) = match rest.strip_prefix(':') {
            Some(operation) => (value.filter(|value| !value.is_empty()), operation),
            None => (value, rest),
        };
        let operand = || self.replace(&operation[1..], key, depth + 1);
        let invalid = || Err("has an invalid ${…}; write ${NAME}, ${NAME:-default}, or $$ for a $".to_owned());
        match (operation.chars().next(), value) {
            _ if name.is_empty() || rest == ":" => invalid(),
            (None | Some('-' | '?'), Some(value)) => Ok(value.clone()),
            (None, None) => {
                self.findings.report(&format!("${name}"), "is not set, and is replaced by an empty text");
                Ok(String::new())
            }
            (Some('-'), None) | (Some('+'), Some(_)) => operand(),
            (Some('+'), None) => Ok(String::new()),
            (Some('?'), None) => {
                Err(format!("needs a value of ${name}: {}", operand()?).trim_end_matches([':', ' ']).to_owned())
            }
            _ => invalid(),
        }
    }
}

/// Adds the lines of a file such as `.env` to `own`. In its values, `outer` takes precedence over earlier lines.
pub(crate) fn read_file(text: &str, file: &str, is_raw: bool, outer: &[&Variables], own: &mut Variables, findings: &Findings) {
    let has_crlf = text.contains("\r\n");
    let text = text.replace(if text.contains('\n') { "\r\n" } else { "\r" }, "\n");
    let (mut rest, mut number) = (text.as_str(), 1);
    while !rest.is_empty() && !findings.is_exhausted() {
        let (key, start) = (format!("{file}:{number}"), rest);
        let (line, next) = rest.split_once('\n').unwrap_or((rest, ""));
        rest = next;
        let statement = line.trim_start();
        let statement = statement.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t'])).unwrap_or(statement);
        let (name, written) = match statement.split_once(|letter| letter == '=' || (letter == ':' && !is_raw)) {
            Some((name, written)) => (name.trim(), Some(written)),
            None => (statement.trim(), None),
        };
        let is_of_name =
            |letter: char| letter.is_alphanumeric() || "_.-[]".contains(letter) || (is_raw && letter.is_ascii_graphic());
        if statement.is_empty() || statement.starts_with('#') {
        } else if name.is_empty() || !name.chars().all(is_of_name) {
            findings.refuse(&key, "must be NAME=VALUE, or a comment");
        } else {
            let interpolate = |text: &str| Interpolation { layers: &[outer, &[&*own]].concat(), findings }.text(text, &key);
            let value = match written
                .map(|text| text.trim_start_matches(|letter: char| letter.is_whitespace() && letter <= '\u{a0}'))
            {
                None => outer.iter().find_map(|layer| layer.get(name)).cloned(),
                Some(_) if is_raw => written.map(str::to_owned),
                // A value in quotes can have several lines.
                Some(written) if written.starts_with(['"', '\'']) => {
                    let Some((value, after)) = unquote(&start[line.len() - written.len()..]) else {
                        return findings.refuse(&key, "has a quote that is not closed");
                    };
                    rest = after;
                    let quoted = start[..start.len() - rest.len()].replace(r"\\", "");
                    if written.starts_with('"')
                        && [r"\a", r"\b", r"\f", r"\v", r"\0"].iter().any(|escape| quoted.contains(escape))
                    {
                        findings.report(
                            &key,
                            r"\a, \b, \f, \v and \0 stay as they are, but Compose replaces them; write \\ for a backslash",
                        );
                    }
                    if has_crlf && quoted.contains('\n') {
                        findings.report(
                            &key,
                            r"the lines of the value end in \n, but Compose keeps \r\n; write \r where one is needed",
                        );
                    }
                    Some(if written.starts_with('"') { interpolate(&value) } else { value })
                }
                Some(written) => Some(interpolate(written.split(" #").next().unwrap_or_default().trim_end())),
            };
            own.extend(value.map(|value| (name.to_owned(), value)));
        }
        number += start[..start.len() - rest.len()].matches('\n').count();
    }
}

/// The value in the quotes with which a text starts, and what follows them.
fn unquote(text: &str) -> Option<(String, &str)> {
    let (mut letters, mut value) = (text.chars(), String::new());
    let quote = letters.next()?;
    loop {
        match letters.next()? {
            letter if letter == quote => return Some((value, letters.as_str())),
            '\\' => match (quote, letters.next()?) {
                (_, letter) if letter == quote => value.push(letter),
                ('"', '$') => value.push_str("$$"),
                ('"', '\\') => value.push('\\'),
                ('"', 'n') => value.push('\n'),
                ('"', 'r') => value.push('\r'),
                ('"', 't') => value.push('\t'),
                (_, letter) => value.extend(['\\', letter]),
            },
            letter => value.push(letter),
        }
    }
}

fn name_length(text: &str) -> usize {
    match text.starts_with(|letter: char| letter.is_ascii_digit()) {
        true => 0,
        false => text.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').unwrap_or(text.len()),
    }
}

/// What is before and after the brace that closes an open one. If braces are not balanced, the last one does.
fn until_brace(text: &str) -> Option<(&str, &str)> {
    let mut open = 1;
    let balanced = text.bytes().position(|byte| {
        open += i32::from(byte == b'{') - i32::from(byte == b'}');
        open == 0
    });
    balanced.or_else(|| text.rfind('}')).map(|end| (&text[..end], &text[end + 1..]))
}
