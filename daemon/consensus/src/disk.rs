//! How full the disk with a master's log is. Every response to another master has that in a header, so the leader also knows it for
//! masters without an agent. The thread that measures it also refills the [reserve](drover_files::reserve).

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use drover_files::reserve::Reserve;
use drover_files::space::{Gauge, Reading, Space};
use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};

/// The four numbers of a [`Space`], or why they are unknown.
const HEADER: HeaderName = HeaderName::from_static("drover-disk");

/// A measurement, or why there is no current one.
pub(crate) type Measured = Result<Space, String>;

/// The disk of the local master, and whether its reserve is in use.
pub(crate) struct Disk(Gauge<(Measured, bool)>);

impl Disk {
    pub(crate) fn watch(directory: &Path, reserve: Arc<Reserve>) -> Self {
        let directory = directory.to_owned();
        let failed = |error: std::io::Error| format!("the disk of its master has failed: {error}");
        Self(Gauge::start(move || (Space::of(&directory).map_err(failed), reserve.refill())))
    }

    /// See [`Member::is_on_reserve`](crate::Member::is_on_reserve).
    pub(crate) fn is_on_reserve(&self) -> bool {
        matches!(self.0.read(Instant::now()), Reading::Current((_, true)))
    }

    /// `None` just after the start.
    pub(crate) fn measured(&self) -> Option<Measured> {
        match self.0.read(Instant::now()) {
            Reading::Pending => None,
            Reading::Current((measured, _)) => Some(measured),
            Reading::Stalled(time) => Some(Err(format!("the disk of its master has not responded for {} s", time.as_secs()))),
        }
    }
}

pub(crate) fn write_header(measured: Option<Measured>, headers: &mut HeaderMap) {
    let numbers = |it: Space| format!("{} {} {} {}", it.used_bytes, it.total_bytes, it.used_inodes, it.total_inodes);
    let text = measured.map(|measured| measured.map_or_else(|reason| reason, numbers));
    if let Some(value) = text.and_then(|text| HeaderValue::from_str(&text).ok()) {
        headers.insert(HEADER, value);
    }
}

/// `None` if the master has sent nothing, as those of 0.2.0 do.
pub(crate) fn read_header(headers: &HeaderMap) -> Option<Measured> {
    let text = headers.get(HEADER)?.to_str().ok()?;
    Some(match text.split(' ').map(str::parse).collect::<Result<Vec<u64>, _>>().as_deref() {
        Ok(&[used_bytes, total_bytes, used_inodes, total_inodes]) => {
            Ok(Space { used_bytes, total_bytes, used_inodes, total_inodes })
        }
        _ => Err(format!("{text:.200}")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_read_as_it_was_written() {
        let space = Space { used_bytes: 1, total_bytes: 2, used_inodes: 3, total_inodes: u64::MAX };
        for measured in [None, Some(Ok(space)), Some(Err("it has not responded for 30 s".to_owned()))] {
            let mut headers = HeaderMap::new();
            write_header(measured.clone(), &mut headers);
            assert_eq!(read_header(&headers), measured);
        }
    }
}
