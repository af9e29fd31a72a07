//! Finds the entries that journald has stored twice.
//!
//! journald appends an entry, and then adds it to the index of each of its fields. If the file becomes full during that, it writes the
//! entry again into the next file. Equal lines that arrive together have the same time and hash too, but all indexes have them.

use std::io;
use systemd::journal::{Journal, OpenOptions};

/// Compares each entry with the one that was read before it, in either direction.
#[derive(Default)]
pub(crate) struct Copies {
    /// Its cursor.
    previous: String,
    journal: Option<Journal>,
}

impl Copies {
    /// Continues after an entry that another reader has read.
    pub(crate) fn after(cursor: Option<&str>) -> Self {
        Self { previous: cursor.unwrap_or_default().to_owned(), journal: None }
    }

    /// Whether the entry at this cursor and the previous one were written only once by their program.
    pub(crate) fn is_copy(&mut self, cursor: &str) -> io::Result<bool> {
        let previous = std::mem::replace(&mut self.previous, cursor.to_owned());
        let (Some((number, contents)), Some((previous_number, previous_contents))) = (parts(cursor), parts(&previous)) else {
            return Ok(false);
        };
        Ok(contents == previous_contents && self.lacks_an_index(if number < previous_number { cursor } else { &previous })?)
    }

    fn lacks_an_index(&mut self, cursor: &str) -> io::Result<bool> {
        let journal = match &mut self.journal {
            Some(journal) => journal,
            none => none.insert(OpenOptions::default().local_only(true).open()?),
        };
        // A field that is cut would match nothing.
        journal.set_data_threshold(0)?;
        // Opens new journal files.
        journal.wait(Some(std::time::Duration::ZERO))?;
        journal.match_flush()?;
        if !finds(journal, cursor)? {
            return Ok(false);
        }
        let mut fields = Vec::new();
        journal.restart_data();
        while let Some(field) = journal.enumerate_data()? {
            fields.extend(field.value().map(|value| (String::from_utf8_lossy(field.name()).into_owned(), value.to_vec())));
        }
        for (name, value) in fields {
            journal.match_add(&name, value)?;
        }
        Ok(!finds(journal, cursor)?)
    }
}

fn finds(journal: &mut Journal, cursor: &str) -> io::Result<bool> {
    journal.seek_cursor(cursor)?;
    Ok(journal.next()? > 0 && journal.test_cursor(cursor)?)
}

/// The sequence number in a cursor, and what follows it: the boot, the times and the hash of the fields.
fn parts(cursor: &str) -> Option<(u64, &str)> {
    let (number, rest) = cursor.split_once(";i=")?.1.split_once(';')?;
    Some((u64::from_str_radix(number, 16).ok()?, rest))
}
