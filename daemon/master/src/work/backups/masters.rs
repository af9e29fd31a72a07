//! Makes the [archive of the masters](drover_pki::recovery) while a node uploads it.

use super::Backups;
use bytes::Bytes;
use drover_api::exec::{Frame, PAYLOAD_BYTES_MAX};
use drover_core::decide::backups::has_present_keys;
use drover_history::{Gap, PieceRequest};
use drover_pki::recovery::{Part, RecoveryKey, Sealer};
use drover_transport::client::{Body, BodyError, error_chain};
use futures_util::StreamExt;
use http_body_util::{BodyExt, StreamBody};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

impl Backups {
    /// The frames of the archive, and the result of writing them. They only have their end after a success.
    pub(super) async fn archive_of_masters(
        &self,
        key: &RecoveryKey,
    ) -> Result<(Body, impl Future<Output = Result<(), String>> + use<>), String> {
        // The archive gets the keys that belong to its snapshot, and none that are newer than its recovery key.
        let no_rotation = self.setting_up.lock().await;
        let (_, state) = self.consensus.copy();
        if !has_present_keys(&state, self.credentials.authority_number()) || self.vault(&state)?.key.id() != key.id() {
            return Err("the keys of the cluster are being replaced".to_owned());
        }
        let (index, mut snapshot) = self.consensus.backup().await.map_err(|error| format!("there is no snapshot: {error}"))?;
        let started = tokio::task::block_in_place(|| Sealer::start(key, &self.credentials, &self.data_dir));
        let (mut sealer, start) = started.map_err(|error| error_chain(&error))?;
        drop(no_rotation);
        let (to_node, frames) = mpsc::channel::<Bytes>(4);
        let history = Arc::clone(&self.history);
        let runtime = tokio::runtime::Handle::current();
        let sealing = tokio::task::spawn_blocking(move || {
            // If the node has stopped to read, it reports why.
            let send = |bytes: Vec<u8>| {
                bytes
                    .chunks(PAYLOAD_BYTES_MAX)
                    .all(|piece| to_node.blocking_send(Frame::Stdout(piece.to_vec().into()).encode()).is_ok())
            };
            let mut is_read = send(start);
            while is_read && let Some(frame) = runtime.block_on(snapshot.frame()) {
                let bytes =
                    frame.map_err(|error| format!("the snapshot cannot be read: {error}"))?.into_data().unwrap_or_default();
                is_read = send(sealer.record(Part::Backup, &bytes));
            }
            // Later records would take the places of those that the restored log gets.
            let mut wanted = PieceRequest::new(vec![Gap::up_to(index)]);
            while is_read && let Some(piece) = history.reader().piece(&wanted) {
                wanted.advance(&piece);
                is_read = send(sealer.record(Part::History, &drover_core::model::json::to_vec(&piece)));
            }
            _ = is_read && send(sealer.record(Part::End, &[])) && to_node.blocking_send(Frame::Exit(0).encode()).is_ok();
            Ok(())
        });
        let frames = ReceiverStream::new(frames).map(|bytes| Ok::<_, BodyError>(hyper::body::Frame::data(bytes)));
        Ok((StreamBody::new(frames).boxed_unsync(), async { sealing.await.map_err(|error| error.to_string())? }))
    }
}
