//! Reads the lines of a crontab as Debian's cron does (crontab(5)). The masters' own parser checks the schedules.

use std::collections::BTreeMap;

/// A line with a command.
#[derive(Debug, Default)]
pub(super) struct Entry {
    /// From 1.
    pub(super) line: usize,
    /// Five fields, or a word with `@`.
    pub(super) schedule: Vec<String>,
    /// Only in a system crontab.
    pub(super) user: Option<String>,
    /// As it is written, with `%` and `\%`.
    pub(super) command: String,
    /// The variables that are set above it.
    pub(super) variables: BTreeMap<String, String>,
    /// The comments directly above it.
    pub(super) comments: Vec<String>,
}

/// Returns the entries, and the numbers of the invalid lines with their errors.
pub(super) fn parse(text: &str, is_system: bool) -> (Vec<Entry>, Vec<(usize, &'static str)>) {
    let (mut entries, mut errors) = (Vec::new(), Vec::new());
    let (mut variables, mut comments) = (BTreeMap::new(), Vec::new());
    for (number, line) in (1..).zip(text.split('\n').map(|line| line.trim_start().trim_end_matches('\r'))) {
        if let Some(comment) = line.strip_prefix('#') {
            comments.push(comment.trim().to_owned());
            continue;
        }
        let comments = std::mem::take(&mut comments);
        if line.contains('\r') {
            errors.push((number, "has a carriage return inside; end each line with LF"));
        } else if let Some((name, value)) = variable(line) {
            variables.insert(name.to_owned(), value.to_owned());
        } else if !line.is_empty() {
            match entry(line, is_system) {
                Some(entry) => entries.push(Entry { line: number, variables: variables.clone(), comments, ..entry }),
                None if is_system => errors.push((number, "is neither NAME=VALUE nor five times, a user and a command")),
                None => errors.push((number, "is neither NAME=VALUE nor five times and a command")),
            }
        }
    }
    (entries, errors)
}

fn variable(line: &str) -> Option<(&str, &str)> {
    let (name, value) = line.split_once('=')?;
    // Debian's cron removes the blanks at the end also inside quotes.
    let (name, value) = (unquoted(name.trim()), unquoted(value.trim()).trim_end());
    (!name.is_empty() && !name.contains(char::is_whitespace)).then_some((name, value))
}

fn unquoted(text: &str) -> &str {
    ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote)).unwrap_or(text)
}

fn entry(line: &str, is_system: bool) -> Option<Entry> {
    // With a dash, cronie does not log the start.
    let mut rest = line.strip_prefix('-').unwrap_or(line);
    let fields = match rest.chars().next()? {
        '@' => 1,
        '*' | '~' | '0'..='9' => 5,
        _ => return None,
    };
    let mut word = || {
        let (word, after) = rest.split_once([' ', '\t'])?;
        rest = after.trim_start();
        Some(word.to_owned())
    };
    let schedule = (0..fields).map(|_| word()).collect::<Option<_>>()?;
    let user = if is_system { Some(word()?) } else { None };
    (!rest.is_empty()).then(|| Entry { schedule, user, command: rest.to_owned(), ..Entry::default() })
}

/// Returns what the shell gets, and the lines of its standard input: the text after the first `%`, where each further one ends a line.
pub(super) fn split_command(text: &str) -> (String, Vec<String>) {
    let (mut parts, mut part) = (Vec::new(), String::new());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '%' => parts.push(std::mem::take(&mut part)),
            '\\' => match chars.next() {
                Some('%') => part.push('%'),
                Some('\\') if parts.is_empty() => part.push('\\'),
                other => part.extend([c].into_iter().chain(other)),
            },
            _ => part.push(c),
        }
    }
    if parts.is_empty() || !part.is_empty() {
        parts.push(part);
    }
    (parts.remove(0), parts)
}
