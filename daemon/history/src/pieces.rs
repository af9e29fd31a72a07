//! The messages with which a master fetches the records that it lacks from another one.

use crate::coverage::{Gap, Span};
use crate::reader::Reader;
use crate::record::{Position, Record};
use crate::store::Error;
use redb::ReadableTable;
use serde::{Deserialize, Serialize};

/// A piece ends with the record that makes it larger than this.
const PIECE_BYTES: usize = if cfg!(test) { 2000 } else { 1 << 20 };

/// Size limit of a piece as JSON. The arguments of its last run may fill a proposal.
pub const PIECE_BYTES_MAX: usize = 40 << 20;

/// What a master asks for.
#[derive(Debug, Serialize, Deserialize)]
pub struct PieceRequest {
    gaps: Vec<Gap>,
    /// The last record of the previous piece, whose entry may have more.
    resume: Option<Position>,
}

/// The first records that the other master has of those entries.
#[derive(Debug, Serialize, Deserialize)]
pub struct Piece {
    /// The entries that are complete with this piece.
    pub(crate) span: Span,
    pub(crate) records: Vec<(Position, Record)>,
}

impl PieceRequest {
    /// The request for the first piece.
    pub fn new(gaps: Vec<Gap>) -> Self {
        Self { gaps, resume: None }
    }

    /// Makes it the request for what follows a piece.
    pub fn advance(&mut self, piece: &Piece) {
        self.gaps.retain(|gap| gap.upto > piece.span.upto);
        self.gaps.iter_mut().for_each(|gap| gap.after = gap.after.max(piece.span.upto));
        self.resume = piece.records.last().map(|(position, _)| *position);
    }
}

impl Reader {
    /// The response to another master; `None` if this one has none of the entries.
    pub fn piece(&self, request: &PieceRequest) -> Option<Piece> {
        self.read(|tables| {
            let Some(mut span) = tables.coverage.first_within(&request.gaps) else { return Ok(None) };
            // The piece includes the seeds at the start of the span: the runs that this master has copied from the state because it
            // lacks the earlier entries. They are its only records of these entries.
            let seeds = Position(span.after, Position::FIRST_SEED);
            let first = request.resume.map_or(seeds, |last| seeds.max(Position(last.0, last.1.saturating_add(1))));
            let (first, last) = (first.encode(), Position(span.upto, u32::MAX).encode());
            let (mut records, mut bytes) = (Vec::new(), 0);
            for entry in tables.records.range(first.as_slice()..=last.as_slice())? {
                let (position, json) = entry?;
                let position = Position::decode(position.value()).ok_or_else(Error::invalid)?;
                if bytes > PIECE_BYTES {
                    span.upto = span.after.max(position.0.saturating_sub(1));
                    break;
                }
                bytes += json.value().len();
                records.push((position, serde_json::from_slice(json.value())?));
            }
            Ok(Some(Piece { span, records }))
        })?
    }
}
