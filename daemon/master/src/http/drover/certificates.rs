//! `POST /certificates/{host}/retry`: an operator has removed the cause of a failure, and ends the pause after it.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::ProblemResponse;
use drover_core::model::cluster::certificate::{CertificateChange, HostRecord, Setback};
use drover_core::state::Command;

pub(super) async fn retry(api: &Api, caller: &Caller, host: &str) -> Result<(), ProblemResponse> {
    let (certificates, at) = (api.read(|state| state.certificates.clone()), clock::now());
    let missing = || ProblemResponse::not_found(format!("order for {host}")).remedy("drover proxy certificates");
    let record = certificates.hosts.get(host).filter(|record| record.is_used).ok_or_else(missing)?;
    let ended = |setback: &Setback| Setback { retry_at: setback.paused_until.unwrap_or(at), ..setback.clone() };
    let of_account = certificates.setback.as_ref().map(|setback| CertificateChange::DelayAccount { setback: ended(setback) });
    let setback = record.setback.as_ref().map(ended);
    let of_host = setback.is_some().then(|| CertificateChange::put(host, HostRecord { setback, ..record.clone() }));
    for change in [of_host, of_account].into_iter().flatten() {
        api.propose(caller, Command::ChangeCertificates { change, at }).await?;
    }
    Ok(())
}
