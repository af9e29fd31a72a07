//! Jobs, which run on a schedule or after other jobs: their definitions, runs, policies and repairs.

pub mod job;
pub mod job_policies;
pub(crate) mod job_slots;
pub mod repair;
pub mod schedule;
