//! The log entries whose records a store has received.

use drover_core::model::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Consecutive log entries whose records a master lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    pub(crate) after: u64,
    pub(crate) upto: u64,
}

/// Consecutive log entries whose records a master has. Without any, it marks how far the log has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Span {
    pub(crate) after: u64,
    pub(crate) upto: u64,
    /// The entries before the span are older than this.
    pub(crate) since: Timestamp,
}

/// Spans in ascending order, with a gap between any two.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Coverage(Vec<Span>);

impl Gap {
    /// All entries up to the one with this index.
    pub fn up_to(index: u64) -> Self {
        Self { after: 0, upto: index }
    }
}

impl Coverage {
    pub(crate) fn add(&mut self, span: Span) {
        self.0.insert(self.0.partition_point(|known| known.after <= span.after), span);
        self.0.dedup_by(|later, earlier| {
            let touches = later.after <= earlier.upto;
            if touches {
                earlier.upto = earlier.upto.max(later.upto);
            }
            touches
        });
    }

    pub(crate) fn contains(&self, index: u64) -> bool {
        self.0.iter().any(|span| span.after < index && index <= span.upto)
    }

    pub(crate) fn is_complete_upto(&self, index: u64) -> bool {
        self.0.first().is_some_and(|span| span.after == 0 && index <= span.upto)
    }

    pub(crate) fn gaps(&self) -> Vec<Gap> {
        let ends = [0].into_iter().chain(self.0.iter().map(|span| span.upto));
        ends.zip(&self.0).map(|(after, span)| Gap { after, upto: span.after }).filter(|gap| gap.after < gap.upto).collect()
    }

    /// The time before which records may be missing.
    pub(crate) fn incomplete_until(&self) -> Option<Timestamp> {
        self.0.last().filter(|span| span.after > 0).map(|span| span.since)
    }

    /// Closes the gaps whose records would have been deleted by now.
    pub(crate) fn close_gaps_before(&mut self, cutoff: Timestamp) {
        if let Some(span) = self.0.iter().rfind(|span| span.after > 0 && span.since < cutoff).copied() {
            self.add(Span { after: 0, ..span });
        }
    }

    /// The first entries that another master lacks and this one has.
    pub(crate) fn first_within(&self, gaps: &[Gap]) -> Option<Span> {
        let common = |gap: &Gap, span: &Span| Span { after: gap.after.max(span.after), upto: gap.upto.min(span.upto), ..*span };
        gaps.iter().find_map(|gap| self.0.iter().map(|span| common(gap, span)).find(|span| span.after < span.upto))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(spans: &[(u64, u64)]) -> Coverage {
        let mut coverage = Coverage::default();
        spans.iter().for_each(|&(after, upto)| coverage.add(Span { after, upto, since: Timestamp(after.cast_signed()) }));
        coverage
    }

    fn gaps(coverage: &Coverage) -> Vec<(u64, u64)> {
        coverage.gaps().iter().map(|gap| (gap.after, gap.upto)).collect()
    }

    #[test]
    fn spans_that_touch_are_joined() {
        for (spans, expect, until) in [
            (vec![(0, 0), (0, 5), (5, 9)], vec![], None),
            (vec![(7, 7)], vec![(0, 7)], Some(7)),
            (vec![(0, 3), (7, 7), (7, 9), (20, 30)], vec![(3, 7), (9, 20)], Some(20)),
            (vec![(7, 9), (20, 30), (9, 20)], vec![(0, 7)], Some(7)),
            (vec![(7, 9), (20, 30), (0, 25)], vec![], None),
        ] {
            let coverage = of(&spans);
            assert_eq!((gaps(&coverage), coverage.incomplete_until()), (expect, until.map(Timestamp)), "{spans:?}");
        }
    }

    #[test]
    fn only_expired_gaps_are_closed() {
        let mut coverage = of(&[(7, 9), (12, 14), (20, 30)]);
        coverage.close_gaps_before(Timestamp(15));
        assert_eq!(gaps(&coverage), [(14, 20)]);
    }
}
