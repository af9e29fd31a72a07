//! The command about [certificates](crate::model::cluster::certificate). It rejects a change that was planned on another account or record, so two
//! leaders cannot both start an order for a name.

use crate::model::cluster::certificate::{AcmeAccount, CertificateChange, HostRecord, ORDER_BURST, ORDER_PACE};
use crate::model::event::EventKind;
use crate::model::time::Millis;
use crate::state::{ClusterState, EventSink, Rejection};

impl ClusterState {
    pub(in crate::state) fn change_certificates(
        &mut self,
        change: &CertificateChange,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        let stale = |what: &str| Err(Rejection::Stale(what.to_owned()));
        let host = match change {
            CertificateChange::UseKey { before, .. } if *before != self.secret_key => return stale("the key of the secrets"),
            CertificateChange::UseKey { key, .. } => {
                self.secret_key = Some(key.clone());
                return Ok(());
            }
            CertificateChange::SetAccount { before, .. } if before.as_deref() != self.certificates.thumbprint() => {
                return stale("the ACME account");
            }
            CertificateChange::SetAccount { account, .. } => {
                self.set_account(account);
                None
            }
            CertificateChange::DelayAccount { setback } => {
                self.certificates.setback = Some(setback.clone());
                None
            }
            CertificateChange::SetHost { host, based_on, to, notices } => {
                let certificates = &mut self.certificates;
                let before = certificates.hosts.get(host);
                if before.map_or(0, |record| record.revision) != *based_on {
                    return stale(&format!("the certificate of {host}"));
                }
                let has_url = |record: &HostRecord| record.order.as_ref().is_some_and(|order| order.url.is_some());
                let was_ordered = before.is_some_and(has_url);
                if !was_ordered && to.as_deref().is_some_and(has_url) {
                    // A later time is from before the clock was set back.
                    let latest = events.at + Millis(ORDER_PACE.0 * 2 * ORDER_BURST);
                    certificates.busy_until = (certificates.busy_until.max(events.at) + ORDER_PACE).min(latest);
                }
                match to.as_deref() {
                    Some(record) => {
                        let revision = based_on.saturating_add(1);
                        certificates.hosts.insert(host.clone(), HostRecord { revision, ..record.clone() })
                    }
                    None => certificates.hosts.remove(host),
                };
                notices.iter().for_each(|notice| self.notify(notice));
                Some(host.clone())
            }
        };
        events.push(EventKind::CertificateChanged { host, message: change.to_string() });
        Ok(())
    }

    fn set_account(&mut self, account: &AcmeAccount) {
        let certificates = &mut self.certificates;
        if certificates.thumbprint() != Some(account.thumbprint.as_str()) {
            for (host, record) in &certificates.hosts.clone() {
                let revision = record.revision.saturating_add(1);
                certificates.hosts.insert(host.clone(), HostRecord { revision, order: None, setback: None, ..record.clone() });
            }
        }
        (certificates.account, certificates.setback) = (Some(Box::new(account.clone())), None);
    }
}
