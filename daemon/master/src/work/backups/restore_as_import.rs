//! Restores in a cluster whose version lacks [`Feature::Restores`](drover_core::model::cluster::feature::Feature::Restores). Its state can
//! only record an import, so the runner knows nothing of such a restore, and it ends with its leader.

use super::Backups;
use drover_core::model::volumes::volume::Volume;
use itertools::Itertools;
use std::sync::Arc;

impl Backups {
    /// `volumes` have the phases that a newer version would record, and `start` proposes the import.
    pub(crate) async fn restore_as_import<E>(
        self: &Arc<Self>,
        volumes: Vec<Volume>,
        start: impl Future<Output = Result<(), E>>,
    ) -> Result<(), E> {
        // Before the start, because the runner aborts an import whose directories nothing writes.
        let readings = self.readings(volumes, false);
        start.await?;
        self.add_all(readings.iter().map(|one| Arc::clone(&one.operation)));
        let (backups, readers) =
            (Arc::clone(self), readings.iter().map(|one| self.readers.add(&one.restore.source)).collect_vec());
        tokio::spawn(async move {
            let (Some(first), _readers) = (readings.first(), readers) else { return };
            let import = backups.transfers.import(&first.volumes[0].id, &first.transfer, false, backups.read_all(&readings));
            tokio::select! {
                result = import => {
                    let result = result.map_err(|error| error.to_string());
                    readings.iter().for_each(|one| one.operation.finish(result.clone()));
                }
                // This master no longer leads.
                () = first.operation.finished() => {}
            }
        });
        Ok(())
    }
}
