//! Command lines. Compose splits them itself, almost as a shell does, and runs them without one.

/// The words of a line, and whether an operator of the shell ends it early, as in Compose. `None`: a quote or a parenthesis is wrong.
pub(crate) fn split(line: &str) -> Option<(Vec<String>, bool)> {
    let (mut words, mut word, mut closing) = (Vec::new(), None::<String>, None);
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        let literal = match (closing, letter) {
            (Some('\''), '\'') | (Some('"'), '"') => {
                closing = None;
                continue;
            }
            (Some('\''), _) => letter,
            (_, '\\') => match letters.next()? {
                'n' => '\n',
                't' => '\t',
                escaped => escaped,
            },
            (Some(end), _) => {
                closing = closing.filter(|_| letter != end);
                letter
            }
            (None, '\'' | '"') => {
                closing = Some(letter);
                word.get_or_insert_default();
                continue;
            }
            (None, ' ' | '\t' | '\r' | '\n') => {
                words.extend(word.take());
                continue;
            }
            (None, ';' | '&' | '|' | '<' | '>') => {
                // The number of `2>` is no argument.
                words.extend(word.filter(|word| letter != '>' || !word.starts_with(|first: char| first.is_ascii_digit())));
                return Some((words, true));
            }
            (None, '(') if word.as_ref().is_some_and(|word| word.ends_with('$')) => {
                closing = Some(')');
                letter
            }
            (None, '(' | ')') => return None,
            (None, '`') => {
                closing = Some('`');
                letter
            }
            (None, _) => letter,
        };
        word.get_or_insert_default().push(literal);
    }
    words.extend(word);
    closing.is_none().then_some((words, false))
}

/// A line for `/bin/sh` that runs exactly these words.
pub(crate) fn join(words: &[String]) -> String {
    let quoted = |word: &String| match word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-+./:@,".contains(&byte)) {
        true if !word.is_empty() => word.clone(),
        _ => format!("'{}'", word.replace('\'', r"'\''")),
    };
    words.iter().map(quoted).collect::<Vec<_>>().join(" ")
}
