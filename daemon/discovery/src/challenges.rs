//! Responds to the HTTP-01 challenges of ACME (RFC 8555, 8.3) for the certificates that the cluster orders.
//!
//! The response is the token of the request with the thumbprint of the cluster's account. So no edge needs to know an order, and
//! it does not matter which one the authority reaches. The response proves nothing for any other account.

use crate::certificate_list::{Certificate, Coverage};
use crate::config::EdgeConfig;
use drover_core::decide::services::Services;
use drover_core::model::cluster::certificate::{CertificateReport, HOSTS_MAX};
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
        let mut files: Vec<_> = certificates.iter().filter(|one| !one.is_managed).collect();
        // A later one replaces an earlier one. If there are too many names, those that expire first are reported.
        files.sort_by_key(|one| one.validity.map(|validity| validity.not_after));
        for (name, validity) in
            files.iter().flat_map(|one| one.names.iter().filter_map(move |name| Some((name, one.validity?))))
        {
            if report.files.len() < HOSTS_MAX || report.files.contains_key(name) {
                report.files.insert(name.clone(), validity);
            }
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::cluster::certificate::Validity;
    use drover_core::model::time::Timestamp;

    #[test]
    fn a_name_is_reported_with_the_file_that_expires_last() {
        let files = [("a.x.org", 3), ("a.x.org", 1), ("b.x.org", 1), ("*.x.org", 2)].map(|(name, end)| Certificate {
            names: [name.to_owned()].into(),
            validity: Some(Validity { not_before: Timestamp(0), not_after: Timestamp(end) }),
            ..Certificate::default()
        });
        let report = Challenges::default().report(&Services::default(), &files);
        let ends = ["a.x.org", "b.x.org", "x.org"].map(|host| report.file_of(host).map(|validity| validity.not_after.0));
        assert_eq!(ends, [Some(3), Some(2), None]);
    }
}
