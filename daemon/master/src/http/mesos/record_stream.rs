//! What the streams of both APIs have in common: they consist of records of Mesos' RecordIO, and end with the leadership.

use crate::http::frame_sender::UnreadFrame;
use crate::http::mesos_protocol::STREAM_ID;
use drover_consensus::Leadership;
use drover_mesos::Encoding;
use drover_transport::batch::batched;
use drover_transport::client::Body;
use hyper::Response;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use tokio::sync::{mpsc, watch};

/// Mesos gives each stream its id and exactly this media type. The length of the body is unknown, so it is sent in chunks, which
/// clients expect.
pub(super) fn response(encoding: Encoding, stream_id: &str, records: mpsc::Receiver<UnreadFrame<Vec<u8>>>) -> Response<Body> {
    let write = |(record, _permit): UnreadFrame<Vec<u8>>, to: &mut Vec<u8>| to.extend_from_slice(&record);
    let mut response = Response::new(batched(records, write));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(encoding.media_type()));
    response.headers_mut().insert(STREAM_ID, HeaderValue::from_str(stream_id).expect("an id is printable ASCII"));
    response
}

/// Waits until this master is no longer the leader. The leader loop may notice it later, because it waits for its proposals.
pub(super) async fn leadership_lost(mut leadership: watch::Receiver<Leadership>) {
    // An error means that consensus has stopped, which ends the leadership, too.
    let _stopped = leadership.wait_for(|now| !now.is_me).await.is_err();
}
