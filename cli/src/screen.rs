//! Output: data as tables, JSON or names on standard output, messages on standard error.
//!
//! All output goes through [`Screen::print`] or [`Screen::message`]; `clippy.toml` forbids other ways. They escape control characters in
//! data from the cluster, so that it cannot control the terminal: see [`Style::encode`].

#![expect(clippy::disallowed_methods, reason = "the only module that writes to standard output and error")]

use crate::exit::Failure;
use crate::text;
use clap::ValueEnum;
use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::io::{IsTerminal, Write};

/// Values of `-o`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For people.
    Table,
    /// A table with all columns.
    Wide,
    /// One JSON document.
    Json,
    /// One JSON object per line.
    Jsonl,
    /// One name per line.
    Name,
    /// For Graphviz; only of drover jobs graph.
    Dot,
}

/// Values of `--color`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ColorChoice {
    /// On a terminal, unless NO_COLOR is set.
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

/// The capabilities of standard output or standard error.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Style {
    /// Colours are wanted.
    pub(crate) color: bool,
    /// The locale has characters beyond ASCII.
    pub(crate) unicode: bool,
    /// It is a terminal.
    pub(crate) terminal: bool,
}

/// Stand for the escape sequences of colours until [`Style::encode`] writes the text, which escapes all others. Unicode reserves these
/// characters for internal use by programs.
const COLORS: [(char, &str); 6] =
    [('\u{fdd0}', "32"), ('\u{fdd1}', "33"), ('\u{fdd2}', "31"), ('\u{fdd3}', "90"), ('\u{fdd4}', "1"), ('\u{fdd5}', "0")];

/// The coloured dot at the start of a line, as `systemctl status` has it. The state is also written behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StatusDot {
    /// Active and healthy.
    Good,
    /// Inactive.
    Off,
    /// In progress.
    Busy,
    /// It works, but needs attention.
    Warning,
    /// Failed or unhealthy.
    Bad,
}

/// Colours by their meaning.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Color {
    /// Good.
    Green,
    /// A warning.
    Yellow,
    /// An error.
    Red,
    /// Less important.
    Grey,
    /// Headings.
    Bold,
}

impl StatusDot {
    fn color(self) -> Color {
        match self {
            Self::Good => Color::Green,
            Self::Off => Color::Grey,
            Self::Busy | Self::Warning => Color::Yellow,
            Self::Bad => Color::Red,
        }
    }
}

impl Style {
    /// The text in a colour, if colours are wanted.
    pub(crate) fn paint(self, color: Color, text: &str) -> String {
        if !self.color || text.is_empty() {
            return text.to_owned();
        }
        let [(green, _), (yellow, _), (red, _), (grey, _), (bold, _), (end, _)] = COLORS;
        let start = match color {
            Color::Green => green,
            Color::Yellow => yellow,
            Color::Red => red,
            Color::Grey => grey,
            Color::Bold => bold,
        };
        format!("{start}{text}{end}")
    }

    /// The text as it is written: with escape sequences for its colours, and on a terminal with all other control characters escaped. Any
    /// text may contain escape sequences: a command, a label, a line of a log.
    pub(crate) fn encode(self, text: &str) -> String {
        let mut out = String::with_capacity(text.len());
        for letter in text.chars() {
            match COLORS.iter().find(|(color, _)| *color == letter) {
                Some((_, code)) if self.color => out.push_str(&format!("\x1b[{code}m")),
                _ if self.terminal && !matches!(letter, '\n' | '\t') => text::push_escaped(&mut out, letter),
                _ => out.push(letter),
            }
        }
        out
    }

    /// JSON as it is written: on a terminal control characters are escaped, which is equivalent JSON.
    fn encode_json(self, json: &str) -> Cow<'_, str> {
        let is_control = |letter: char| text::controls_terminal(letter) && !matches!(letter, '\n' | '\t');
        if !self.terminal || !json.contains(is_control) {
            return Cow::Borrowed(json);
        }
        let escaped = |letter| if is_control(letter) { format!("\\u{:04x}", u32::from(letter)) } else { letter.to_string() };
        Cow::Owned(json.chars().map(escaped).collect())
    }

    /// A text that must stay on one line: on a terminal line breaks are escaped as well.
    fn one_line(self, text: &str) -> String {
        if !self.terminal {
            return text.to_owned();
        }
        let mut out = String::with_capacity(text.len());
        text.chars().for_each(|letter| text::push_escaped(&mut out, letter));
        out
    }

    /// The character of a dot.
    pub(crate) fn dot(self, dot: StatusDot) -> String {
        let glyph = match (dot, self.unicode) {
            (StatusDot::Good, true) => "●",
            (StatusDot::Off, true) => "○",
            (StatusDot::Busy, true) => "↻",
            (StatusDot::Warning, _) => "!",
            (StatusDot::Bad, true) => "×",
            (StatusDot::Good, false) => "*",
            (StatusDot::Off, false) => "o",
            (StatusDot::Busy, false) => "~",
            (StatusDot::Bad, false) => "x",
        };
        self.paint(dot.color(), glyph)
    }

    /// The content of an empty cell.
    pub(crate) fn none(self) -> &'static str {
        if self.unicode { "–" } else { "-" }
    }

    /// An arrow to the right.
    pub(crate) fn arrow(self) -> &'static str {
        if self.unicode { "→" } else { "->" }
    }

    /// A bar of ten parts and its percentage, `██████░░░░ 58%`.
    pub(crate) fn bar(self, used: f64, total: f64) -> String {
        let share = if total > 0.0 { (used / total).clamp(0.0, 1.0) } else { 0.0 };
        let (full, empty) = if self.unicode { ("█", "░") } else { ("#", ".") };
        let parts = (share * 10.0).round() as usize;
        let color = match share {
            s if s >= 0.9 => Color::Red,
            s if s >= 0.75 => Color::Yellow,
            _ => Color::Green,
        };
        let bar = format!("{}{}", self.paint(color, &full.repeat(parts)), empty.repeat(10 - parts));
        format!("{bar} {:.0}%", share * 100.0)
    }
}

/// A table with headings. Each row may start with a dot.
#[derive(Debug, Clone, Default)]
pub(crate) struct Table {
    headings: Vec<&'static str>,
    rows: Vec<Row>,
}

#[derive(Debug, Clone)]
struct Row {
    dot: Option<StatusDot>,
    cells: Vec<String>,
}

impl Table {
    /// A table with these columns.
    pub(crate) fn new(headings: &[&'static str]) -> Self {
        Self { headings: headings.to_vec(), rows: Vec::new() }
    }

    /// Adds a row. An empty cell is shown as a dash.
    pub(crate) fn row(&mut self, dot: Option<StatusDot>, cells: Vec<String>) {
        debug_assert_eq!(cells.len(), self.headings.len(), "a cell for each column");
        self.rows.push(Row { dot, cells });
    }

    /// The text. Columns are as wide as their widest cell.
    pub(crate) fn render(&self, style: Style, headings: bool) -> String {
        let marked = self.rows.iter().any(|row| row.dot.is_some());
        let shown = |cell: &str| if cell.is_empty() { style.none().to_owned() } else { style.one_line(cell) };
        let width = |column: usize| {
            let cells = self.rows.iter().map(|row| shown(&row.cells[column]).chars().count());
            cells.chain(headings.then(|| self.headings[column].chars().count())).max().unwrap_or(0)
        };
        let widths: Vec<usize> = (0..self.headings.len()).map(width).collect();
        let line = |dot: &str, cells: &[String], color: Option<Color>| {
            let mut text = String::new();
            for (cell, width) in cells.iter().zip(&widths) {
                text.push_str(&format!("{cell:<width$}  "));
            }
            let text = text.trim_end();
            let text = color.map_or_else(|| text.to_owned(), |color| style.paint(color, text));
            if marked { format!("{dot} {text}\n") } else { format!("{text}\n") }
        };
        let mut text = String::new();
        if headings {
            let cells: Vec<String> = self.headings.iter().map(|heading| (*heading).to_owned()).collect();
            text.push_str(&line(" ", &cells, Some(Color::Bold)));
        }
        for row in &self.rows {
            let cells: Vec<String> = row.cells.iter().map(|cell| shown(cell)).collect();
            let dot = row.dot.map_or_else(|| " ".to_owned(), |dot| style.dot(dot));
            text.push_str(&line(&dot, &cells, None));
        }
        text
    }
}

/// Lines of `name: value` with aligned colons, as in `systemctl status`.
#[derive(Debug, Clone, Default)]
pub(crate) struct KeyValueList {
    lines: Vec<(&'static str, String)>,
}

impl KeyValueList {
    /// Adds a line, unless the value is empty.
    pub(crate) fn line(&mut self, name: &'static str, value: impl Into<String>) {
        let value = value.into();
        if !value.is_empty() {
            self.lines.push((name, value));
        }
    }

    /// The text.
    pub(crate) fn render(&self) -> String {
        let width = self.lines.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
        let line = |(name, value): &(&str, String)| format!("  {name:>width$}: {}\n", text::hanging(value, width + 4));
        self.lines.iter().map(line).collect()
    }
}

/// A list in all output formats.
#[derive(Debug)]
pub(crate) struct Listing<'a> {
    /// Its name in JSON, `apps`.
    pub(crate) kind: &'a str,
    /// The items as the API returned them.
    pub(crate) items: &'a [Value],
    /// The name of each.
    pub(crate) names: Vec<String>,
    /// For people.
    pub(crate) table: Table,
    /// The message for an empty list.
    pub(crate) empty: &'a str,
}

/// Standard output and standard error.
#[derive(Debug, Clone)]
pub(crate) struct Screen {
    /// The format of standard output.
    pub(crate) format: Format,
    /// With headings.
    pub(crate) legend: bool,
    /// Standard output.
    pub(crate) out: Style,
    /// Standard error.
    pub(crate) err: Style,
    /// Whether a user at a terminal can read hints and answer questions.
    pub(crate) interactive: bool,
    /// The time zone of the user.
    pub(crate) zone: TimeZone,
}

impl Screen {
    /// Settings from options and environment variables.
    pub(crate) fn new(format: Format, color: ColorChoice, legend: bool) -> Self {
        let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        // The first one that is set counts, as in setlocale(3).
        let locale = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().find_map(variable).unwrap_or_default().to_lowercase();
        let unicode = locale.contains("utf-8") || locale.contains("utf8");
        let wanted = |is_terminal: bool| match color {
            ColorChoice::Always => true,
            ColorChoice::Never => false,
            ColorChoice::Auto if variable("NO_COLOR").is_some() => false,
            ColorChoice::Auto if variable("CLICOLOR_FORCE").is_some_and(|value| value != "0") => true,
            ColorChoice::Auto => is_terminal && variable("TERM").is_none_or(|term| term != "dumb"),
        };
        let style = |terminal| Style { color: wanted(terminal), unicode, terminal };
        Self {
            format,
            legend,
            out: style(std::io::stdout().is_terminal()),
            err: style(std::io::stderr().is_terminal()),
            interactive: std::io::stdin().is_terminal() && std::io::stderr().is_terminal(),
            zone: TimeZone::system(),
        }
    }

    /// Whether standard output and standard error lead to the same file or terminal.
    pub(crate) fn has_one_output(&self) -> bool {
        let (output, errors) = (rustix::fs::fstat(std::io::stdout()), rustix::fs::fstat(std::io::stderr()));
        matches!((output, errors), (Ok(a), Ok(b)) if (a.st_dev, a.st_ino) == (b.st_dev, b.st_ino))
    }

    /// The current time.
    pub(crate) fn now(&self) -> Timestamp {
        Timestamp::now()
    }

    /// The current time in the user's time zone.
    pub(crate) fn now_zoned(&self) -> Zoned {
        self.now().to_zoned(self.zone.clone())
    }

    /// Whether a program reads standard output.
    pub(crate) fn is_for_programs(&self) -> bool {
        matches!(self.format, Format::Json | Format::Jsonl | Format::Name)
    }

    /// Writes data, JSON or text, with control characters escaped.
    pub(crate) fn print(&self, text: &str) -> Result<(), Failure> {
        if self.is_for_programs() {
            self.print_raw(&self.out.encode_json(text))
        } else {
            self.print_raw(&self.out.encode(text))
        }
    }

    /// Writes data unchanged.
    pub(crate) fn print_raw(&self, text: &str) -> Result<(), Failure> {
        self.write(text.as_bytes())
    }

    /// Writes a part of a file: unchanged, or as text with control characters escaped if a terminal shows it.
    pub(crate) fn print_bytes(&self, bytes: &[u8]) -> Result<(), Failure> {
        if self.out.terminal { self.print_raw(&self.out.encode(&String::from_utf8_lossy(bytes))) } else { self.write(bytes) }
    }

    /// Writes to standard output, unchanged.
    pub(crate) fn write(&self, bytes: &[u8]) -> Result<(), Failure> {
        let mut out = std::io::stdout().lock();
        out.write_all(bytes).and_then(|()| out.flush()).map_err(|error| Failure::output_failed(&error))
    }

    /// Writes one line to standard error.
    pub(crate) fn notice(&self, line: &str) {
        self.message(&format!("{}\n", text::hanging(line, 4)));
    }

    /// Writes a message to standard error.
    pub(crate) fn message(&self, text: &str) {
        // Continue if standard error is closed.
        std::io::stderr().write_all(self.err.encode(text).as_bytes()).ok();
    }

    /// Suggests the next command to a user at a terminal.
    pub(crate) fn hint(&self, line: &str) {
        let wanted = std::env::var("DROVER_HINTS").map_or(true, |value| value != "0");
        if wanted && self.interactive && !self.is_for_programs() {
            self.notice(&self.err.paint(Color::Grey, line));
        }
    }

    /// Prints a list in the requested format.
    pub(crate) fn list(&self, listing: &Listing<'_>) -> Result<(), Failure> {
        match self.format {
            Format::Json => self.json(&json!({"apiVersion": "drover/v1", listing.kind: listing.items})),
            Format::Jsonl => self.print(&listing.items.iter().map(|item| format!("{item}\n")).collect::<String>()),
            Format::Name => self.print(&listing.names.iter().map(|name| format!("{name}\n")).collect::<String>()),
            Format::Table | Format::Wide | Format::Dot if listing.items.is_empty() => {
                self.notice(listing.empty);
                Ok(())
            }
            Format::Table | Format::Wide | Format::Dot => self.print(&listing.table.render(self.out, self.legend)),
        }
    }

    /// Prints one object: as JSON, as its name, or as text.
    pub(crate) fn object(&self, value: &Value, name: &str, text: impl FnOnce() -> String) -> Result<(), Failure> {
        match self.format {
            Format::Json => self.json(value),
            Format::Jsonl => self.print(&format!("{value}\n")),
            Format::Name => self.print(&format!("{name}\n")),
            Format::Table | Format::Wide | Format::Dot => self.print(&text()),
        }
    }

    fn json(&self, value: &Value) -> Result<(), Failure> {
        self.print(&format!("{}\n", serde_json::to_string_pretty(value).expect("a JSON value prints")))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// No colours, UTF-8.
    pub(crate) const PLAIN: Style = Style { color: false, unicode: true, terminal: false };

    fn table() -> Table {
        let mut table = Table::new(&["NAME", "STATE", "NOTE"]);
        table.row(Some(StatusDot::Good), vec!["/größe".into(), "running".into(), String::new()]);
        table.row(Some(StatusDot::Bad), vec!["/x".into(), "failed".into(), "exit 3".into()]);
        table
    }

    #[test]
    fn columns_are_as_wide_as_needed() {
        assert_eq!(
            table().render(PLAIN, true),
            "  NAME    STATE    NOTE
● /größe  running  –
× /x      failed   exit 3
"
        );
        assert_eq!(table().render(PLAIN, false), "● /größe  running  –\n× /x      failed   exit 3\n");
    }

    #[test]
    fn tables_work_in_ascii() {
        assert_eq!(
            table().render(Style::default(), true),
            "  NAME    STATE    NOTE\n* /größe  running  -\nx /x      failed   exit 3\n"
        );
    }

    #[test]
    fn colours_do_not_move_columns() {
        let style = Style { color: true, ..PLAIN };
        let coloured = style.encode(&table().render(style, true));
        let mut plain = String::new();
        let mut rest = coloured.as_str();
        while let Some(at) = rest.find('\x1b') {
            plain.push_str(&rest[..at]);
            rest = &rest[at + rest[at..].find('m').expect("escapes end in m") + 1..];
        }
        plain.push_str(rest);
        assert_ne!(coloured, plain);
        assert_eq!(plain, table().render(PLAIN, true));
    }

    #[test]
    fn a_terminal_gets_no_control_characters_but_colours() {
        let mut table = Table::new(&["NAME", "NOTE"]);
        table.row(Some(StatusDot::Bad), vec!["/x".into(), "a\nb\x1b[2J".into()]);
        table.row(None, vec!["\u{202e}y\u{9b}1m".into(), "é ✓".into()]);
        let shown = |style: Style| style.encode(&table.render(style, false));
        let terminal = Style { terminal: true, ..PLAIN };
        assert_eq!(shown(terminal), "× /x                 a\\nb\\x1b[2J\n  \\u{202e}y\\u{9b}1m  é ✓\n");
        assert_eq!(shown(Style { color: true, ..terminal }), shown(terminal).replace('×', "\x1b[31m×\x1b[0m"));
        assert!(shown(PLAIN).contains("a\nb\x1b[2J"), "a pipe gets the bytes unchanged");
    }

    #[test]
    fn json_for_a_terminal_has_no_control_characters_and_stays_equivalent() {
        let value = json!({"cmd": "a\n\u{9b}2J \u{7f}\u{202e}é ✓ \u{2066}"});
        let terminal = Style { terminal: true, ..PLAIN };
        for json in [value.to_string(), format!("{value:#}\n")] {
            let shown = terminal.encode_json(&json);
            assert!(shown.contains(r"\u009b2J \u007f\u202eé ✓ \u2066"), "{shown}");
            assert_eq!(serde_json::from_str::<Value>(&shown).unwrap(), value);
            assert_eq!(PLAIN.encode_json(&json), json, "a pipe gets the bytes unchanged");
        }
    }

    #[test]
    fn bars_have_ten_parts() {
        assert_eq!(PLAIN.bar(5.8, 10.0), "██████░░░░ 58%");
        assert_eq!(Style::default().bar(0.0, 0.0), ".......... 0%");
    }

    #[test]
    fn lists_align_their_colons() {
        let mut list = KeyValueList::default();
        list.line("State", "running");
        list.line("Nothing", "");
        list.line("Unit", "a.service\nb.service");
        assert_eq!(list.render(), "  State: running\n   Unit: a.service\n         b.service\n");
    }
}
