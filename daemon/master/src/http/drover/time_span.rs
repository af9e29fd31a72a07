//! Time spans in requests, such as `90d`.

use drover_core::model::time::Millis;
use jiff::Unit;
use jiff::civil::{Date, date};

/// Years and months have different lengths. They are counted from this day: a year has 365 days, a month 31.
const START: Date = date(2001, 1, 1);

/// Parses a time span, such as `90d` or `1h 30min`.
pub(super) fn parse(text: &str) -> Option<Millis> {
    let span = jiff::fmt::friendly::SpanParser::new().parse_span(text).ok()?;
    let millis = span.total((Unit::Millisecond, START)).ok()?;
    (millis >= 0.0).then_some(Millis(millis as u64))
}
