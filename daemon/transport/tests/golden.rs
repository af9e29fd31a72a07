//! What nodes send to join.

use drover_golden::check;
use drover_transport::configuration::ConfigurationReport;
use drover_transport::join::{FormerRequest, JoinRequest, JoinResponse, RenewRequest, RenewResponse};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
enum Message {
    JoinRequest(JoinRequest),
    JoinResponse(JoinResponse),
    RenewRequest(RenewRequest),
    RenewResponse(RenewResponse),
    FormerRequest(FormerRequest),
    ConfigurationReport(ConfigurationReport),
}

#[test]
fn golden_join_messages() {
    check::<Message>("golden/join.json");
}
