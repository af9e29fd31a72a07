//! Turns Traefik's `redirectregex` into the redirects of one host name, because edges evaluate no regular expressions.
//!
//! The path in the expression must be a few literal paths, perhaps followed by any rest. Applying the expression to each, without
//! and with a rest, then shows what it does.

use regex::{Regex, RegexBuilder};

/// Longest expression or replacement, in bytes.
const TEXT_BYTES_MAX: usize = 1000;

/// Stands for any rest of a path.
const REST: &str = "\u{1}/\u{2}";

pub(super) struct Rewrite {
    expression: Regex,
    replacement: String,
    paths: Vec<String>,
}

impl Rewrite {
    /// `None` if the expression does not have the supported form.
    pub(super) fn new(pattern: &str, replacement: String) -> Option<Self> {
        let pattern = (pattern.len().max(replacement.len()) <= TEXT_BYTES_MAX).then(|| pattern.replace(r"\/", "/"))?;
        let expression = RegexBuilder::new(&pattern).size_limit(1 << 20).build().ok()?;
        // Only the slashes of the path remain.
        let plain = pattern.replacen("://", "", 1).replace("[^/]", ".").replace("(?:", "(").replace(r"\.", ".");
        let path = plain.find('/').map_or("/", |at| &plain[at..]).trim_end_matches('$');
        let path = ["(.*)", "(.+)", ".*)?", ".*)", ".*"].iter().find_map(|rest| path.strip_suffix(rest)).unwrap_or(path);
        let (path, ends) = path.strip_suffix("/?").map_or((path, &[""][..]), |path| (path, &["/", ""][..]));
        let (before, group) = path.split_once('(').unwrap_or((path, ")"));
        let (choices, after) = group.split_once(')')?;
        let paths = choices.split('|').flat_map(|choice| ends.iter().map(move |end| [before, choice, after, end].concat()));
        let paths: Vec<String> = paths.filter(|path| !path.is_empty()).collect();
        let is_literal = paths.concat().chars().all(|char| char.is_ascii_alphanumeric() || "/._~:@=-".contains(char));
        is_literal.then_some(Self { expression, replacement, paths })
    }

    /// `from` and `to` of the redirects for an origin such as `https://example.org`. `None` if they cannot express the result.
    pub(super) fn redirects(&self, origin: &str) -> Option<Vec<(String, String)>> {
        let apply = |url: String| {
            Some(self.expression.replace_all(&url, self.replacement.as_str()).into_owned()).filter(|result| *result != url)
        };
        let mut found = Vec::new();
        for path in &self.paths {
            let with_rest = apply(format!("{origin}{path}{REST}"));
            match (apply(format!("{origin}{path}")), with_rest) {
                (None, None) => {}
                (Some(to), None) => found.push((path.clone(), to)),
                (_, Some(to)) => {
                    found.push((format!("{path}*"), to.strip_suffix(REST).map_or(to.clone(), |to| format!("{to}*"))))
                }
            }
        }
        found.iter().all(|(_, to)| !to.contains(char::is_control)).then_some(found)
    }
}
