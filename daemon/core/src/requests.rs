//! What the HTTP handlers compute for a client: whether it may make a change, the commands for it, and previews.
//! Changes of apps are planned in [`crate::decide::change`], because the leader also rolls apps back by itself.

pub mod access;
pub mod ambiguous_paths;
pub mod data_rollback;
pub mod declaration;
pub mod definition_change;
pub mod dry_run;
pub mod graph_layout;
pub mod group_change;
mod host_consent;
pub mod job_change;
pub mod notifier_change;
pub mod rehearsal_steps;
pub mod repair_plan;
pub mod role_change;
pub mod secret_change;
pub mod settings_change;
pub mod stack_deletion;
