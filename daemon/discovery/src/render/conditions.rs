//! What the configuration depends on besides the services and the operator's settings.

use crate::certificate_list::Certificate;
use drover_core::model::ids::AppId;
use std::collections::{BTreeMap, BTreeSet};

/// Conditions of the node that affect the configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeConditions {
    /// Ports that other programs use. HAProxy does not start if its configuration contains one of them.
    pub taken_ports: BTreeSet<u16>,
    /// Apps whose configuration HAProxy has rejected, with its message.
    pub rejected_apps: BTreeMap<AppId, String>,
    /// The certificates of the TLS port.
    pub certificates: Vec<Certificate>,
}
