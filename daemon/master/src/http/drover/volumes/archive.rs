//! Checks the start of an uploaded archive, so that a wrong file stops no task.

use bytes::BytesMut;
use drover_api::drover::ARCHIVE_START_BYTES;
use drover_transport::client::{Body, BodyError};
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::Frame;
use std::time::Duration;

/// How long the client may send nothing.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// The whole archive again, or why it is none. A dry run need not have one.
pub(super) async fn checked(archive: Body, is_dry_run: bool) -> Result<Body, String> {
    let (mut rest, mut start) = (StreamExt::fuse(BodyStream::new(archive)), BytesMut::new());
    while start.len() < ARCHIVE_START_BYTES {
        match tokio::time::timeout(STALL_TIMEOUT, rest.next()).await {
            Ok(Some(Ok(frame))) => start.extend_from_slice(&frame.into_data().unwrap_or_default()),
            Ok(None) => break,
            Ok(Some(Err(_))) | Err(_) => return Err("the upload was interrupted".to_owned()),
        }
    }
    if !(is_dry_run && start.is_empty()) {
        drover_volumes::check_start(&start, start.len() < ARCHIVE_START_BYTES).map_err(|error| error.to_string())?;
    }
    let start = stream::iter([Ok::<_, BodyError>(Frame::data(start.freeze()))]);
    Ok(StreamBody::new(start.chain(rest)).boxed_unsync())
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_transport::client::full;

    #[tokio::test]
    async fn an_archive_is_passed_on_whole_and_another_file_is_rejected() {
        let mut archive = vec![0; 3 * ARCHIVE_START_BYTES];
        archive[0] = b'a';
        // The sum of the header, in which these eight bytes count as spaces.
        archive[148..156].copy_from_slice(b"0000541\0");
        let pieces: Vec<_> =
            archive.chunks(100).map(|piece| Ok::<_, BodyError>(Frame::data(bytes::Bytes::copy_from_slice(piece)))).collect();
        let passed = checked(StreamBody::new(stream::iter(pieces)).boxed_unsync(), false).await.unwrap();
        assert_eq!(passed.collect().await.unwrap().to_bytes(), archive);
        for (file, is_dry_run, is_accepted) in [("", true, true), ("", false, false), ("PGDMP", true, false)] {
            assert_eq!(checked(full(file), is_dry_run).await.is_ok(), is_accepted, "{file:?}");
        }
    }
}
