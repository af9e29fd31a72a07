//! Replaces the certificate of a node, and the authority that it trusts, while its daemon runs. New connections use the result.

use crate::authority::AuthorityError;
use crate::directory::{
    AUTHORITY_CERTIFICATE, AUTHORITY_KEY, Credentials, Error, NODE_CERTIFICATE, NODE_KEY, RENEWAL, StoredTrust, TRUST,
    io_error, read,
};
use crate::files;
use crate::trust::Trust;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Credentials {
    /// Renews the certificate of a master, if it is due. A master can do that itself, because it has the authority's key. It keeps its
    /// own key, which the others have pinned. After an error the old certificate is used until the next start.
    #[must_use]
    pub fn renew_master(self) -> Self {
        let renew = || {
            let key_pem = read(self.dir(), NODE_KEY)?;
            let key = rcgen::KeyPair::from_pem(&key_pem).map_err(AuthorityError::from)?;
            self.replace_certificate(&self.load_authority()?.sign(&self.identity.peer(), &self.hosts(), &key)?, &key_pem)
        };
        match self.is_renewal_due().then(renew) {
            Some(Ok(())) => tracing::info!(name = %self.identity.name, "renewed the certificate of this master"),
            Some(Err(error)) => {
                tracing::warn!(error = &error as &dyn std::error::Error, "cannot renew the certificate of this master");
            }
            None => {}
        }
        self
    }

    /// Replaces the key and the certificate of this node, for the same identity and authority.
    pub fn replace_certificate(&self, certificate_pem: &str, key_pem: &str) -> Result<(), Error> {
        self.replace(certificate_pem, key_pem, None, None)
    }

    /// The same, with the certificate and for a master the key of another authority. One write replaces all, also after a power cut.
    pub fn replace(&self, certificate: &str, key: &str, ca: Option<&str>, ca_key: Option<&str>) -> Result<(), Error> {
        self.write_out_renewal()?;
        let named = [
            (NODE_CERTIFICATE, Some(certificate)),
            (NODE_KEY, Some(key)),
            (AUTHORITY_CERTIFICATE, ca),
            (AUTHORITY_KEY, ca_key),
        ];
        let files: BTreeMap<_, _> = named.into_iter().filter_map(|(name, text)| Some((name, text?))).collect();
        let content = |name: &str| files.get(name).map_or_else(|| read(self.dir(), name), |text| Ok((*text).to_owned()));
        let (certified, trust) = Self::validate(&self.identity, self.dir(), content)?;
        self.write(RENEWAL, &serde_json::to_vec(&files).expect("plain data can be encoded"))?;
        self.certified.send_replace(certified);
        // A master follows its state instead, which also has the pins.
        if self.identity.role == crate::Role::Agent && trust.number > self.trusted_number() {
            self.trust.send_replace(Arc::new(trust));
        }
        self.complete_renewal();
        Ok(())
    }

    /// Gives the files of a renewal their own names, for other programs. A daemon calls this at its start.
    pub fn complete_renewal(&self) {
        if let Err(error) = self.write_out_renewal() {
            tracing::warn!(error = &error as &dyn std::error::Error, "the new certificate stays in {RENEWAL}, ignoring");
        }
    }

    /// From now on, this master only accepts this authority (PEM), its successors, and these [pins](crate::trust::pin_of). It never
    /// returns to an earlier authority. The pins of masters are persisted, because no log is applied before these have elected a leader.
    ///
    /// # Errors
    /// They cannot be written. They apply all the same.
    pub fn set_trust(&self, authority: &str, masters: BTreeSet<String>, agents: &BTreeSet<String>) -> Result<(), Error> {
        let trust = Trust::new(authority, &masters | agents).ok_or(AuthorityError::NotAnAuthority)?;
        if trust.number < self.trusted_number() {
            return Ok(());
        }
        self.trust.send_replace(Arc::new(trust));
        let text = serde_json::to_string(&StoredTrust { authority: authority.to_owned(), masters })
            .expect("plain data can be encoded");
        if read(self.dir(), TRUST).is_ok_and(|stored| stored == text) { Ok(()) } else { self.write(TRUST, text.as_bytes()) }
    }

    fn write_out_renewal(&self) -> Result<(), Error> {
        let (path, files) = (self.dir().join(RENEWAL), crate::directory::read_renewal(self.dir())?);
        if files.is_empty() {
            return Ok(());
        }
        files.iter().try_for_each(|(name, text)| self.write(name, text.as_bytes()))?;
        std::fs::remove_file(&path).and_then(|()| drover_files::sync_parent(&path)).map_err(io_error("remove", &path))
    }

    fn write(&self, name: &str, content: &[u8]) -> Result<(), Error> {
        let path = self.dir().join(name);
        files::write_atomically(&path, content).map_err(io_error("write", &path))
    }
}
