//! The keys and certificates of routed host names, which an ACME authority signs.

use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use serde_json::json;
use x509_parser::extensions::ParsedExtension;
use x509_parser::prelude::{FromDer, X509Certificate};

/// The first certificate of a chain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leaf {
    /// The start of its validity, in seconds since 1970.
    pub not_before: i64,
    /// The end.
    pub not_after: i64,
    /// The identifier of its issuer's key; empty if it has none. With `serial` it names the certificate (RFC 9773).
    pub authority_key: Vec<u8>,
    /// Its serial number, as it is encoded.
    pub serial: Vec<u8>,
    public_key: Vec<u8>,
}

/// Creates a key for ECDSA with P-256, as PEM.
pub fn generate_key() -> String {
    KeyPair::generate().expect("the kernel's random source does not fail").serialize_pem()
}

/// The signing request for a host name, as DER. `None`: the key or the name is invalid.
pub fn signing_request(host: &str, key: &str) -> Option<Vec<u8>> {
    let mut params = CertificateParams::new(vec![host.to_owned()]).ok()?;
    params.distinguished_name = DistinguishedName::new();
    Some(params.serialize_request(&KeyPair::from_pem(key).ok()?).ok()?.der().to_vec())
}

/// The request that revokes the first certificate of a chain, signed with its key (both PEM; RFC 8555, section 7.6). `None`: one is invalid.
pub fn revocation(chain: &str, key: &[u8], url: &str, nonce: &str) -> Option<String> {
    /// The reason in RFC 5280.
    const KEY_COMPROMISE: u8 = 1;
    let encode = |bytes: &[u8]| data_encoding::BASE64URL_NOPAD.encode(bytes);
    let (random, key) = (SystemRandom::new(), PrivatePkcs8KeyDer::from_pem_slice(key).ok()?);
    let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, key.secret_pkcs8_der(), &random).ok()?;
    let (x, y) = key.public_key().as_ref()[1..].split_at(32);
    let jwk = json!({ "kty": "EC", "crv": "P-256", "x": encode(x), "y": encode(y) });
    let certificate = encode(&CertificateDer::from_pem_slice(chain.as_bytes()).ok()?);
    let protected = encode(json!({ "alg": "ES256", "jwk": jwk, "nonce": nonce, "url": url }).to_string().as_bytes());
    let payload = encode(json!({ "certificate": certificate, "reason": KEY_COMPROMISE }).to_string().as_bytes());
    let signature = key.sign(&random, format!("{protected}.{payload}").as_bytes()).ok()?;
    Some(json!({ "protected": protected, "payload": payload, "signature": encode(signature.as_ref()) }).to_string())
}

impl Leaf {
    /// Reads a chain in PEM. `None` if one of its certificates is invalid, because an edge could not load it.
    pub fn of(chain: &str) -> Option<Self> {
        let all: Vec<_> = CertificateDer::pem_slice_iter(chain.as_bytes()).collect::<Result<_, _>>().ok()?;
        let (_, leaf) = X509Certificate::from_der(all.first()?).ok()?;
        let authority_key = leaf.iter_extensions().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(authority) => authority.key_identifier.as_ref().map(|id| id.0.to_vec()),
            _ => None,
        });
        all.iter().all(|one| X509Certificate::from_der(one).is_ok()).then(|| Self {
            not_before: leaf.validity().not_before.timestamp(),
            not_after: leaf.validity().not_after.timestamp(),
            authority_key: authority_key.unwrap_or_default(),
            serial: leaf.raw_serial().to_vec(),
            public_key: leaf.public_key().subject_public_key.data.to_vec(),
        })
    }

    /// Whether it certifies this key, which is PEM.
    pub fn has_key(&self, key: &str) -> bool {
        KeyPair::from_pem(key).is_ok_and(|key| key.public_key_raw() == self.public_key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_is_read_and_only_fits_its_own_key() {
        let key = generate_key();
        let mut params = CertificateParams::new(vec!["shop.example.org".to_owned()]).unwrap();
        (params.not_before, params.not_after) = (rcgen::date_time_ymd(1970, 1, 2), rcgen::date_time_ymd(1970, 1, 3));
        (params.serial_number, params.use_authority_key_identifier_extension) = (Some(vec![0x87, 1].into()), true);
        let chain = params.self_signed(&KeyPair::from_pem(&key).unwrap()).unwrap().pem();
        let leaf = Leaf::of(&chain).unwrap();
        assert_eq!((leaf.not_before, leaf.not_after, &leaf.serial[..]), (86_400, 172_800, &[0, 0x87, 1][..]));
        assert!(leaf.has_key(&key) && !leaf.has_key(&generate_key()) && !leaf.authority_key.is_empty());
        let corrupt = format!("{chain}-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
        assert_eq!(["", &key, &corrupt].map(Leaf::of), [None, None, None]);
    }
}
