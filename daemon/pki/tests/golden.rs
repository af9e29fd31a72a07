//! What nodes keep of their identity.

use drover_golden::check;
use drover_pki::Identity;

#[test]
fn golden_identities() {
    check::<Identity>("golden/identities.json");
}
