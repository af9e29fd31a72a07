//! How nodes talk to masters: a [client] for HTTP/2 over mutual TLS, streams of [lines](batch) and of [records], and the request with
//! which a machine [joins](join) a cluster. [`drover_pki`] has the identities and the TLS configurations.
//!
//! A [`client::ClusterClient`] starts a task for each connection, which handles its HTTP/2 protocol and stops with it. Nothing else here
//! runs in the background.

pub mod batch;
pub mod client;
pub mod configuration;
pub mod join;
pub mod records;
