//! What a [one-off task](crate::model::apps::one_off) takes from the definition of its app.

use crate::model::apps::app::{App, Constraint, Operator};
use crate::model::apps::one_off::OneOffKind;
use crate::model::tasks::container::Network;
use crate::model::tasks::health::Checks;
use crate::model::tasks::sandbox::{NOTIFYING, plain_path};
use crate::model::tasks::task::Program;
use crate::model::tasks::written_paths::WrittenPaths;
use itertools::Itertools;

impl App {
    /// Whether a `beforeDeploy` that has succeeded for `other` need not run for this definition.
    pub fn prepares_like(&self, other: &App) -> bool {
        let (own, others) = (self.before_deploy.as_ref(), other.before_deploy.as_ref());
        own.map(|command| &command.program) == others.map(|command| &command.program) && self.runs_same_program(other)
    }

    /// The definition of a one-off task: no ports, no checks, no sidecars, and no second writer of what the instances write. `has_volume`: whether
    /// the first instance has made its volume with this name.
    pub fn for_one_off(&self, kind: OneOffKind, program: &Program, has_volume: &dyn Fn(&str) -> bool) -> App {
        let mut app =
            App { program: program.clone(), every_node: false, ports: Vec::new(), checks: Checks::default(), ..self.clone() };
        app.options.one_off = Some(kind);
        (app.options.init, app.options.sidecars) = Default::default();
        (app.options.status_check, app.options.has_terminal) = (None, false);
        let names_value =
            |rule: &Constraint| rule.operator == Operator::Cluster && rule.value.as_ref().is_some_and(|it| !it.is_empty());
        app.constraints.retain(|rule| !rule.operator.counts_tasks() || names_value(rule));
        app.properties.retain(|name, _| !NOTIFYING.contains(&name.as_str()));
        app.options.network.iter_mut().for_each(|network| (network.mappings, network.unpublished) = Default::default());
        app.options.volumes.retain(|volume| !volume.is_own() || volume.is_shared || has_volume(&volume.name));
        for volume in &mut app.options.volumes {
            volume.of.get_or_insert_with(|| self.id.to_string());
            (volume.size, volume.is_read_only) = (None, volume.is_read_only || (self.instances > 0 && !volume.is_shared));
        }
        let is_only_task = self.instances == 0 && kind == OneOffKind::BeforeDeploy && self.shares_volumes();
        let written = if self.is_exclusive() && !is_only_task { WrittenPaths::of_app(self) } else { WrittenPaths::default() };
        let is_written = |path: &str| path.starts_with('/') && written.contains(&plain_path(path));
        if let Some(options) = app.container.as_mut().map(|container| &mut container.options) {
            if let Network::Bridge(mappings) = &mut options.network {
                mappings.clear();
            }
            options.volumes.iter_mut().for_each(|volume| volume.is_writable &= !is_written(&volume.host_path));
        }
        app.options.host_volumes.iter_mut().for_each(|volume| volume.is_writable &= !is_written(&volume.host_path));
        if let Some(paths) = app.properties.remove("ReadWritePaths") {
            let shared: Vec<&str> =
                paths.split_whitespace().filter(|path| !is_written(path.trim_start_matches(['-', '+']))).collect_vec();
            app.properties.extend((!shared.is_empty()).then(|| ("ReadWritePaths".to_owned(), shared.join(" "))));
        }
        app
    }
}
