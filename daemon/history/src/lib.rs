//! What each master keeps on its disk, outside the replicated state: finished runs, skipped slots, and who has changed what.
//!
//! ```text
//! applied commands ─► feed ─► queue ─► writer (thread) ─► store (redb) ─► reader ─► runs, changes
//!                              ▲                                            │
//!                              └──────────── pieces ◄── another master ◄────┘
//! ```
//!
//! Every master derives the same records from the same log. A record has the position of its event in the log, and the store knows
//! which entries it covers. So a replay adds nothing twice, and a master can ask others for exactly the entries that it has missed.
//!
//! Nothing here makes consensus wait or fail. Whatever goes wrong becomes a gap in the coverage, which responses report.
//!
//! Invariant: no decision reads the history, and applying an entry never waits for it. A master syncs its history before it
//! writes a snapshot, and fetches the records in its gaps from the other masters.

mod changes;
mod coverage;
mod feed;
mod handle;
mod paced;
mod pieces;
mod queue;
mod reader;
mod record;
mod runs;
mod store;
mod writer;

#[cfg(test)]
mod tests;

pub use changes::ChangeFilter;
pub use coverage::Gap;
pub use handle::History;
pub use pieces::{PIECE_BYTES_MAX, Piece, PieceRequest};
pub use reader::{ALL_TIMES, Cursor, Reader};
pub use record::{Outcome, Row};
pub use runs::RunFilter;
pub use store::{Error, Retention, fill};
