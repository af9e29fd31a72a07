//! With tower-http 0.6, reqwest removes `Authorization` for a redirect to another server, but sends it again if that server
//! redirects to itself. 0.7 does not. Remove this crate and its `[patch]` when reqwest asks for 0.7.

pub use newer::follow_redirect;
