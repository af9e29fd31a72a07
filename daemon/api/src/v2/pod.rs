//! Marathon's pods (docs/reference/api.md). A pod is an app: one of its containers is the app's program, and the others are sidecars.
//!
//! A request is translated to the document of that app, which the reader of apps checks. The app keeps the containers and volumes as they
//! were written ([`App::pod`](drover_core::model::apps::app::App::pod)), so a response needs no translation back.

mod containers;
mod origins;
mod read;
mod status;
#[cfg(test)]
mod tests;
mod view;

pub use origins::Origins;
pub use read::read_pod;
pub use status::{instance_id, killed_instance, status};
pub use view::view;
