//! Responds to the HTTP-01 challenges of ACME (RFC 8555, 8.3) for the certificates that the cluster orders.
//!
//! The response is the token of the request with the thumbprint of the cluster's account. So no edge needs to know an order, and
//! it does not matter which one the authority reaches. The response proves nothing for any other account.

use crate::certificate_list::{Certificate, Coverage};
use crate::config::EdgeConfig;
use drover_core::decide::services::Services;
use drover_core::model::certificate::CertificateReport;
use std::collections::BTreeSet;

/// Precedes the token in the path of a challenge.
const PREFIX: &str = "/.well-known/acme-challenge/";

/// The challenges to which an edge responds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Challenges {
    thumbprint: Option<String>,
    hosts: BTreeSet<String>,
}

impl Challenges {
    /// All of the cluster's, except those of names whose certificate the operator renews with another client.
    pub(crate) fn new(services: &Services, config: &EdgeConfig, certificates: &[Certificate]) -> Self {
        let is_plain = |text: &&String| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        let Some(thumbprint) = services.thumbprint.as_ref().filter(is_plain) else { return Self::default() };
        let supplied = Coverage::supplied(certificates);
        let hosts =
            services.certificates.keys().filter(|host| config.acme_challenges.is_none() || supplied.get(host).is_none());
        Self { thumbprint: Some(thumbprint.clone()), hosts: hosts.cloned().collect() }
    }

    /// The rule of a frontend that has set `txn.host`. `add_file` stores the list of host names, and returns its path.
    pub(crate) fn rule(&self, add_file: impl FnOnce(String) -> String) -> Option<String> {
        let thumbprint = self.thumbprint.as_ref().filter(|_| !self.hosts.is_empty())?;
        let hosts = add_file(self.hosts.iter().map(|host| format!("{host}\n")).collect());
        // A token has at least 128 bits, in base64url. No regular expression checks that: HAProxy compiles those to machine code,
        // which the agent's unit forbids to `haproxy -c`.
        let token = format!("path,bytes({})", PREFIX.len());
        Some(format!(
            "http-request return status 200 content-type text/plain lf-string %[{token}].{thumbprint} \
             if {{ path_beg {PREFIX} }} {{ {token} -m len 22:256 }} {{ {token},ub64dec -m found }} !{{ {token} -m sub / + = . }} \
             {{ var(txn.host) -m str -f {hosts} }}"
        ))
    }

    /// The report of an edge whose HAProxy responds to these challenges, and has these certificates.
    pub(crate) fn report(&self, services: &Services, certificates: &[Certificate]) -> CertificateReport {
        let mut report = CertificateReport { thumbprint: self.thumbprint.clone(), ..CertificateReport::default() };
        if services.certificates.is_empty() {
            return report;
        }
        let supplied = Coverage::supplied(certificates);
        for (host, version) in services.certificates.iter() {
            if *version == 0 && self.hosts.contains(host) {
                report.awaited.insert(host.clone());
            }
            if let Some(validity) = supplied.get(host).and_then(|certificate| certificate.validity) {
                report.supplied.insert(host.clone(), validity);
            }
        }
        report
    }
}
