//! `/drover/v1/closures`: offers and uploads of store paths, and their list.

use crate::closures::CacheError;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use crate::metrics;
use drover_api::closures::{PATHS_MAX, check};
use drover_api::drover::{ClosureOffer, ClosureReceipt, Closures, ValidationError, code};
use drover_core::model::cluster::feature::Feature;
use drover_transport::client::Body;
use hyper::StatusCode;
use std::collections::HashSet;
use tracing::info;

pub(super) async fn list(api: &Api) -> Result<Closures, ProblemResponse> {
    api.closures.list().await.map_err(|error| problem(api, error.into()))
}

pub(super) async fn offer(api: &Api, body: &[u8]) -> Result<ClosureReceipt, ProblemResponse> {
    check_version(api)?;
    let offer = read_offer(body)?;
    let lacking = api.closures.prepare_for(offer.paths.clone()).await.map_err(|error| problem(api, error))?;
    let no_majority = |reasons| {
        ProblemResponse::conflict("no majority of the masters can store the closures")
            .because(reasons)
            .remedy("drover masters list   # start those that are down, or free space on them")
    };
    let is_stored = lacking.is_empty() && api.closures.replicate(&offer).await.map_err(no_majority)?;
    Ok(ClosureReceipt { missing: lacking.into_iter().map(|info| info.path).collect(), is_stored, ..Default::default() })
}

pub(super) async fn upload(api: &Api, caller: &Caller, archives: Body) -> Result<ClosureReceipt, ProblemResponse> {
    check_version(api)?;
    info!("{} uploads store paths", caller.name);
    api.closures.receive(archives).await.map_err(|error| problem(api, error))?;
    Ok(ClosureReceipt::default())
}

pub(super) fn read_offer(body: &[u8]) -> Result<ClosureOffer, ProblemResponse> {
    let offer: ClosureOffer = parse(body)?;
    if offer.paths.len() > PATHS_MAX {
        let message = format!("an offer may have {PATHS_MAX} store paths, and this one has {}", offer.paths.len());
        return Err(ProblemResponse::limit(StatusCode::PAYLOAD_TOO_LARGE, message).remedy("push fewer closures at a time"));
    }
    let offered: HashSet<&String> = offer.paths.iter().map(|info| &info.path).collect();
    let mut errors = Vec::new();
    for (at, info) in offer.paths.iter().enumerate() {
        let is_open = info.references.iter().any(|path| !offered.contains(path));
        for (member, why) in check(info).into_iter().chain(is_open.then_some(("references", "must be in the offer too"))) {
            errors.push(ValidationError { path: format!("/paths({at})/{member}"), message: why.to_owned() });
        }
    }
    if errors.is_empty() { Ok(offer) } else { Err(ProblemResponse::invalid(errors)) }
}

fn check_version(api: &Api) -> Result<(), ProblemResponse> {
    if api.closures.is_enabled() {
        return Ok(());
    }
    let message = format!("the masters keep closures from cluster version {}", Feature::Closures.version());
    Err(ProblemResponse::new(StatusCode::CONFLICT, code::VERSION, message).remedy("drover cluster raise-version"))
}

fn problem(api: &Api, error: CacheError) -> ProblemResponse {
    let master = &api.config.name;
    match error {
        CacheError::Invalid(why) => ProblemResponse::bad_request("the upload is invalid")
            .because(why)
            .remedy("nix-store --verify --check-contents   # on the uploading machine, if a hash is wrong"),
        CacheError::Full(why) => {
            metrics::LIMITS_HIT.inc(["closures"]);
            ProblemResponse::limit(StatusCode::FORBIDDEN, format!("master {master} has no space for the closures"))
                .because(why)
                .remedy("free space or change that key on the masters, or use a binary cache")
        }
        CacheError::Disk(_) => {
            ProblemResponse::conflict(format!("master {master} cannot store closures")).because(error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_offer_has_valid_paths_and_all_their_references() {
        let [a, b] = ["a", "b"].map(|name| format!("/nix/store/{}-{name}", name.repeat(32)));
        let info = |path: &str, other: &str| json!({"path": path, "narHash": format!("sha256:{}", "0".repeat(52)), "narSize": 1, "references": [other]});
        assert!(read_offer(json!({"paths": [info(&a, &b), info(&b, &b)]}).to_string().as_bytes()).is_ok());
        let rejected = read_offer(json!({"paths": [info(&a, &b), info("/etc", &a)]}).to_string().as_bytes()).unwrap_err();
        let paths: Vec<_> = rejected.problem.validation_errors.iter().map(|error| error.path.as_str()).collect();
        assert_eq!(paths, ["/paths(0)/references", "/paths(1)/path"]);
    }
}
