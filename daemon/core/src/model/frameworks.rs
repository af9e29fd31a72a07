//! Frameworks of Mesos, with the quotas and reservations of their roles.

pub mod framework;
pub mod framework_spec;
pub mod quota;
pub mod reservation;
