//! The state of the pulls and prunes that operators have requested, and the progress of any pull.

use drover_api::drover::{ImageOperation, PullProgress};
use drover_images::Progress;
use itertools::Itertools;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The file in the runtime directory of a pull that has its [`Progress`](drover_images::Progress).
pub const PROGRESS_FILE: &str = "progress.json";

/// Most operations that are kept. A new one replaces the oldest that has ended.
const OPERATIONS_MAX: usize = 32;

/// The operations that were requested, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Requests(Mutex<Vec<Request>>);

#[derive(Debug)]
struct Request {
    operation: ImageOperation,
    /// The unit that runs a pull. `None`: it is a prune.
    unit: Option<String>,
}

impl Requests {
    pub(super) fn add(&self, id: &str, image: Option<String>, unit: Option<String>) -> Result<ImageOperation, String> {
        let mut requests = self.lock();
        if requests.len() == OPERATIONS_MAX {
            let ended = requests.iter().position(|request| request.operation.done);
            requests.remove(ended.ok_or_else(|| format!("it has {OPERATIONS_MAX} pulls and prunes in progress"))?);
        }
        let operation = ImageOperation { id: id.to_owned(), image, ..ImageOperation::default() };
        requests.push(Request { operation: operation.clone(), unit });
        Ok(operation)
    }

    pub(super) fn finish(&self, id: &str, digests: &Result<Vec<String>, String>) {
        if let Some(Request { operation, .. }) = self.lock().iter_mut().find(|request| request.operation.id == id) {
            (operation.done, operation.error) = (true, digests.clone().err());
            operation.digests = digests.clone().unwrap_or_default();
        }
    }

    pub(super) fn find(&self, id: &str) -> Option<ImageOperation> {
        let requests = self.lock();
        let Request { operation, unit } = requests.iter().find(|request| request.operation.id == id)?;
        Some(ImageOperation { progress: unit.as_deref().and_then(progress_of), ..operation.clone() })
    }

    /// The ids of the prunes that have not ended.
    pub(super) fn prunes(&self) -> Vec<String> {
        let requests = self.lock();
        let prunes = requests.iter().filter(|request| request.unit.is_none() && !request.operation.done);
        prunes.map(|request| request.operation.id.clone()).collect_vec()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Request>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What the unit of a pull has last written. The file is in memory.
pub(super) fn progress_of(unit: &str) -> Option<PullProgress> {
    let json = std::fs::read(Path::new("/run").join(unit).join(PROGRESS_FILE)).ok()?;
    let Progress { downloaded_bytes, total_bytes } = serde_json::from_slice(&json).ok()?;
    Some(PullProgress { downloaded_bytes, total_bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_operation_that_has_ended_makes_room_for_another() {
        let requests = Requests::default();
        let add = |id: usize| requests.add(&id.to_string(), None, None);
        assert!((0..OPERATIONS_MAX).all(|id| add(id).is_ok()));
        assert!(add(100).is_err());
        requests.finish("3", &Err("no room".to_owned()));
        requests.finish("5", &Ok(vec!["sha256:5d".to_owned()]));
        assert_eq!(requests.find("3").unwrap().error.as_deref(), Some("no room"));
        assert_eq!(requests.prunes().len(), OPERATIONS_MAX - 2);
        assert!(add(100).is_ok());
        assert_eq!(requests.find("3"), None);
        assert_eq!(requests.find("5").unwrap().digests, ["sha256:5d"]);
    }
}
