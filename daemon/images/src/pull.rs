//! One pull, from a reference to an image in the store.

use serde::{Deserialize, Serialize};

use crate::{Error, Image, Reference, Settings};

/// How far a pull is. It starts again if the pull changes from a mirror to the next source.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// How much of the layers has arrived. When it equals `total_bytes`, the last layers are being unpacked.
    pub downloaded_bytes: u64,
    /// The size of all layers, as they are downloaded.
    pub total_bytes: u64,
}

/// Asks the registry which image `reference` names, and downloads and unpacks it unless the store has it.
pub async fn pull(_: &Settings, _: &Reference, _: impl FnMut(Progress) + Send) -> Result<Image, Error> {
    Err(Error::Invalid("pulling is not supported yet".to_owned()))
}
