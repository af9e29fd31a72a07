//! What nodes send to join.

use drover_golden::check;
use drover_transport::join::{JoinRequest, JoinResponse, RenewRequest, RenewResponse};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
enum Message {
    JoinRequest(JoinRequest),
    JoinResponse(JoinResponse),
    RenewRequest(RenewRequest),
    RenewResponse(RenewResponse),
}

#[test]
fn golden_join_messages() {
    check::<Message>("golden/join.json");
}
