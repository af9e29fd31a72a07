//! What a task runs, whether an app, a job or a framework has defined it, or it has been launched. Each rule for all tasks is one function
//! of [`Template`]: what the task needs of the cluster and of its node, and the description that its agent gets.
//!
//! A template only borrows. The definitions keep their own fields, because the order and the size of their JSON are replicated.

use crate::model::apps::app::{App, Constraint};
use crate::model::apps::rehearsal_path::original_of;
use crate::model::cluster::ability::Ability;
use crate::model::cluster::feature::{Feature, Newest};
use crate::model::cluster::permissions::Privilege;
use crate::model::frameworks::framework::TaskInfo;
use crate::model::jobs::job::Job;
use crate::model::tasks::container::{ContainerOptions, Network};
use crate::model::tasks::device;
use crate::model::tasks::health::Checks;
use crate::model::tasks::image::{Container, ImageSource, TaskImage};
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::sandbox;
use crate::model::tasks::task::{KILL_GRACE_DEFAULT, Program, TaskSpec, Workload};
use crate::model::tasks::task_options::TaskOptions;
use crate::model::tasks::variables::Variables;
use crate::model::time::Millis;
use itertools::Itertools;
use std::borrow::Cow;
use std::collections::BTreeMap;

#[cfg(test)]
mod tests;

/// The part of a definition that every kind of task has, except the environment, to which each kind adds in its own way.
#[derive(Debug, Clone, Copy)]
pub struct Template<'a> {
    /// The id of the app or the name of the job. `None`: a task of a framework.
    pub name: Option<&'a str>,
    /// The program.
    pub program: &'a Program,
    /// The user account; `None`: a dynamic user.
    pub user: Option<&'a str>,
    /// The image that it runs in.
    pub image: Option<Image<'a>>,
    /// The resources of one task.
    pub resources: &'a Scalars,
    /// Requested unit properties.
    pub properties: &'a BTreeMap<String, String>,
    /// Health and readiness checks.
    pub checks: &'a Checks,
    /// Whether the `STATUS=` text that its program may send to systemd counts as health. Only the definition of an app needs support for that.
    pub reports_status: bool,
    /// Rules about its node.
    pub constraints: &'a [Constraint],
    /// Time between SIGTERM and SIGKILL.
    pub kill_grace: Millis,
    /// A task that runs longer is killed.
    pub run_time_max: Option<Millis>,
    /// All newer fields.
    pub options: &'a TaskOptions,
}

/// The image of a template.
#[derive(Debug, Clone, Copy)]
pub enum Image<'a> {
    /// The program and the user of the template are those in the image.
    Around {
        /// The image with its options.
        container: &'a Container,
        /// Whether the program is a shell command, with or without arguments.
        is_shell: bool,
    },
    /// It has its own program and user, and the template has none.
    Complete(&'a TaskImage),
}

impl<'a> Image<'a> {
    /// Where it comes from.
    pub fn source(self) -> &'a ImageSource {
        match self {
            Self::Around { container, .. } => &container.source,
            Self::Complete(image) => &image.source,
        }
    }
}

static NO_CHECKS: Checks = Checks { health: Vec::new(), readiness: None };

impl App {
    /// What its instances run.
    pub fn template(&self) -> Template<'_> {
        let is_shell = matches!(self.program, Program::Shell(_));
        Template {
            name: Some(self.id.as_str()),
            program: &self.program,
            user: self.user.as_deref(),
            image: self.container.as_deref().map(|container| Image::Around { container, is_shell }),
            resources: &self.resources,
            properties: &self.properties,
            checks: &self.checks,
            reports_status: sandbox::may_notify(&self.properties),
            constraints: &self.constraints,
            kill_grace: self.kill_grace.unwrap_or(KILL_GRACE_DEFAULT),
            run_time_max: None,
            options: &self.options,
        }
    }
}

impl Job {
    /// What its runs run.
    pub fn template(&self) -> Template<'_> {
        Template {
            name: Some(self.name.as_str()),
            program: &self.program,
            user: self.user.as_deref(),
            image: self.container.as_deref().map(|container| Image::Around { container, is_shell: self.is_shell() }),
            resources: &self.resources,
            properties: &self.properties,
            checks: &NO_CHECKS,
            reports_status: false,
            constraints: &self.constraints,
            kill_grace: self.kill_grace.unwrap_or(KILL_GRACE_DEFAULT),
            run_time_max: self.run_time_max,
            options: &self.options,
        }
    }
}

impl TaskInfo {
    /// What it runs.
    pub fn template(&self) -> Template<'_> {
        Template {
            name: None,
            program: &self.program,
            user: self.user.as_deref(),
            image: self.image.as_deref().map(Image::Complete),
            resources: &self.resources,
            properties: &self.properties,
            checks: &self.checks,
            reports_status: false,
            constraints: &[],
            kill_grace: self.kill_grace,
            run_time_max: self.run_time_max,
            options: &self.options,
        }
    }
}

impl TaskSpec {
    /// What it runs.
    pub fn template(&self) -> Template<'_> {
        Template {
            name: (!matches!(self.workload, Workload::Framework { .. })).then(|| self.workload.name()),
            program: &self.program,
            user: self.user.as_deref(),
            image: self.image.as_deref().map(Image::Complete),
            resources: &self.resources,
            properties: &self.properties,
            checks: &self.checks,
            reports_status: false,
            constraints: &[],
            kill_grace: self.kill_grace,
            run_time_max: self.run_time_max,
            options: &self.options,
        }
    }
}

impl<'a> Template<'a> {
    /// The images of all its programs.
    pub fn images(&self) -> impl Iterator<Item = &'a ImageSource> + use<'a> {
        let of_sidecars = self.options.all_sidecars().filter_map(|one| Some(&one.container.as_ref()?.source));
        self.image.map(|image| image.source()).into_iter().chain(of_sidecars)
    }

    /// The store path of the [system](crate::model::tasks::system) that it runs in.
    pub fn system(&self) -> Option<&'a str> {
        self.image.map(Image::source).filter(|source| source.is_system).map(|source| source.reference.as_str())
    }

    /// The options of its container, if it has an image.
    pub fn container_options(&self) -> Option<&'a ContainerOptions> {
        self.image.map(|image| match image {
            Image::Around { container, .. } => &container.options,
            Image::Complete(image) => &image.options,
        })
    }

    /// The name under which the [permissions](crate::model::cluster::permissions) of a node are looked up. Whoever may write one group chooses the names of
    /// its jobs, and a framework the ids of its tasks. So these must not count alone: one could be the name of another job. The
    /// copy of an app in a rehearsal has the name of that app.
    pub fn scope(&self) -> Cow<'a, str> {
        match (self.name, &self.options.group) {
            (None, _) => "a framework".into(),
            (Some(name), None) => original_of(name).into(),
            (Some(name), Some(group)) => format!("{group}/{name}").into(),
        }
    }

    /// What its node must grant. With an image, the user is one of the image and needs no grant.
    pub fn privileges(&self) -> Vec<Privilege> {
        let scope = self.scope();
        let mut needed = match self.container_options() {
            Some(options) => options.privileges(&scope),
            None => sandbox::privileges(&scope, self.user, self.properties),
        };
        // The service of an app runs with the grant of that app.
        if self.system().is_some() && self.options.app_of_service().is_none() {
            needed.push(Privilege::System { workload: scope.to_string() });
        }
        for one in self.options.all_sidecars() {
            let more = match &one.container {
                Some(container) => container.options.privileges(&scope),
                None if one.has_image(self.image.is_some()) => continue,
                None => {
                    let of_app = self.user.filter(|_| self.image.is_none());
                    sandbox::privileges(&scope, one.user.as_deref().or(of_app), &one.properties)
                }
            };
            let new: Vec<Privilege> = more.into_iter().filter(|privilege| !needed.contains(privilege)).collect_vec();
            needed.extend(new);
        }
        // A framework gets its directories through its role.
        let of_node = self.options.all_host_volumes().filter(|_| self.name.is_some());
        needed.extend(of_node.filter_map(|volume| volume.privilege(&scope)));
        let devices = device::wanted(&self.options.devices, self.resources);
        needed.extend(devices.map(|(name, _)| Privilege::Device { name: name.to_owned(), workload: scope.to_string() }));
        needed
    }

    /// What its agent must support.
    pub fn abilities(&self) -> Vec<Ability> {
        self.needs().map(|(_, ability)| ability).collect_vec()
    }

    /// The newest feature that the cluster must have.
    pub fn feature(&self) -> Feature {
        let mut newest = Newest::default();
        self.needs().for_each(|(feature, _)| newest.add(feature));
        newest.add_if(self.image.is_some() && self.name.is_none(), Feature::FrameworkImages);
        newest.add_if(!self.resources.custom.is_empty(), Feature::CustomResources);
        newest.add_if(self.options.is_user_optional, Feature::OptionalUsers);
        newest.add_if(!self.options.routed_ports.is_empty(), Feature::PortChecks);
        newest.add_if(self.options.settling.is_some(), Feature::ConfirmedSettling);
        let of_sidecars = self.options.all_sidecars().filter_map(|one| Some(&one.container.as_ref()?.options));
        newest
            .add_if(of_sidecars.chain(self.container_options()).any(ContainerOptions::has_properties), Feature::UnitParameters);
        newest.0
    }

    fn needs(&self) -> impl Iterator<Item = (Feature, Ability)> {
        let container = |has: fn(&ContainerOptions) -> bool| self.container_options().is_some_and(has);
        let parts = [
            (!self.checks.is_empty() || self.reports_status, Feature::HealthChecks, Ability::HealthChecks),
            (self.images().next().is_some(), Feature::Images, Ability::Images),
            (self.images().any(|source| source.store_path().is_some()), Feature::ImageArchives, Ability::ImageArchives),
            (self.system().is_some(), Feature::Systems, Ability::Systems),
            (container(|options| !options.is_default()), Feature::ContainerOptions, Ability::ContainerOptions),
            (container(|options| matches!(options.network, Network::Bridge(_))), Feature::ContainerOptions, Ability::Bridge),
            (
                container(|options| options.parameters.iter().any(|one| matches!(&*one.key, "init" | "pid"))),
                Feature::Init,
                Ability::Init,
            ),
        ];
        let used = parts.into_iter().filter(|(is_used, ..)| *is_used).map(|(_, feature, ability)| (feature, ability));
        used.chain(self.options.needs())
    }

    /// The description of one task.
    pub fn spec(&self, workload: Workload, env: Variables) -> TaskSpec {
        let (mut program, mut user) = (self.program.clone(), self.user.map(str::to_owned));
        let mut image = self.image.map(|image| match image {
            Image::Complete(image) => image.clone(),
            Image::Around { container: Container { source, options, .. }, is_shell } => TaskImage {
                source: source.clone(),
                arguments: std::mem::replace(&mut program, Program::Argv(Vec::new())).into_arguments(),
                replaces_entrypoint: is_shell,
                user: user.take(),
                options: options.clone(),
            },
        });
        let (mut properties, mut options, mem_bytes) =
            (self.properties.clone(), self.options.clone(), self.resources.mem_bytes);
        if let Some(image) = &mut image {
            image.options.move_properties(&mut properties, mem_bytes);
        }
        for one in options.init.iter_mut().chain(&mut options.sidecars) {
            if let Some(container) = &mut one.container {
                container
                    .options
                    .move_properties(&mut one.properties, if one.mem_bytes == 0 { mem_bytes } else { one.mem_bytes });
            }
        }
        TaskSpec {
            user,
            env,
            resources: self.resources.clone(),
            kill_grace: self.kill_grace,
            run_time_max: self.run_time_max,
            properties,
            checks: self.checks.clone().into(),
            image: image.map(Box::new),
            options: options.into(),
            ..TaskSpec::new(workload, program)
        }
    }
}
