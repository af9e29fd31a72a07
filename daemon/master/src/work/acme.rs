//! Gets the certificates of routed host names from an ACME authority while this master leads, and gives them to edges.
//!
//! ```text
//! core::certificate_orders ─▶ driver: a task for each piece of work ─▶ authority or lego ─▶ ChangeCertificates
//! ```

mod authority;
mod diagnosis;
mod driver;
mod lego;
mod provider_variables;

pub(crate) use driver::Acme;
