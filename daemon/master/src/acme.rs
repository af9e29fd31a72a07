//! Gets the certificates of routed host names from an ACME authority while this master leads, and gives them to edges.
//!
//! ```text
//! core::certificate_orders ─▶ driver: a task for each piece of work ─▶ authority ─▶ ChangeCertificates
//! ```

mod authority;
mod diagnosis;
mod driver;

pub(crate) use driver::Acme;
