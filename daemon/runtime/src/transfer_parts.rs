//! The part of `droverd transfer` that makes and reads backups in parts. It asks the agent for each upload, on the socket for the bytes.

use drover_agent::{BatchOfParts, WholeBackup};
use drover_transport::batch::write_line;
use drover_volumes::{Backup, Batch, Error, Progress, Stage};
use std::cell::RefCell;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Instant;

pub(crate) fn back_up(backup: &Backup, agent: &UnixStream, announce: &dyn Fn(Stage), progress: &Progress) -> Result<(), Error> {
    let moment = RefCell::new((Instant::now(), String::new()));
    let note_moment = |stage: Stage| {
        if let Stage::Consistent(consistency) = &stage {
            moment.replace((Instant::now(), consistency.clone()));
        }
        announce(stage);
    };
    let upload = |Batch { parent, stubs, new_files, new_bytes, total_bytes }| {
        let (at, consistency) = moment.borrow().clone();
        let whole = total_bytes.map(|bytes| WholeBackup { bytes, age: at.elapsed(), consistency });
        ask(agent, &BatchOfParts { parent, stubs, new_files, new_bytes, whole })
            .map_err(|error| Error::Interrupted(format!("the agent has not uploaded the parts: {error}")))
    };
    drover_volumes::back_up(backup, &upload, &note_moment, progress)
}

/// Lets `read` read the archive of a backup, which the agent sends as it is, or as its parts.
pub(crate) fn read_archive(
    mut agent: &UnixStream,
    is_in_parts: bool,
    read: impl FnOnce(&mut dyn Read) -> Result<(), Error>,
) -> Result<(), Error> {
    if is_in_parts { drover_volumes::read_parts(&mut agent, read) } else { read(&mut agent) }
}

fn ask(mut agent: &UnixStream, batch: &BatchOfParts) -> std::io::Result<Option<String>> {
    let (mut request, mut reply) = (Vec::new(), String::new());
    write_line(batch, &mut request);
    agent.write_all(&request)?;
    // The agent sends nothing else, so the buffer takes no more than this line.
    BufReader::new(agent).read_line(&mut reply)?;
    Ok(serde_json::from_str(&reply)?)
}
