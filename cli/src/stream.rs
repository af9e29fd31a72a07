//! Parsers for streams of lines (NDJSON) and of server-sent events. The result does not depend on how the bytes are split into
//! packets.

use std::collections::VecDeque;

/// Maximum length of a line. No journal entry is as long.
const LINE_BYTES_MAX: usize = 16 << 20;

/// A line exceeds [`LINE_BYTES_MAX`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a line of more than {} MiB", LINE_BYTES_MAX >> 20)]
pub(crate) struct LineTooLong;

/// Splits bytes into lines that end in LF, CRLF or, in event streams, a lone CR.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    pending: Vec<u8>,
    ready: VecDeque<String>,
    lone_cr_ends: bool,
    after_cr: bool,
}

impl Lines {
    /// For NDJSON: a CR is removed before LF, and an ordinary byte elsewhere.
    pub(crate) fn ndjson() -> Self {
        Self::default()
    }

    fn event_stream() -> Self {
        Self { lone_cr_ends: true, ..Self::default() }
    }

    /// Adds received bytes.
    pub(crate) fn push(&mut self, mut bytes: &[u8]) -> Result<(), LineTooLong> {
        while !bytes.is_empty() {
            let length = memchr::memchr2(b'\n', if self.lone_cr_ends { b'\r' } else { b'\n' }, bytes);
            let (text, rest) = bytes.split_at(length.unwrap_or(bytes.len()));
            if self.pending.len() + text.len() > LINE_BYTES_MAX {
                return Err(LineTooLong);
            }
            self.pending.extend_from_slice(text);
            let completes_crlf = self.after_cr && bytes[0] == b'\n';
            if length.is_some() && !completes_crlf {
                self.end_line();
            }
            self.after_cr = rest.first() == Some(&b'\r');
            bytes = rest.get(1..).unwrap_or_default();
        }
        Ok(())
    }

    fn end_line(&mut self) {
        let mut line = std::mem::take(&mut self.pending);
        if !self.lone_cr_ends && line.last() == Some(&b'\r') {
            line.pop();
        }
        // Programs may print anything: invalid UTF-8 is replaced.
        self.ready
            .push_back(String::from_utf8(line).unwrap_or_else(|line| String::from_utf8_lossy(line.as_bytes()).into_owned()));
    }

    /// The next complete line.
    pub(crate) fn next(&mut self) -> Option<String> {
        self.ready.pop_front()
    }

    /// Whether the bytes so far end in the middle of a line.
    pub(crate) fn is_cut(&self) -> bool {
        !self.pending.is_empty()
    }
}

/// One server-sent event.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SseEvent {
    /// Its `event:` line, or nothing.
    pub(crate) name: String,
    /// Its `data:` lines.
    pub(crate) data: String,
    /// Its own `id:` line, if it has one.
    pub(crate) id: Option<String>,
}

/// Parses server-sent events as the HTML standard specifies.
#[derive(Debug)]
pub(crate) struct Events {
    lines: Lines,
    at_start: bool,
    event: SseEvent,
    has_data: bool,
}

impl Default for Events {
    fn default() -> Self {
        Self { lines: Lines::event_stream(), at_start: true, event: SseEvent::default(), has_data: false }
    }
}

impl Events {
    /// Adds received bytes.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Result<(), LineTooLong> {
        self.lines.push(bytes)
    }

    /// The next complete event. Events without data and name are skipped: servers send them as keep-alives.
    pub(crate) fn next(&mut self) -> Option<SseEvent> {
        while let Some(line) = self.lines.next() {
            let line = match std::mem::take(&mut self.at_start) {
                true => line.strip_prefix('\u{feff}').unwrap_or(&line),
                false => line.as_str(),
            };
            if line.is_empty() {
                let event = std::mem::take(&mut self.event);
                if std::mem::take(&mut self.has_data) || !event.name.is_empty() {
                    return Some(event);
                }
                continue;
            }
            let (field, value) = line.split_once(':').unwrap_or((line, ""));
            let value = value.strip_prefix(' ').unwrap_or(value);
            match field {
                "event" => self.event.name = value.to_owned(),
                "data" => {
                    if std::mem::replace(&mut self.has_data, true) {
                        self.event.data.push('\n');
                    }
                    self.event.data.push_str(value);
                }
                "id" if !value.contains('\0') => self.event.id = Some(value.to_owned()),
                // Comments (an empty field name), `retry`, and unknown fields.
                _ => {}
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `text` split in two at every position, and byte by byte. The result must be the same.
    fn lines_of(text: &[u8]) -> (Vec<String>, bool) {
        let run = |pieces: &[&[u8]]| {
            let mut lines = Lines::ndjson();
            let mut got = Vec::new();
            for piece in pieces {
                lines.push(piece).unwrap();
                got.extend(std::iter::from_fn(|| lines.next()));
            }
            (got, lines.is_cut())
        };
        let whole = run(&[text]);
        for cut in 0..=text.len() {
            assert_eq!(run(&[&text[..cut], &text[cut..]]), whole, "cut at {cut}");
        }
        assert_eq!(run(&text.chunks(1).collect::<Vec<_>>()), whole, "byte by byte");
        whole
    }

    fn events_of(text: &str) -> Vec<SseEvent> {
        let run = |pieces: &[&[u8]]| {
            let mut events = Events::default();
            let mut got = Vec::new();
            for piece in pieces {
                events.push(piece).unwrap();
                got.extend(std::iter::from_fn(|| events.next()));
            }
            got
        };
        let text = text.as_bytes();
        let whole = run(&[text]);
        for cut in 0..=text.len() {
            assert_eq!(run(&[&text[..cut], &text[cut..]]), whole, "cut at {cut}");
        }
        assert_eq!(run(&text.chunks(1).collect::<Vec<_>>()), whole, "byte by byte");
        whole
    }

    #[test]
    fn lines_do_not_depend_on_the_cuts() {
        let (lines, cut) = lines_of("{\"message\":\"größer ✓\"}\r\n\n{\"b\":2}\n{\"c\":".as_bytes());
        assert_eq!(lines, ["{\"message\":\"größer ✓\"}", "", "{\"b\":2}"]);
        assert!(cut);
        assert_eq!(lines_of(b"\xff\n"), (vec!["\u{fffd}".to_owned()], false));
    }

    #[test]
    fn events_do_not_depend_on_the_cuts() {
        let event = |name: &str, data: &str, id: Option<&str>| SseEvent {
            name: name.to_owned(),
            data: data.to_owned(),
            id: id.map(str::to_owned),
        };
        assert_eq!(
            events_of(
                "\u{feff}: hello\r\n\r\nevent: task-changed\r\ndata: {\"ä\":1}\r\nid: 88123\r\n\r\ndata:a\ndata: b\n\n:keep-alive\n\nevent: resync\n\nretry: 5\nid\ndata\n\ndata: cut off"
            ),
            [
                event("task-changed", "{\"ä\":1}", Some("88123")),
                event("", "a\nb", None),
                event("resync", "", None),
                event("", "", Some("")),
            ]
        );
        assert_eq!(events_of("data: 1\r\rdata: 2\r\n\r\n"), [event("", "1", None), event("", "2", None)]);
    }

    #[test]
    fn an_endless_line_is_rejected() {
        let mut lines = Lines::ndjson();
        let mib = vec![b'x'; 1 << 20];
        let result = (0..17).try_for_each(|_| lines.push(&mib));
        assert_eq!(result, Err(LineTooLong));
    }
}
