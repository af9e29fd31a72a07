//! Values of unit properties: their format in definitions, and their D-Bus types.

use super::capabilities::why_no_capability;
use super::credentials;
use itertools::Itertools;

/// A value for `StartTransientUnit`. Each variant corresponds to one D-Bus signature, given in its comment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PropertyValue {
    /// `b`
    Bool(bool),
    /// `i`
    I32(i32),
    /// `u`
    U32(u32),
    /// `t`; [`u64::MAX`] is infinity.
    U64(u64),
    /// `s`
    Text(String),
    /// `as`
    Texts(Vec<String>),
    /// `a(sb)`: files that must exist.
    Files(Vec<String>),
    /// `a(ssbt)`: source and target of recursive bind mounts, and whether the source may be missing. A mount of `/run`
    /// is not recursive.
    Binds(Vec<(String, String, bool)>),
    /// `a(ss)`: names and values.
    Pairs(Vec<(String, String)>),
    /// `a(sst)`: state directories, and symbolic links to them. Both are relative to the service manager's state directory.
    Links(Vec<(String, String)>),
    /// `aay`: byte strings, as for `LogExtraFields`.
    ByteTexts(Vec<Vec<u8>>),
    /// `(bas)`: whether the list contains what is allowed (`true`) or denied.
    Filter(bool, Vec<String>),
    /// `(aiai)`: exit codes, signals.
    Exits(Vec<i32>, Vec<i32>),
    /// `a(sbbs)`: one negated condition with its type and parameter.
    Unless(&'static str, String),
    /// `a(sasb)`: one program with its arguments, in which systemd expands variables.
    Exec {
        /// Path of the program.
        path: String,
        /// The arguments, including `argv[0]`.
        argv: Vec<String>,
    },
}

/// Format of a property in definitions.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    Bool,
    /// One of these words.
    Word(&'static [&'static str]),
    /// `yes`, `no` or one of these words; sent as text.
    BoolOrWord(&'static [&'static str]),
    /// A size, or `infinity`.
    Bytes,
    /// Percentage of one CPU. Sent as microseconds per second under this D-Bus name.
    Percent(&'static str),
    /// A time span, sent under this D-Bus name.
    Span(&'static str),
    Int(i32, i32),
    Count(u64, u64),
    /// Like [`Kind::Count`], but 32 bits on D-Bus.
    ShortCount(u32, u32),
    /// `soft:hard` or one number for both; sent as two properties.
    Limit,
    /// Like [`Kind::Limit`], in bytes.
    LimitBytes,
    Octal,
    /// An absolute path, or `~`.
    Directory,
    /// Absolute paths, each with an optional `-` prefix.
    Paths,
    /// A list of words. A `~` before it makes it a deny list.
    Filter(fn(&str) -> bool),
    Words(fn(&str) -> bool),
    Capabilities(&'static [(&'static str, u32)]),
    /// `NAME:/PATH`, several separated by spaces.
    Credentials,
    Namespaces,
    Signal,
    Exits,
    Level,
    Label,
}

type Values = Vec<(String, PropertyValue)>;

impl Kind {
    /// Parses `text` as the value of `name`. The error says what the value must be and fits after the name.
    pub(super) fn parse(self, name: &str, text: &str) -> Result<Values, String> {
        use PropertyValue as V;
        let (sent_as, value) = match self {
            Kind::Bool => (name, V::Bool(parse_bool(text).ok_or("must be yes or no")?)),
            Kind::Word(words) => (name, V::Text(pick(words, text).ok_or_else(|| one_of(words))?)),
            Kind::BoolOrWord(words) => {
                let word = match parse_bool(text) {
                    Some(yes) => Some(if yes { "yes" } else { "no" }.to_owned()),
                    None => pick(words, text),
                };
                (name, V::Text(word.ok_or_else(|| format!("must be yes, no or {}", words.join(", ")))?))
            }
            Kind::Bytes => (name, V::U64(parse_bytes(text).ok_or("must be a size such as 512M, or infinity")?)),
            Kind::Percent(sent_as) => {
                (sent_as, V::U64(parse_percent(text).ok_or("must be a percentage of one CPU such as 150%")?))
            }
            Kind::Span(sent_as) => (sent_as, V::U64(parse_span_us(text).ok_or("must be a time span such as 30s or 5min 20s")?)),
            Kind::Int(low, high) => {
                let number = text.parse().ok().filter(|n| (low..=high).contains(n));
                (name, V::I32(number.ok_or_else(|| format!("must be a whole number from {low} to {high}"))?))
            }
            Kind::Count(low, high) => {
                let number = text.parse().ok().filter(|n| (low..=high).contains(n));
                (name, V::U64(number.ok_or_else(|| format!("must be a whole number from {low} to {high}"))?))
            }
            Kind::ShortCount(low, high) => {
                let number = text.parse().ok().filter(|n| (low..=high).contains(n));
                (name, V::U32(number.ok_or_else(|| format!("must be a whole number from {low} to {high}"))?))
            }
            Kind::Limit => return limit(name, text, parse_count, "must be a number, infinity, or SOFT:HARD"),
            Kind::LimitBytes => return limit(name, text, parse_bytes, "must be a size, infinity, or SOFT:HARD"),
            Kind::Octal => {
                let mode = u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777);
                (name, V::U32(mode.ok_or("must be an octal mode such as 0027")?))
            }
            Kind::Directory => {
                let good = text == "~" || is_clean_path(text.strip_prefix('-').unwrap_or(text));
                (
                    name,
                    V::Text(
                        good.then(|| text.to_owned())
                            .ok_or("must be an absolute path without '..', quotes and backslashes, or ~")?,
                    ),
                )
            }
            Kind::Paths => {
                let bad = |word: &str| !is_clean_path(word.trim_start_matches(['-', '+']));
                let words: Vec<String> = text.split_whitespace().map(str::to_owned).collect_vec();
                if words.iter().any(|word| bad(word)) {
                    return Err("must be absolute paths without '..', quotes and backslashes, separated by spaces".into());
                }
                (name, V::Texts(words))
            }
            Kind::Filter(is_good) => {
                let (allow, list) = match text.strip_prefix('~') {
                    Some(rest) => (false, rest),
                    None => (true, text),
                };
                let words = if list == "none" { Vec::new() } else { words(list, is_good)? };
                (name, V::Filter(allow, words))
            }
            Kind::Words(is_good) => (name, V::Texts(words(text, is_good)?)),
            Kind::Capabilities(allowed) => (name, V::U64(capabilities(text, allowed)?)),
            Kind::Credentials => (name, V::Pairs(credentials::parse(text)?)),
            Kind::Namespaces => (name, V::U64(namespaces(text)?)),
            Kind::Signal => (name, V::I32(parse_signal(text).ok_or("must be a signal's name such as SIGINT")?)),
            Kind::Exits => (name, exits(text)?),
            Kind::Level => {
                let number = LEVELS.iter().position(|level| *level == text).and_then(|at| i32::try_from(at).ok());
                (name, V::I32(number.ok_or_else(|| one_of(LEVELS))?))
            }
            Kind::Label => {
                let good = !text.is_empty() && text.len() <= 128 && !text.contains(means_something);
                (
                    name,
                    V::Text(
                        good.then(|| text.to_owned())
                            .ok_or("must be a short text without backslashes and control characters")?,
                    ),
                )
            }
        };
        Ok(vec![(sent_as.to_owned(), value)])
    }
}

/// Parses systemd's values for booleans.
pub(crate) fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "yes" | "true" | "on" | "1" | "y" | "t" => Some(true),
        "no" | "false" | "off" | "0" | "n" | "f" => Some(false),
        _ => None,
    }
}

fn pick(words: &[&str], text: &str) -> Option<String> {
    words.iter().find(|word| **word == text).map(|word| (*word).to_owned())
}

fn one_of(words: &[&str]) -> String {
    format!("must be one of {}", words.join(", "))
}

fn words(text: &str, is_good: fn(&str) -> bool) -> Result<Vec<String>, String> {
    match text.split_whitespace().find(|word| !is_good(word)) {
        Some(bad) => Err(format!("must be names separated by spaces, and {bad:?} is none that is known here")),
        None => Ok(text.split_whitespace().map(str::to_owned).collect_vec()),
    }
}

fn is_clean_path(path: &str) -> bool {
    let is_bad = |c: char| means_something(c) || c == '"' || c == '\'';
    path.starts_with('/') && !path.split('/').any(|part| part == ".." || part == ".") && !path.contains(is_bad)
}

/// Whether systemd would interpret the character in a unit file. It writes paths and texts unescaped and reads the file
/// again at each daemon-reload. A backslash at the end of a value would join the next line, which may be a protection.
fn means_something(c: char) -> bool {
    c.is_control() || c == '\\'
}

fn parse_count(text: &str) -> Option<u64> {
    if text == "infinity" { Some(u64::MAX) } else { text.parse().ok() }
}

fn parse_bytes(text: &str) -> Option<u64> {
    if text == "infinity" {
        return Some(u64::MAX);
    }
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let shift = match &text[digits.len()..] {
        "" | "B" => 0,
        "K" => 10,
        "M" => 20,
        "G" => 30,
        "T" => 40,
        _ => return None,
    };
    digits.trim_end().parse::<u64>().ok()?.checked_mul(1 << shift)
}

fn parse_percent(text: &str) -> Option<u64> {
    let percent: u64 = text.strip_suffix('%')?.trim_end().parse().ok()?;
    // CPUQuotaPerSecUSec: microseconds of CPU time per second.
    (1..=100_000).contains(&percent).then_some(percent * 10_000)
}

/// Parses a time span as in systemd.time(7), including `infinity`. A number without a unit is in seconds.
pub(super) fn parse_span_us(text: &str) -> Option<u64> {
    if text == "infinity" {
        return Some(u64::MAX);
    }
    let mut rest = text.trim();
    let mut total: u64 = 0;
    if rest.is_empty() {
        return None;
    }
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
        let number: u64 = rest[..digits].parse().ok()?;
        rest = rest[digits..].trim_start();
        let letters = rest.find(|c: char| !c.is_alphabetic()).unwrap_or(rest.len());
        let unit_us: u64 = match &rest[..letters] {
            "us" | "usec" => 1,
            "ms" | "msec" => 1_000,
            "" | "s" | "sec" | "second" | "seconds" => 1_000_000,
            "m" | "min" | "minute" | "minutes" => 60_000_000,
            "h" | "hr" | "hour" | "hours" => 3_600_000_000,
            "d" | "day" | "days" => 86_400_000_000,
            _ => return None,
        };
        rest = rest[letters..].trim_start();
        total = total.checked_add(number.checked_mul(unit_us)?)?;
    }
    // Zero would mean "no limit" to systemd, the opposite of its literal meaning.
    (total > 0).then_some(total)
}

fn limit(name: &str, text: &str, parse: fn(&str) -> Option<u64>, must: &str) -> Result<Values, String> {
    let (soft, hard) = text.split_once(':').unwrap_or((text, text));
    let (soft, hard) = parse(soft).zip(parse(hard)).filter(|(soft, hard)| soft <= hard).ok_or_else(|| must.to_owned())?;
    Ok(vec![(name.to_owned(), PropertyValue::U64(hard)), (format!("{name}Soft"), PropertyValue::U64(soft))])
}

fn capabilities(text: &str, allowed: &[(&str, u32)]) -> Result<u64, String> {
    let (inverted, list) = match text.strip_prefix('~') {
        Some(rest) => (true, rest),
        None => (false, text),
    };
    let mut mask = 0;
    for word in list.split_whitespace() {
        let Some((_, bit)) = allowed.iter().find(|(name, _)| *name == word) else {
            return Err(why_no_capability(word));
        };
        mask |= 1 << bit;
    }
    let all = allowed.iter().fold(0, |mask, (_, bit)| mask | (1 << bit));
    Ok(if inverted { all & !mask } else { mask })
}

/// systemd's names of namespaces, with their `CLONE_NEW…` flags.
const NAMESPACES: &[(&str, u64)] = &[
    ("cgroup", 0x0200_0000),
    ("ipc", 0x0800_0000),
    ("mnt", 0x0002_0000),
    ("net", 0x4000_0000),
    ("pid", 0x2000_0000),
    ("user", 0x1000_0000),
    ("uts", 0x0400_0000),
];

/// The D-Bus property contains the allowed namespaces, so `yes` (restrict all) is an empty mask.
fn namespaces(text: &str) -> Result<u64, String> {
    let all = NAMESPACES.iter().fold(0, |mask, (_, bit)| mask | bit);
    if let Some(restrict) = parse_bool(text) {
        return Ok(if restrict { 0 } else { all });
    }
    let (inverted, list) = match text.strip_prefix('~') {
        Some(rest) => (true, rest),
        None => (false, text),
    };
    let mut mask = 0;
    for word in list.split_whitespace() {
        let bit = NAMESPACES.iter().find(|(name, _)| *name == word);
        mask |= bit.ok_or("must be yes, no or some of cgroup, ipc, mnt, net, pid, user, uts")?.1;
    }
    Ok(if inverted { all & !mask } else { mask })
}

/// Signals with their numbers on Linux (signal(7)). Of two names, the first is the usual one.
const SIGNALS: &[(&str, i32)] = &[
    ("SIGHUP", 1),
    ("SIGINT", 2),
    ("SIGQUIT", 3),
    ("SIGILL", 4),
    ("SIGTRAP", 5),
    ("SIGABRT", 6),
    ("SIGBUS", 7),
    ("SIGFPE", 8),
    ("SIGKILL", 9),
    ("SIGUSR1", 10),
    ("SIGSEGV", 11),
    ("SIGUSR2", 12),
    ("SIGPIPE", 13),
    ("SIGALRM", 14),
    ("SIGTERM", 15),
    ("SIGSTKFLT", 16),
    ("SIGCHLD", 17),
    ("SIGCONT", 18),
    ("SIGSTOP", 19),
    ("SIGTSTP", 20),
    ("SIGTTIN", 21),
    ("SIGTTOU", 22),
    ("SIGURG", 23),
    ("SIGXCPU", 24),
    ("SIGXFSZ", 25),
    ("SIGVTALRM", 26),
    ("SIGPROF", 27),
    ("SIGWINCH", 28),
    ("SIGIO", 29),
    ("SIGPWR", 30),
    ("SIGSYS", 31),
    ("SIGRTMIN", REALTIME.0),
    ("SIGRTMAX", REALTIME.1),
    ("SIGIOT", 6),
    ("SIGCLD", 17),
    ("SIGPOLL", 29),
];

/// The first and the last real-time signal, as glibc, systemd and Docker count them.
const REALTIME: (i32, i32) = (34, 64);

/// The number of a signal that is written as `SIGTERM`, `TERM`, `15`, `SIGRTMIN+3` or `SIGRTMAX-1`.
pub fn parse_signal(text: &str) -> Option<i32> {
    let (name, (first, last)) = (text.strip_prefix("SIG").unwrap_or(text), REALTIME);
    let offset = |prefix| Some(i32::from(name.strip_prefix(prefix)?.parse::<u8>().ok()?)).filter(|n| *n <= last - first);
    let named = SIGNALS.iter().find(|(known, _)| known.strip_prefix("SIG") == Some(name)).map(|(_, number)| *number);
    named
        .or_else(|| offset("RTMIN+").map(|n| first + n))
        .or_else(|| offset("RTMAX-").map(|n| last - n))
        .or_else(|| text.parse().ok().filter(|n| (1..=last).contains(n)))
}

/// Returns `SIGTERM`, or `signal 40` if the signal has no name here.
pub(crate) fn signal_name(number: i32) -> String {
    match SIGNALS.iter().find(|(_, known)| *known == number) {
        Some((name, _)) => (*name).to_owned(),
        None => format!("signal {number}"),
    }
}

fn exits(text: &str) -> Result<PropertyValue, String> {
    let (mut codes, mut signals) = (Vec::new(), Vec::new());
    for word in text.split_whitespace() {
        match word.parse::<u8>() {
            Ok(code) => codes.push(i32::from(code)),
            Err(_) if word.starts_with("SIG") => signals.push(parse_signal(word).ok_or(EXITS)?),
            Err(_) => return Err(EXITS.into()),
        }
    }
    Ok(PropertyValue::Exits(codes, signals))
}

const EXITS: &str = "must be exit codes from 0 to 255 and signals' names, separated by spaces";

const LEVELS: &[&str] = &["emerg", "alert", "crit", "err", "warning", "notice", "info", "debug"];
