//! Chooses the certificate for each host name, and the default one. The choice depends on names and validity, never on the
//! content of a file, so a renewal does not change it.
//!
//! | Client | Order |
//! |---|---|
//! | with a name that certificates have | valid before invalid; the operator's before the cluster's; the exact name before a wildcard; the name of the file |
//! | without | valid before invalid; `default.pem`; the operator's before the cluster's; the name of the file |
//!
//! If an ECDSA and an RSA certificate only differ in the last step, both are listed, and HAProxy takes one that the client supports.

use drover_core::model::apps::route::wildcard_of;
use drover_core::model::cluster::certificate::Validity;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// The file with the preferred default certificate.
const DEFAULT_FILE: &str = "default.pem";

/// Most names in a line of the list. HAProxy accepts 64 KiB, and a name has up to 253 bytes.
const LINE_NAMES_MAX: usize = 250;

/// A certificate with its key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Certificate {
    /// Name of its file in its directory.
    pub file: String,
    /// Path of the file that HAProxy reads. It changes with the content.
    pub path: String,
    /// Host names and wildcards, in lower case.
    pub names: BTreeSet<String>,
    /// Whether its key is for ECDSA, and not for RSA.
    pub is_ecdsa: bool,
    /// Whether its period of validity has started and has not ended.
    pub is_valid: bool,
    /// That period; `None` if the file cannot be parsed.
    pub validity: Option<Validity>,
    /// Whether the cluster has ordered it. Otherwise it is the operator's.
    pub is_managed: bool,
    /// Whether it is the cluster's first for its name, and so new that other edges may still lack it.
    pub is_new: bool,
}

/// The first of some certificates for each name and wildcard.
pub(crate) struct Coverage<'a>(BTreeMap<&'a str, &'a Certificate>);

impl<'a> Coverage<'a> {
    /// Of the certificates that `counts` selects.
    pub(crate) fn of(certificates: &'a [Certificate], counts: fn(&Certificate) -> bool) -> Self {
        let counted = certificates.iter().rev().filter(|certificate| counts(certificate));
        Self(counted.flat_map(|one| one.names.iter().map(move |name| (name.as_str(), one))).collect::<BTreeMap<_, _>>())
    }

    /// Of the operator's valid certificates.
    pub(crate) fn supplied(certificates: &'a [Certificate]) -> Self {
        Self::of(certificates, |certificate| certificate.is_valid && !certificate.is_managed)
    }

    /// The certificate for a host name.
    pub(crate) fn get(&self, host: &str) -> Option<&'a Certificate> {
        self.0.get(host).or_else(|| self.0.get(wildcard_of(host)?.as_str())).copied()
    }
}

/// The content of HAProxy's `crt-list`. Each certificate is listed with the names for which it was chosen.
pub(crate) fn list(certificates: &[Certificate]) -> String {
    let mut sorted: Vec<&Certificate> = certificates.iter().collect();
    sorted.sort_by_key(|&certificate| (!certificate.is_valid, certificate.is_managed, &certificate.file));
    let chosen = choose(&sorted, &Coverage::supplied(certificates));
    let mut names: HashMap<&str, Vec<&str>> = HashMap::new();
    let mut excluded: HashMap<String, Vec<String>> = HashMap::new();
    for (name, holders) in &chosen {
        holders.iter().for_each(|holder| names.entry(&holder.path).or_default().push(name));
        // HAProxy may prefer a wildcard with ECDSA to the exact name with RSA.
        if let Some(wildcard) = wildcard_of(name).filter(|_| !holders.iter().any(|holder| holder.is_ecdsa)) {
            excluded.entry(wildcard).or_default().push(format!(" !{name}"));
        }
    }
    // The first line is the default. `!*` lists a certificate for no name: HAProxy still validates it.
    let default = sorted.iter().min_by_key(|certificate| (!certificate.is_valid, certificate.file != DEFAULT_FILE));
    let mut lines: Vec<String> = default.iter().map(|default| format!("{} !*\n", default.path)).collect();
    for certificate in &sorted {
        let path = &certificate.path;
        let Some(names) = names.get(path.as_str()) else {
            if !certificate.names.is_empty() && Some(certificate) != default {
                lines.push(format!("{path} !*\n"));
            }
            continue;
        };
        let (wildcards, exact): (Vec<&str>, Vec<&str>) = names.iter().partition(|name| name.starts_with('*'));
        lines.extend(exact.chunks(LINE_NAMES_MAX).map(|names| format!("{path} {}\n", names.join(" "))));
        for wildcard in wildcards {
            let excluded = excluded.get(wildcard).into_iter().flatten().filter(|_| certificate.is_ecdsa);
            lines.push(format!("{path} {wildcard}{}\n", excluded.take(LINE_NAMES_MAX).cloned().collect::<String>()));
        }
    }
    // HAProxy may find names in a file that could not be parsed here.
    lines.extend(sorted.iter().filter(|certificate| certificate.names.is_empty()).map(|unknown| format!("{}\n", unknown.path)));
    lines.concat()
}

/// The certificates of each name and wildcard, at most one for each type of key. Omits names that a wildcard serves better.
fn choose<'a>(sorted: &[&'a Certificate], supplied: &Coverage<'_>) -> BTreeMap<&'a str, Vec<&'a Certificate>> {
    let mut chosen: BTreeMap<&str, Vec<&Certificate>> = BTreeMap::new();
    for certificate in sorted {
        for name in certificate.names.iter().filter(|name| !certificate.is_managed || supplied.get(name).is_none()) {
            let holders = chosen.entry(name).or_default();
            if holders.iter().all(|holder| holder.is_valid == certificate.is_valid && holder.is_ecdsa != certificate.is_ecdsa) {
                holders.push(certificate);
            }
        }
    }
    let is_valid = |holders: &[&Certificate]| holders.iter().any(|holder| holder.is_valid);
    let valid: BTreeSet<&str> = chosen.iter().filter(|(_, holders)| is_valid(holders)).map(|(name, _)| *name).collect();
    chosen
        .retain(|name, _| valid.contains(name) || wildcard_of(name).is_none_or(|wildcard| !valid.contains(wildcard.as_str())));
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Certificates whose file starts with `ec` are for ECDSA.
    fn check(certificates: &[(&str, &str)], expect: &[&str]) {
        let certificate = |(file, name): &(&str, &str)| Certificate {
            file: (*file).to_owned(),
            path: (*file).to_owned(),
            names: [(*name).to_owned()].into(),
            is_ecdsa: file.starts_with("ec"),
            is_valid: !file.ends_with("expired"),
            is_managed: file.ends_with("managed"),
            ..Certificate::default()
        };
        assert_eq!(list(&certificates.iter().map(certificate).collect::<Vec<_>>()).lines().collect::<Vec<_>>(), expect);
    }

    #[test]
    fn a_valid_certificate_of_the_operator_comes_before_that_of_the_cluster() {
        let managed = ("ec-managed", "www.a.org");
        check(&[managed, ("rsa", "www.a.org")], &["rsa !*", "rsa www.a.org", "ec-managed !*"]);
        check(&[managed, ("rsa", "*.a.org")], &["rsa !*", "rsa *.a.org", "ec-managed !*"]);
        check(&[managed, ("expired", "www.a.org")], &["ec-managed !*", "ec-managed www.a.org", "expired !*"]);
    }

    #[test]
    fn the_type_of_key_only_decides_among_equal_certificates() {
        check(&[("rsa2", "a.org"), ("rsa1", "a.org"), ("ec", "a.org")], &["ec !*", "ec a.org", "rsa1 a.org", "rsa2 !*"]);
        check(&[("rsa", "www.a.org"), ("ec", "*.a.org")], &["ec !*", "ec *.a.org !www.a.org", "rsa www.a.org"]);
        check(&[("ec", "www.a.org"), ("rsa", "*.a.org")], &["ec !*", "ec www.a.org", "rsa *.a.org"]);
    }
}
