//! What the client does about masters that are [too old](super::releases).

use super::Client;
use super::failures::own_code;
use super::releases::judge;
use super::request::{JSON, RequestTemplate};
use crate::exit::{Exit, Failure};
use drover_api::routes::{Call, ShowStatus};
use std::sync::atomic::Ordering;

impl Client {
    /// Lets requests fail as soon as the leader turns out to be too old.
    pub(crate) fn reject_old_masters(&mut self) {
        self.releases.is_strict = true;
    }

    /// Adds what to upgrade, if the leader is too old and that may be the cause of a failure.
    pub(crate) async fn explain_old_masters(&self, mut failure: Failure) -> Failure {
        let may_be_caused = matches!(failure.exit, Exit::Failed | Exit::Usage | Exit::NotFound);
        if may_be_caused
            && failure.code.as_deref() != Some(own_code::OLD_MASTERS)
            && let Some(old) = self.old_masters().await
        {
            failure.because.extend(old.because.iter().cloned());
            failure.remedy = failure.remedy.or_else(|| old.remedy.clone());
        }
        failure
    }

    /// The failure that names the old masters, if the leader is older than the previous release. Without a leader that is unknown, and
    /// the requests themselves fail.
    pub(crate) async fn old_masters(&self) -> Option<&Failure> {
        if !self.releases.is_in_doubt.load(Ordering::Relaxed) {
            return None;
        }
        let read = async || {
            let target = ShowStatus::at();
            let (master, response) =
                self.send_to_masters(&RequestTemplate::new(ShowStatus::ID, target.as_str(), JSON, None)).await?;
            let status = serde_json::from_slice(&self.read_body(&master, response.into_body()).await?);
            // Something else than drover responds, which the command reports by itself.
            Ok::<_, Failure>(status.ok().and_then(|status| judge(&status, self.stale)))
        };
        self.releases.verdict.get_or_try_init(read).await.ok()?.as_ref()
    }

    /// Fails if the command must not run with these masters.
    pub(super) async fn check_release(&self) -> Result<(), Failure> {
        match self.releases.is_strict {
            true => self.old_masters().await.cloned().map_or(Ok(()), Err),
            false => Ok(()),
        }
    }
}
