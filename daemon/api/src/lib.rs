//! Types of every message that drover sends or receives, and their conversion to and from the types of `drover_core`. They are
//! separate types, so that a change in the core cannot change the API by accident.

pub mod agent;
pub mod base64;
pub mod chronos;
pub mod closures;
pub mod docker;
pub mod drover;
pub mod earlier_releases;
pub mod encoding;
pub mod exec;
mod field;
pub mod files;
pub mod json_value;
pub mod members;
pub mod membership_status;
pub mod notifier;
pub mod quota;
pub mod request_id;
pub mod restic;
pub mod routes;
pub mod schema;
pub mod secret;
pub mod units;
pub mod v2;

pub use drover_core::model::apps::{rehearsal, rehearsal_path};
pub use drover_core::model::cluster::reflinks;
pub use drover_core::model::cluster::settings;
pub use drover_core::model::tasks::references;
pub use drover_core::model::tasks::secret_template::OPENING as SECRET_OPENING;

mod container;
#[cfg(test)]
mod openapi;
mod read;
mod template;
mod validation;

pub use template::one_off::read_request as read_one_off;

pub use drover_core::model::tasks::store_paths;
pub use drover_core::model::tasks::system;
pub use drover_core::node::unit::VIEWS;
pub use template::network::{CLUSTER_NETWORK, as_on_bridge};
pub use template::resources::{CPUS_MAX, MEBIBYTES_MAX};
pub use template::volumes::check_name as check_volume_name;
pub use validation::ITEMS_MAX;

/// The OpenAPI document of the [routes].
pub const OPENAPI: &str = include_str!("../openapi.json");
