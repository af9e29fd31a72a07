//! Authorization: [`check`] decides whether a principal's grant allows a verb on an object.
//!
//! | grant      | reads                            | writes                                            |
//! |------------|----------------------------------|---------------------------------------------------|
//! | `viewer`   | all but environments             | nothing                                           |
//! | `deployer` | all                              | apps, groups and the jobs of groups at or below its path; other jobs and frameworks only if that is `/` |
//! | `admin`    | all, including principals        | everything                                        |
//!
//! A deployer can have resource roles. Then it also writes frameworks, whatever its path is. But everything that it writes must
//! have one of these roles. So it only uses their quotas, and what is reserved for them or for the roles that contain them.
//!
//! Environment variables often contain passwords, so a viewer only sees their names.
//!
//! A deployer writes the secrets at or below its path. A task can print its secrets, so whoever decides what it runs must be allowed to
//! write all of them. Scaling, restarting and starting what exists decide nothing of that.
//!
//! A rehearsal takes the rights to write all apps that it copies, their volumes and their secrets. A copy counts as its original, and
//! reaches all other copies of its rehearsal. So to write anything there takes the rights to all originals.
//!
//! A deployer adds a route below the host name of another group only with its consent: see `host_consent`.
//!
//! Only a deployer of `/` publishes a port below 1024 on request, because clients take such a port for the node's own.
//!
//! A deployer opens streams into tasks (`exec`, `cp`, `forward`) only if its grant has `exec`, and if it may decide what the task runs.
//!
//! Only an administrator decides where masters connect: it writes notifiers, sets or changes the `ping` of a job, and sets the secrets
//! that these name. A deployer may name any notifier in `notify`, but one that runs a job only if it may write that job.
//!
//! A request is checked twice: by its route before the body is read, and by the resulting commands ([`check_all`])
//! before they are proposed. A handler therefore cannot write anything that its caller may not write.

use crate::model::apps::deployment::Deployment;
use crate::model::apps::rehearsal::RehearsalChange;
use crate::model::apps::rehearsal_path::{original_of, rehearsal_of};
use crate::model::cluster::notifier::Notify;
use crate::model::cluster::permissions::is_within;
use crate::model::cluster::principal::Grant;
use crate::model::ids::{AppId, GroupId, JobName, Role, SecretName, VolumeId};
use crate::model::jobs::job::Job;
use crate::model::tasks::task::Workload;
use crate::model::tasks::task_options::TaskOptions;
use crate::model::volumes::kept_data::{KeepChange, OFF};
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::model::volumes::volume_change::VolumeChange;
use crate::requests::host_consent;
use crate::requests::job_change::parents_of;
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::BTreeSet;
use std::fmt;

/// An operation on an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    /// Read the object.
    Read,
    /// Create, change, start, stop or delete the object.
    Write,
}

/// An object of authorization.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object<'a> {
    /// The cluster's state without environments: apps, jobs, tasks, nodes, masters, logs, events, metrics.
    State,
    /// Values of environment variables of apps and jobs, and command lines of processes.
    Environments,
    /// An app that is only known once the request's body has been read.
    AnyApp,
    /// An app with its tasks and deployments.
    App(&'a AppId),
    /// The record of a group: its existence and its dependencies. Its apps are objects of their own.
    Group(&'a GroupId),
    /// The volumes of the group of an app, which it can mount with `of`.
    Neighbours(&'a AppId),
    /// Jobs that are only known once the request's body has been read.
    AnyJob,
    /// A job with its runs, and the group that it belongs to.
    Job(&'a JobName, Option<&'a GroupId>),
    /// A secret. To write it is to set it, or to give it to a task.
    Secret(&'a SecretName),
    /// Where masters connect: notifiers, the `ping` of jobs, and the secrets that these name.
    Destinations,
    /// Streams into tasks. Which tasks, follows from the other objects.
    Exec,
    /// Registered frameworks with their tasks.
    Frameworks,
    /// The resources of a role, including its reservations and volumes. To write them is to use them.
    Role(&'a Role),
    /// The cluster itself: masters, nodes, join tokens, principals.
    Cluster,
}

impl<'a> Object<'a> {
    /// Who may write the owner of a volume may read and change its data.
    pub fn of_volume(volume: &'a Volume) -> Self {
        Self::of_owner(&volume.owner)
    }

    /// An app or a job.
    pub fn of_owner(owner: &'a VolumeOwner) -> Self {
        match owner {
            VolumeOwner::App(app) => Self::App(app),
            VolumeOwner::Job { name, group } => Self::Job(name, group.as_ref()),
        }
    }
}

/// What the grant lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum RequiredGrant {
    /// The role admin.
    #[error("this takes the role admin")]
    Admin,
    /// The role deployer or admin.
    #[error("this takes the role deployer or admin")]
    Deployer,
    /// The role admin, or a deployer with `exec`.
    #[error("this takes the role admin, or a deployer's token that was created with --exec")]
    Exec,
    /// A path that contains the app.
    #[error("this takes a path that the app is in")]
    Path,
    /// A path that contains the group.
    #[error("this takes the path of the group, or one above it")]
    GroupPath,
    /// A path that contains the group of the job.
    #[error("this takes a path that the job's `group` is in, or the path / for a job without one")]
    Group,
    /// A path that contains the secret.
    #[error("this takes a path that the secret is in, also to change what an app or a job does with it")]
    SecretPath,
    /// The consent of the app that has a host name, or a path that contains it.
    #[error("this takes shared = true in a route of that app, or a path that both apps are in")]
    Consent,
    /// The path `/`, or nodes with configured ports.
    #[error("a port below 1024 takes the path /, or [agent.resources] ports on all nodes, with this port on one")]
    LowPort,
    /// The path `/`, or any resource role.
    #[error("frameworks take a resource role, or the path /")]
    Frameworks,
    /// A resource role that contains the role.
    #[error("this takes a resource role that contains its role")]
    ResourceRole,
}

/// Checks whether a grant allows a verb on an object.
///
/// # Errors
/// Returns what the grant lacks.
pub fn check(grant: &Grant, verb: Verb, object: Object<'_>) -> Result<(), RequiredGrant> {
    let is_restricted = grant.resource_roles().next().is_some();
    let check_role = |role: &Role| {
        let is_granted = !is_restricted || grant.resource_roles().any(|granted| role.is_within(granted));
        if is_granted { Ok(()) } else { Err(RequiredGrant::ResourceRole) }
    };
    match (grant, verb, object) {
        (Grant::Admin, _, _) | (_, Verb::Read, Object::State) => Ok(()),
        (_, _, Object::Cluster) | (_, Verb::Write, Object::Destinations) => Err(RequiredGrant::Admin),
        (Grant::Deployer { exec: true, .. }, _, Object::Exec) => Ok(()),
        (_, _, Object::Exec) => Err(RequiredGrant::Exec),
        (Grant::Viewer, _, _) => Err(RequiredGrant::Deployer),
        (Grant::Deployer { .. }, Verb::Read, _) | (Grant::Deployer { .. }, Verb::Write, Object::AnyApp) => Ok(()),
        (Grant::Deployer { path, .. }, Verb::Write, Object::App(app)) => {
            is_within(original_of(app.as_str()), path.as_str()).then_some(()).ok_or(RequiredGrant::Path)
        }
        (Grant::Deployer { path, .. }, Verb::Write, Object::Group(group)) => {
            is_within(group.as_str(), path.as_str()).then_some(()).ok_or(RequiredGrant::GroupPath)
        }
        // The path of a token can be that of a single app.
        (Grant::Deployer { path, .. }, Verb::Write, Object::Neighbours(app)) => {
            is_within(original_of(app.group().as_str()), path.as_str()).then_some(()).ok_or(RequiredGrant::Path)
        }
        (Grant::Deployer { path, .. }, Verb::Write, Object::Job(_, group))
            if !is_within(original_of(group.map_or("/", GroupId::as_str)), path.as_str()) =>
        {
            Err(RequiredGrant::Group)
        }
        (Grant::Deployer { .. }, Verb::Write, Object::AnyJob | Object::Job(..)) => check_role(&Role::new(Role::JOBS)),
        (Grant::Deployer { path, .. }, Verb::Write, Object::Secret(name)) => {
            if is_within(name.as_str(), path.as_str()) {
                Ok(())
            } else {
                Err(RequiredGrant::SecretPath)
            }
        }
        (Grant::Deployer { path, .. }, Verb::Write, Object::Frameworks) => {
            if is_restricted || *path == GroupId::root() {
                Ok(())
            } else {
                Err(RequiredGrant::Frameworks)
            }
        }
        (Grant::Deployer { .. }, Verb::Write, Object::Role(role)) => check_role(role),
        // These consist of other objects and are not written directly.
        (Grant::Deployer { .. }, Verb::Write, Object::State | Object::Environments) => Err(RequiredGrant::Admin),
    }
}

/// The objects that a caller may not write.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{grant} may not write {}: {missing}", objects.join(", "))]
pub struct Forbidden {
    /// The caller's grant.
    pub grant: Grant,
    /// The objects as text.
    pub objects: Vec<String>,
    /// What the grant lacks for the first of them.
    pub missing: RequiredGrant,
}

/// Checks whether a grant allows everything that commands write. `state` is the state for which they were planned.
///
/// # Errors
/// Lists every object that the grant does not allow.
pub fn check_all<'a>(
    grant: &Grant,
    commands: impl IntoIterator<Item = &'a Command>,
    state: &'a ClusterState,
) -> Result<(), Forbidden> {
    if *grant == Grant::Admin {
        return Ok(());
    }
    let commands = commands.into_iter().collect_vec();
    let mut written: BTreeSet<Object<'a>> = commands.iter().flat_map(|command| written_objects(command, state)).collect();
    let rehearsals = written.iter().filter_map(|object| match object {
        Object::App(app) => state.rehearsals.get(rehearsal_of(app.as_str())?),
        _ => None,
    });
    let originals = rehearsals.flat_map(|rehearsal| rehearsal.originals.keys().map(Object::App)).collect_vec();
    written.extend(originals);
    let forbidden = written.into_iter().filter_map(|object| Some((object, check(grant, Verb::Write, object).err()?)));
    let forbidden: Vec<(Object<'_>, RequiredGrant)> = forbidden.collect_vec();
    match forbidden.first() {
        None => {
            let Grant::Deployer { path, .. } = grant else { return Ok(()) };
            let reject = |objects: Vec<String>, missing| {
                objects.is_empty().then_some(()).ok_or_else(|| Forbidden { grant: grant.clone(), objects, missing })
            };
            reject(Vec::from_iter(host_consent::missing(path, &commands, state)), RequiredGrant::Consent)?;
            reject(new_low_ports(path, &commands, state), RequiredGrant::LowPort)
        }
        Some((_, missing)) => Err(Forbidden {
            grant: grant.clone(),
            objects: {
                let mut objects: Vec<String> = forbidden.iter().map(|(object, _)| object.to_string()).collect();
                // A job that changes its group is two objects.
                objects.dedup();
                objects
            },
            missing: *missing,
        }),
    }
}

/// Describes the ports below 1024 that the commands add to apps, and that a node could publish on request.
fn new_low_ports(path: &GroupId, commands: &[&Command], state: &ClusterState) -> Vec<String> {
    let changes = commands.iter().flat_map(|command| command.members()).flat_map(|command| match command {
        Command::ChangeApps { changes, .. } if *path != GroupId::root() => changes.as_slice(),
        _ => &[],
    });
    let published = |options: &TaskOptions| {
        options.network.iter().flat_map(|network| &network.mappings).map(|mapping| mapping.host_port).collect_vec()
    };
    let offered = || state.agents.values().flat_map(|agent| agent.info.resources.ports.values());
    let is_on_request = |port: u16| state.agents.values().any(|agent| agent.info.resources.ports_on_request.contains(port));
    let mut found = Vec::new();
    for app in changes.filter_map(|change| change.to.as_ref()) {
        let before = state.apps.get(&app.id).map(|record| published(&record.app.options)).unwrap_or_default();
        let new = published(&app.options).into_iter().filter(|port| (1..1024).contains(port) && !before.contains(port));
        let requested = new.filter(|port| is_on_request(*port) || !offered().any(|ports| ports.contains(*port)));
        found.extend(requested.map(|port| format!("the port {port} of {}", app.id)));
    }
    found
}

/// The objects that a command writes. Commands that are not listed need the role admin.
fn written_objects<'a>(command: &'a Command, state: &'a ClusterState) -> Vec<Object<'a>> {
    let defined = |job: &'a Job| Object::Job(&job.name, job.options.group.as_ref());
    let existing = |name: &'a JobName| state.jobs.get(name).map(|entry| defined(&entry.job));
    let named = |name: &'a JobName| existing(name).unwrap_or(Object::Job(name, None));
    // What `notify` and `ping` add to a definition.
    let notified = |before: Option<&'a Notify>, after: &'a Notify| {
        let added = after.notifiers.iter().filter(move |name| before.is_none_or(|before| !before.notifiers.contains(*name)));
        let jobs = added.filter_map(|name| state.notifiers.get(name)?.job()).map(named);
        let has_new_ping = after.ping.is_some() && before.is_none_or(|before| before.ping != after.ping);
        jobs.chain(has_new_ping.then_some(Object::Destinations))
    };
    match command {
        Command::By { command, .. } => written_objects(command, state),
        Command::Atomic(commands) => commands.iter().flat_map(|command| written_objects(command, state)).collect_vec(),
        Command::ChangeApps { changes, deployment, force, .. } => {
            let mut apps: BTreeSet<&AppId> = changes.iter().map(|change| &change.id).collect();
            apps.extend(deployment.apps());
            // A new alias takes the clients of that name, as a new app would.
            for app in changes.iter().filter_map(|change| change.to.as_ref()) {
                let before = state.apps.get(&app.id).map_or(&[][..], |record| &record.app.aliases);
                apps.extend(app.aliases.iter().filter(|alias| !before.contains(alias)));
            }
            // With `force` it cancels conflicting deployments, including their changes of other apps.
            if *force {
                apps.extend(state.locks_of(deployment.apps()).into_iter().flat_map(Deployment::apps));
            }
            let roles = changes.iter().filter_map(|change| Some(Object::Role(&change.to.as_ref()?.role)));
            let defined = changes.iter().filter_map(|change| change.to.as_ref());
            let borrowing = defined.clone().filter(|app| app.options.volumes.iter().any(|volume| !volume.is_own()));
            let notifying =
                defined.clone().flat_map(|app| notified(state.apps.get(&app.id).map(|now| &now.app.notify), &app.notify));
            let with_secrets = defined.filter(|app| app.options.secrets().next().is_some());
            let redefined = with_secrets.filter(|app| state.apps.get(&app.id).is_none_or(|now| !now.app.same_config(app)));
            let objects =
                apps.into_iter().map(Object::App).chain(roles).chain(borrowing.map(|app| Object::Neighbours(&app.id)));
            // The copy freezes the dependencies, and fills their disks.
            let migrating = changes.iter().filter_map(|change| {
                change.to.as_ref().filter(|app| {
                    app.rollout.keep_data.is_some_and(|period| period != OFF) && state.before_deploy_of(change).is_some()
                })
            });
            let copied = migrating.flat_map(|app| state.covered_volumes(app)).map(Object::of_volume);
            objects.chain(copied).chain(notifying).chain(redefined.flat_map(|app| secrets(&app.options))).collect_vec()
        }
        Command::ChangeGroups { changes, .. } => changes.keys().map(Object::Group).collect_vec(),
        // They only stay if a definition in the same list names them.
        Command::PutContents { .. } => Vec::new(),
        Command::CancelDeployment { id, .. } => {
            let apps = state.deployments.get(id).map(|deployment| deployment.apps()).unwrap_or_default();
            apps.into_iter().map(Object::App).collect_vec()
        }
        Command::SetOwners { apps, jobs, .. } => apps.keys().map(Object::App).chain(jobs.keys().map(named)).collect_vec(),
        Command::ChangeVolumes { change, .. } => {
            let find = |id: &VolumeId| state.volumes.get(id).or_else(|| state.copies.get(id));
            let of = |id: &VolumeId| find(id).map_or(Object::Cluster, Object::of_volume);
            // The contents of a volume can change what the program does.
            let imported = |volume: &'a Volume| -> Vec<Object<'a>> {
                let of_owner = state.options_of(&volume.owner).into_iter().flat_map(secrets);
                of_owner.chain([Object::of_volume(volume)]).collect_vec()
            };
            match change.as_ref() {
                VolumeChange::DeleteVolume { volume, .. } | VolumeChange::Wipe { volume } => vec![of(volume)],
                VolumeChange::StartImport { volume, .. }
                | VolumeChange::StartRestore { volume, .. }
                | VolumeChange::Adopt { volume } => find(volume).map_or(vec![Object::Cluster], imported),
                VolumeChange::Promote(promotion) => {
                    let mut volumes = state.volumes_of_instance(&promotion.of.owner(), promotion.of.instance);
                    volumes.next().map_or(vec![Object::Cluster], imported)
                }
                VolumeChange::StartMove { volumes, .. } | VolumeChange::Reattach { volumes, .. } => {
                    volumes.iter().map(of).collect_vec()
                }
                VolumeChange::StartFirstImport { volume, .. } => imported(volume),
                VolumeChange::Keep(KeepChange::ReturnData { app, set, is_automatic: false, .. }) => {
                    let copies = state.usable_set(app, set).into_iter().flat_map(|set| set.copies);
                    copies.flat_map(imported).chain([Object::App(app)]).collect_vec()
                }
                VolumeChange::Abort { transfer, .. } => {
                    state.volumes_in_transfer(transfer).map(Object::of_volume).collect_vec()
                }
                VolumeChange::RecordListing { .. }
                | VolumeChange::RecordNoListing { .. }
                | VolumeChange::ChangeStandby { .. }
                | VolumeChange::EndLeases { .. }
                | VolumeChange::ConfirmDeletion { .. }
                | VolumeChange::Keep(_)
                | VolumeChange::StopTasks { .. }
                | VolumeChange::Switch { .. } => {
                    vec![Object::Cluster]
                }
            }
        }
        Command::ChangeRehearsal { change, .. } => match change.as_ref() {
            RehearsalChange::StartRehearsal { rehearsal, volumes } => {
                let apps = rehearsal.originals.keys();
                let of_apps = apps.clone().filter_map(|id| state.apps.get(id)).flat_map(|record| secrets(&record.app.options));
                let data = volumes.iter().map(|id| state.volumes.get(id).map_or(Object::Cluster, Object::of_volume));
                apps.map(Object::App).chain(of_apps).chain(data).collect_vec()
            }
            RehearsalChange::ExtendRehearsal { group, .. } | RehearsalChange::EndRehearsal { group, .. } => {
                let apps =
                    state.rehearsals.get(group).map(|rehearsal| rehearsal.originals.keys().map(Object::App).collect_vec());
                apps.unwrap_or_else(|| vec![Object::Cluster])
            }
            RehearsalChange::ClearRehearsal { .. } => vec![Object::Cluster],
        },
        Command::RecordExec { task, .. } => {
            let Some(task) = state.tasks.get(task) else { return vec![Object::Cluster] };
            let options = &task.spec.options;
            let mut objects: Vec<Object<'a>> = secrets(options).chain([Object::Exec]).collect_vec();
            match &task.spec.workload {
                Workload::App { app, .. } => {
                    objects.push(Object::App(app));
                    objects.extend(state.apps.get(app).map(|now| Object::Role(&now.app.role)));
                    objects.extend(options.volumes.iter().any(|volume| !volume.is_own()).then_some(Object::Neighbours(app)));
                }
                Workload::Run { job, .. } => objects.push(Object::Job(job, options.group.as_ref())),
                Workload::Framework { role, .. } => objects.extend([Object::Frameworks, Object::Role(role)]),
            }
            objects
        }
        // It can do whatever a shell in an instance can.
        Command::QueueOneOff { app, .. } => {
            let mut objects = vec![Object::App(app), Object::Exec];
            if let Some(now) = state.apps.get(app).map(|record| &record.app) {
                objects.extend(secrets(&now.options).chain([Object::Role(&now.role)]));
                objects.extend(now.options.volumes.iter().any(|volume| !volume.is_own()).then_some(Object::Neighbours(app)));
            }
            objects
        }
        Command::CancelOneOff { app, .. }
        | Command::ChangeRollout { app, .. }
        | Command::ResetFailures { app, .. }
        | Command::MoveInstances { app, .. } => {
            vec![Object::App(app)]
        }
        // The command has no effect if the task no longer exists, because task ids are never reused.
        Command::KillTask { task, .. } => match state.tasks.get(task).map(|task| (&task.spec.workload, &task.spec.options)) {
            Some((Workload::App { app, .. }, _)) => vec![Object::App(app)],
            Some((Workload::Run { job, .. }, options)) => {
                vec![existing(job).unwrap_or(Object::Job(job, options.group.as_ref()))]
            }
            Some((Workload::Framework { role, .. }, _)) => vec![Object::Frameworks, Object::Role(role)],
            None => Vec::new(),
        },
        // A job leaves the group that it had, and keeps its new parents from being removed. A new one starts the jobs that have been waiting
        // for a parent of its name.
        Command::PutJob { job, .. } => {
            let before = state.jobs.get(&job.name).map(|entry| &entry.job);
            let parents =
                parents_of(job).difference(&before.map(parents_of).unwrap_or_default()).copied().collect::<BTreeSet<_>>();
            let waiting = state.children_of(&job.name).filter(|_| before.is_none());
            let jobs = parents.into_iter().chain(waiting).filter_map(existing).chain(before.map(defined)).chain([defined(job)]);
            let is_kept = |now: &Job| *now == Job { disabled: now.disabled, changed_at: now.changed_at, ..Job::clone(job) };
            let jobs = jobs.chain(notified(before.map(|before| &*before.notify), &job.notify));
            // A new service can be any that the app has, and has its secrets.
            let target =
                job.options.app_of_service().filter(|_| before.is_none_or(|it| it.options.service != job.options.service));
            let of_app = target.and_then(|id| state.apps.get(id)).into_iter();
            let of_app = of_app.flat_map(|record| secrets(&record.app.options).chain([Object::Role(&record.app.role)]));
            let jobs = jobs.chain(target.map(Object::App)).chain(of_app);
            jobs.chain(secrets(&job.options).filter(|_| !before.is_some_and(is_kept))).collect_vec()
        }
        Command::RemoveJob { name, children, .. } => {
            std::iter::once(name).chain(children.iter().map(|child| &child.job.name)).map(named).collect_vec()
        }
        // Arguments can change what the program does.
        Command::StartRun { run, .. } => {
            let changed = state.jobs.get(&run.job).filter(|_| !run.arguments.is_empty());
            changed.into_iter().flat_map(|entry| secrets(&entry.job.options)).chain([named(&run.job)]).collect_vec()
        }
        Command::PutSecret { secret, .. } if state.is_destination(&secret.name) => vec![Object::Destinations],
        Command::PutSecret { secret, .. } => vec![Object::Secret(&secret.name)],
        Command::ChangeNotifier { .. } => vec![Object::Destinations],
        Command::RemoveSecret { name, .. } => vec![Object::Secret(name)],
        Command::MarkJobSuccess { job, .. } => vec![named(job)],
        Command::SkipSlots { skipped, .. } => vec![named(&skipped.job)],
        Command::StopRun { run, .. } => vec![state.runs.get(run).map_or(Object::Cluster, |run| named(&run.job))],
        Command::ReportAttempt { task, .. } => vec![state.run_of_task(task).map_or(Object::Cluster, |run| named(&run.job))],
        Command::ChangeRepair { change, .. } => change.jobs(state).into_iter().map(named).collect_vec(),
        // The subscriber of a known framework gets its tasks, also those of roles that the framework no longer has.
        Command::SubscribeFramework { id, info, .. } => {
            let known = state.frameworks.get(id).into_iter().flat_map(|known| &known.info.roles);
            let tasks = state.tasks_of_framework(id).chain(state.executors_of(id, None));
            let of_tasks = tasks.filter_map(|task| match &task.spec.workload {
                Workload::Framework { role, .. } => Some(role),
                Workload::App { .. } | Workload::Run { .. } => None,
            });
            info.roles.iter().chain(known).chain(of_tasks).map(Object::Role).chain([Object::Frameworks]).collect_vec()
        }
        // Only the subscriber of a framework causes these, or a new framework that replaces an unused one.
        Command::RemoveFramework { .. } | Command::AcknowledgeUpdate { .. } => vec![Object::Frameworks],
        _ => vec![Object::Cluster],
    }
}

fn secrets(options: &TaskOptions) -> impl Iterator<Item = Object<'_>> {
    options.secrets().map(|secret| Object::Secret(&secret.name))
}

impl fmt::Display for Object<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::State => f.write_str("the state"),
            Self::Environments => f.write_str("environments"),
            Self::AnyApp => f.write_str("apps"),
            Self::App(app) => write!(f, "app {app}"),
            Self::Group(group) => write!(f, "group {group}"),
            Self::Neighbours(app) => write!(f, "the volumes of group {}", app.group()),
            Self::AnyJob => f.write_str("jobs"),
            Self::Job(job, _) => write!(f, "job {job}"),
            Self::Secret(name) => write!(f, "secret {name}"),
            Self::Destinations => f.write_str("notifiers, `ping`, or a secret that these name"),
            Self::Exec => f.write_str("in tasks"),
            Self::Frameworks => f.write_str("frameworks"),
            Self::Role(role) => write!(f, "role {role}"),
            Self::Cluster => f.write_str("the cluster"),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
