//! Makes text from programs and receivers fit for a message: without secrets and control characters, and of bounded length.

use drover_api::secret::HIDDEN;

/// A shorter value would be found in every text.
const VALUE_BYTES_MIN: usize = 4;

/// The values that a text must not contain.
#[derive(Default)]
pub(super) struct Mask(Vec<String>);

impl Mask {
    /// Adds a value. Each of its lines counts, because a log has them apart.
    pub(super) fn add(&mut self, value: &str) {
        self.0.extend(value.lines().map(str::trim).filter(|line| line.len() >= VALUE_BYTES_MIN).map(str::to_owned));
    }

    /// The text as one line of at most `bytes_max` bytes. Values are hidden before it is cut, so that no part of one remains.
    pub(super) fn line(&self, text: &str, bytes_max: usize) -> String {
        // Values may overlap, so all are found before any is replaced.
        let mut is_hidden = vec![false; text.len()];
        for (start, value) in self.0.iter().flat_map(|value| text.match_indices(value.as_str())) {
            is_hidden[start..start + value.len()].fill(true);
        }
        let mut line = String::new();
        for (at, letter) in text.char_indices() {
            match letter {
                _ if is_hidden[at] && at > 0 && is_hidden[at - 1] => {}
                _ if is_hidden[at] => line.push_str(HIDDEN),
                '\t' | '\n' | '\r' | '\u{2028}' | '\u{2029}' => line.push(' '),
                // The second kind changes the direction of the text.
                _ if letter.is_control() || matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}') => {
                    line.extend(letter.escape_default());
                }
                _ => line.push(letter),
            }
        }
        if line.len() > bytes_max {
            line.truncate(line.floor_char_boundary(bytes_max.saturating_sub('…'.len_utf8())));
            line.push('…');
        }
        line.trim_end().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_no_secret_and_no_control_character() {
        let mut mask = Mask::default();
        for value in ["s3cret", "cret-two\n", "-----BEGIN\r\nMIIEvQ\n", "1"] {
            mask.add(value);
        }
        for (text, line) in [
            ("a s3cret, 1 more", "a (hidden), 1 more"),
            ("s3cret-two!", "(hidden)!"),
            ("key MIIEvQ", "key (hidden)"),
            ("a\r\nBcc: x\0\u{1b}", "a  Bcc: x\\u{0}\\u{1b}"),
            ("0123456789012345678s3cret", "0123456789012345678(h…"),
            ("ääääääääääääääää", "ääääääääää…"),
        ] {
            assert_eq!(mask.line(text, 24), line);
        }
    }
}
