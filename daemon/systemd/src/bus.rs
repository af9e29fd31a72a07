//! Calls to a systemd manager over D-Bus.

use crate::changes::{Shared, UnitChangeReceiver, UnitSignal, observed, read_signals};
use crate::cheaper_sandbox;
use crate::names::{SYSTEMD, UNIT, UNITS_NAMESPACE, path_of};
use crate::runtime;
use crate::value::{self, Properties, to_variant, variants};
use drover_core::model::tasks::sandbox::Manager;
use drover_core::model::tasks::task::Usage;
use drover_core::node::unit::{ActiveState, ListedUnit, ObservedUnit, PropertyValue, StartError, UnitPlan};
use serde::Serialize;
use std::num::NonZeroUsize;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;
use zbus::connection::Builder;
use zbus::message::Message;
use zbus::{Connection, DBusError, DynamicType, MessageStream, OwnedObjectPath, OwnedVariant, Variant};

const MANAGER_PATH: &str = "/org/freedesktop/systemd1";
const MANAGER: &str = "org.freedesktop.systemd1.Manager";
const SERVICE: &str = "org.freedesktop.systemd1.Service";
const PROPERTIES: &str = "org.freedesktop.DBus.Properties";
const BUS: &str = "org.freedesktop.DBus";

/// PID 1 does not reply during daemon-reload, which takes seconds with thousands of units.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Calls that wait for their reply. dbus-daemon refuses a connection's 129th.
const PENDING_MAX: usize = 100;

/// The error of a call that the bus has not delivered. It may have a lower limit, or still count calls that were given up.
const NOT_DELIVERED: &str = "org.freedesktop.DBus.Error.LimitsExceeded";

/// Time before such a call is made again.
const RESEND_DELAY: Duration = Duration::from_millis(50);

/// Number of messages that zbus queues for `read_signals`. That task never blocks, so the queue only fills while the whole
/// process is suspended.
const QUEUE_LENGTH: NonZeroUsize = NonZeroUsize::new(65_536).expect("not zero");

/// How long to wait for the start job of a `Type=notify` unit: long enough for its program to be executed.
const EXECUTED_TIMEOUT: Duration = Duration::from_millis(100);

/// The same for the unit of a container. Callers limit their concurrent starts, so this keeps hundreds of containers from being
/// created at once, which takes them much longer. It is short because a task can make its own start slow.
const CREATED_TIMEOUT: Duration = Duration::from_secs(3);

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The bus is unreachable.
    #[error("cannot connect to the {bus} bus")]
    BusUnreachable {
        /// `system` or `session`.
        bus: &'static str,
        /// Cause.
        #[source]
        source: zbus::Error,
    },
    /// The bus connection broke, or systemd did not reply in time. The call may have had an effect.
    #[error("systemd did not reply to {call}")]
    NoReply {
        /// Name of the call.
        call: &'static str,
        /// Cause; `None` if the wait for a unit job was interrupted.
        #[source]
        source: Option<zbus::Error>,
    },
    /// systemd rejected the call.
    #[error("systemd rejected {call}: {message} ({name})")]
    Rejected {
        /// Name of the call.
        call: &'static str,
        /// D-Bus error name.
        name: String,
        /// Message of systemd.
        message: String,
    },
    /// The environment file of a unit cannot be written.
    #[error("cannot write {path}")]
    Environment {
        /// Path of the file.
        path: String,
        /// Cause.
        #[source]
        source: std::io::Error,
    },
    /// The reply does not have the documented type.
    #[error("systemd's reply to {call} is invalid")]
    InvalidReply {
        /// Name of the call.
        call: &'static str,
        /// Cause.
        #[source]
        source: zbus::Error,
    },
}

impl Error {
    /// Whether systemd rejected the call because the unit does not exist.
    pub fn is_no_such_unit(&self) -> bool {
        matches!(self, Error::Rejected { name, .. } if name == "org.freedesktop.systemd1.NoSuchUnit"
            || name == "org.freedesktop.DBus.Error.UnknownObject")
    }

    /// Converts the error of a rejected start; `None` if the outcome is unknown or the unit already exists.
    pub fn start_error(&self) -> Option<StartError> {
        let (name, message) = match self {
            Error::Rejected { name, message, .. } => (name, message),
            Error::Environment { source, .. } => return Some(StartError::Resources(format!("{self}: {source}"))),
            _ => return None,
        };
        let short_name = name.rsplit('.').next().unwrap_or(name);
        match short_name {
            "UnitExists" => None,
            // systemd does not accept the properties. It would reject the same task again.
            "InvalidArgs" | "PropertyReadOnly" | "UnknownProperty" | "BadUnitSetting" | "InvalidSignature" | "ENXIO"
            | "EINVAL" | "EBADMSG" | "E2BIG" | "EOPNOTSUPP" | "NotSupported" => {
                Some(StartError::BadUnit(format!("{message} ({short_name})")))
            }
            "TransactionIsDestructive" | "ShuttingDown" => Some(StartError::ShuttingDown(format!("{message} ({short_name})"))),
            // Out of memory, permission denied: a problem of the node, not of the task.
            _ => Some(StartError::Resources(format!("{message} ({short_name})"))),
        }
    }
}

/// Result of a unit job: `done`, `failed`, `canceled`, `timeout`, `dependency` or `skipped`.
pub type JobResult = String;

/// Outcome of the start of a unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StartResult {
    /// The start job has this result.
    Job(JobResult),
    /// The program was executed, but has not sent `READY=1` yet (`Type=notify`).
    Activating,
    /// A unit with this name already exists.
    Exists,
}

/// Outcome of a unit that runs once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RunResult {
    /// The program succeeded.
    Succeeded,
    /// The program failed; with the state of the unit at that time.
    Failed(Box<ObservedUnit>),
    /// The program was not run, or was stopped; with the result of the start job.
    Cancelled(JobResult),
    /// A unit with this name already exists. Nothing was started.
    Exists,
}

/// State of a service, as `systemctl status` prints it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnitDetails {
    /// `ActiveState`.
    pub active_state: String,
    /// `SubState`.
    pub sub_state: String,
    /// `MainPID`, if there is a main process.
    pub main_pid: Option<u32>,
    /// `User`; for a dynamic user, the name that systemd has allocated.
    pub user: Option<String>,
    /// `WorkingDirectory`; `~` is the home directory of the user.
    pub working_directory: Option<String>,
    /// `ControlGroup`: empty after the last process has exited.
    pub control_group: String,
    /// `TasksCurrent`: number of processes and threads, if systemd counts them.
    pub tasks_current: Option<u64>,
}

/// A connection to a systemd manager. Clones share the connection.
#[derive(Clone, Debug)]
pub struct Systemd {
    connection: Connection,
    shared: Arc<Shared>,
    pending: Arc<Semaphore>,
}

impl Systemd {
    /// Connects, and subscribes to signals. The receiver gets all changes from now on. List the units after this call, so
    /// that no change is missed.
    ///
    /// # Errors
    /// The bus or systemd is unreachable.
    pub async fn connect(manager: Manager) -> Result<(Self, UnitChangeReceiver), Error> {
        let (bus, builder) = match manager {
            Manager::System => ("system", Builder::system()),
            Manager::User => ("session", Builder::session()),
        };
        let connection = builder
            .max_queued(QUEUE_LENGTH)
            .method_timeout(CALL_TIMEOUT)
            .build()
            .await
            .map_err(|source| Error::BusUnreachable { bus, source })?;
        let (shared, changes) = Shared::new();
        tokio::spawn(read_signals(MessageStream::from(&connection), shared.clone()));
        let systemd = Self { connection, shared, pending: Arc::new(Semaphore::new(PENDING_MAX)) };
        systemd.subscribe().await?;
        Ok((systemd, changes))
    }

    async fn subscribe(&self) -> Result<(), Error> {
        for rule in [
            format!(
                "type='signal',sender='{SYSTEMD}',interface='{PROPERTIES}',member='PropertiesChanged',path_namespace='{UNITS_NAMESPACE}'"
            ),
            format!("type='signal',sender='{SYSTEMD}',interface='{MANAGER}',member='JobRemoved'"),
            format!("type='signal',sender='{SYSTEMD}',interface='{MANAGER}',member='UnitRemoved'"),
            format!("type='signal',sender='{SYSTEMD}',interface='{MANAGER}',member='Reloading'"),
            format!("type='signal',sender='{BUS}',interface='{BUS}',member='NameOwnerChanged',arg0='{SYSTEMD}'"),
        ] {
            self.call_on(BUS, "/org/freedesktop/DBus", BUS, "AddMatch", &(rule.as_str(),)).await?;
        }
        self.resubscribe().await
    }

    /// Subscribes to systemd's signals again, after it has left the bus and returned.
    ///
    /// # Errors
    /// As for every call.
    pub async fn resubscribe(&self) -> Result<(), Error> {
        match self.call_manager("Subscribe", &()).await {
            Err(Error::Rejected { name, .. }) if name == "org.freedesktop.systemd1.AlreadySubscribed" => Ok(()),
            other => other.map(drop),
        }
    }

    /// Version of systemd, such as `252.36-1`.
    ///
    /// # Errors
    /// As for every call.
    pub async fn version(&self) -> Result<String, Error> {
        let call = "Get Version";
        let value = self.get(call, MANAGER_PATH, MANAGER, "Version").await?;
        String::try_from(value).map_err(|source| Error::InvalidReply { call, source })
    }

    /// Whether the machine is shutting down or rebooting; for a user's manager, whether the manager is stopping.
    ///
    /// # Errors
    /// As for every call.
    pub async fn is_stopping(&self) -> Result<bool, Error> {
        let call = "Get SystemState";
        let value = self.get(call, MANAGER_PATH, MANAGER, "SystemState").await?;
        String::try_from(value).map(|state| state == "stopping").map_err(|source| Error::InvalidReply { call, source })
    }

    /// Start time of the manager, in microseconds since 1970. It changes with each reboot, but not with daemon-reexec.
    ///
    /// # Errors
    /// As for every call.
    pub async fn manager_started_at(&self) -> Result<u64, Error> {
        let call = "Get UserspaceTimestamp";
        let value = self.get(call, MANAGER_PATH, MANAGER, "UserspaceTimestamp").await?;
        u64::try_from(value).map_err(|source| Error::InvalidReply { call, source })
    }

    /// Writes the environment file of a transient unit, starts the unit, and waits until its program has been executed. A unit
    /// name can only be used once: of two concurrent starts, one returns [`StartResult::Exists`].
    ///
    /// # Errors
    /// [`Error::Rejected`]: systemd does not accept the properties. [`Error::NoReply`]: the unit may have been started.
    pub async fn start(&self, plan: &UnitPlan) -> Result<StartResult, Error> {
        let call = "StartTransientUnit";
        runtime::write_environment(&plan.environment)
            .map_err(|source| Error::Environment { path: plan.environment.path.clone(), source })?;
        let mut signals = self.shared.subscribe_to_unit(&plan.name);
        let job = match self.make_transient(call, &plan.name, &plan.properties, [None; 3]).await {
            Ok(job) => job,
            Err(Error::Rejected { name, .. }) if name == "org.freedesktop.systemd1.UnitExists" => {
                return Ok(StartResult::Exists);
            }
            Err(error) => return Err(error),
        };
        let finished = job_result(&job, call, &mut signals, drop);
        if plan.properties.iter().any(|(name, value)| name == "Type" && *value == PropertyValue::Text("notify".into())) {
            return tokio::time::timeout(if plan.has_container { CREATED_TIMEOUT } else { EXECUTED_TIMEOUT }, finished)
                .await
                .map_or(Ok(StartResult::Activating), |result| result.map(StartResult::Job));
        }
        finished.await.map(StartResult::Job)
    }

    /// Runs a `Type=oneshot` unit, and waits until it has finished.
    ///
    /// With the properties `CollectMode=inactive-or-failed` and `TimeoutStartUSec=`, systemd stops and unloads the unit itself,
    /// whatever happens to this process. So nothing lists it as failed, which would fail a switch of NixOS. Its last state comes
    /// from the signals that systemd sends before the result of the job.
    ///
    /// # Errors
    /// As for every call. Unless systemd rejected the call, the unit may have run.
    pub async fn run(&self, unit: &str, properties: &[(String, PropertyValue)]) -> Result<RunResult, Error> {
        self.run_with_output(unit, properties, None).await
    }

    /// Like [`Self::run`]. With `output`, the unit's standard output and standard error go there.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub async fn run_with_output(
        &self,
        unit: &str,
        properties: &[(String, PropertyValue)],
        output: Option<BorrowedFd<'_>>,
    ) -> Result<RunResult, Error> {
        self.run_with_streams(unit, properties, [None, output, output]).await
    }

    /// Like [`Self::run`], with the unit's standard input, standard output and standard error.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub async fn run_with_streams(
        &self,
        unit: &str,
        properties: &[(String, PropertyValue)],
        streams: [Option<BorrowedFd<'_>>; 3],
    ) -> Result<RunResult, Error> {
        self.run_until(unit, properties, streams, |_| true).await
    }

    /// Like [`Self::run_with_streams`], for a `Type=simple` unit, which has no job while it runs.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub async fn run_service(
        &self,
        unit: &str,
        properties: &[(String, PropertyValue)],
        streams: [Option<BorrowedFd<'_>>; 3],
    ) -> Result<RunResult, Error> {
        self.run_until(unit, properties, streams, |state| matches!(state.active, ActiveState::Inactive | ActiveState::Failed))
            .await
    }

    /// Starts a unit, and waits until its start job has finished and `is_over` holds.
    async fn run_until(
        &self,
        unit: &str,
        properties: &[(String, PropertyValue)],
        streams: [Option<BorrowedFd<'_>>; 3],
        is_over: fn(&ObservedUnit) -> bool,
    ) -> Result<RunResult, Error> {
        let call = "StartTransientUnit to run";
        // Subscribe before the call, because the reply and the signals can arrive in any order.
        let mut signals = self.shared.subscribe_to_unit(unit);
        let job = match self.make_transient(call, unit, properties, streams).await {
            Err(Error::Rejected { name, .. }) if name == "org.freedesktop.systemd1.UnitExists" => return Ok(RunResult::Exists),
            job => job?,
        };
        let mut state = ObservedUnit { name: unit.to_owned(), ..ObservedUnit::default() };
        let apply = |signal: UnitSignal, state: &mut ObservedUnit| {
            if let UnitSignal::Changed(newer) = signal {
                *state = *newer;
            }
        };
        let result = job_result(&job, call, &mut signals, |signal| apply(signal, &mut state)).await?;
        while !is_over(&state) {
            apply(signals.recv().await.ok_or(Error::NoReply { call, source: None })?, &mut state);
        }
        Ok(match result {
            result if ["done", "failed"].contains(&result.as_str()) && state.active == ActiveState::Failed => {
                RunResult::Failed(Box::new(state))
            }
            result if result == "done" => RunResult::Succeeded,
            result => RunResult::Cancelled(result),
        })
    }

    /// Creates and starts a transient unit. Returns its start job.
    async fn make_transient(
        &self,
        call: &'static str,
        unit: &str,
        properties: &[(String, PropertyValue)],
        streams: [Option<BorrowedFd<'_>>; 3],
    ) -> Result<OwnedObjectPath, Error> {
        let properties = cheaper_sandbox::rewrite(properties, Path::new("/"));
        let mut properties = variants(&properties);
        let names = ["StandardInputFileDescriptor", "StandardOutputFileDescriptor", "StandardErrorFileDescriptor"];
        for (name, stream) in names.into_iter().zip(streams) {
            properties.extend(stream.map(|stream| (name, Variant::Fd(stream.into()))));
        }
        let auxiliary_units: Vec<(&str, Vec<(&str, Variant<'_>)>)> = Vec::new();
        self.queue_job(call, &(unit, "fail", properties, auxiliary_units)).await
    }

    /// Starts a transient unit, and waits for its start job. `activated` is created with it and not started: the service of a socket.
    ///
    /// # Errors
    /// As for every call, also if one of the units exists.
    pub async fn start_daemon(
        &self,
        (unit, properties): (&str, &[(String, PropertyValue)]),
        activated: Option<(&str, &[(String, PropertyValue)])>,
    ) -> Result<JobResult, Error> {
        let others: Vec<_> = activated.map(|(name, properties)| (name, variants(properties))).into_iter().collect();
        self.run_job("StartTransientUnit", unit, &(unit, "fail", variants(properties), others)).await
    }

    /// Starts a unit that has a unit file, and waits until it is active or has failed. Does nothing if it is already active.
    ///
    /// # Errors
    /// [`Error::is_no_such_unit`] if there is no unit file.
    pub async fn start_installed(&self, unit: &str) -> Result<JobResult, Error> {
        self.run_job("StartUnit", unit, &(unit, "replace")).await
    }

    /// Stops a unit and waits until it has stopped. Thaws a frozen unit first: systemd 252 does that itself, 257 rejects the
    /// stop.
    ///
    /// # Errors
    /// [`Error::is_no_such_unit`] if the unit is not loaded.
    pub async fn stop(&self, unit: &str) -> Result<JobResult, Error> {
        let job_result = self.run_job("StopUnit", unit, &(unit, "replace")).await?;
        if job_result == "done" || !self.is_frozen(unit).await? {
            return Ok(job_result);
        }
        self.call_manager("ThawUnit", &(unit,)).await?;
        self.run_job("StopUnit", unit, &(unit, "replace")).await
    }

    /// Stops a slice, but not a unit that has just started in it. Such a unit runs on, and the next start makes the slice active again.
    ///
    /// # Errors
    /// As for every call.
    pub async fn stop_alone(&self, slice: &str) -> Result<JobResult, Error> {
        self.run_job("StopUnit", slice, &(slice, "ignore-dependencies")).await
    }

    async fn is_frozen(&self, unit: &str) -> Result<bool, Error> {
        let state = self.get("Get FreezerState", &path_of(unit), UNIT, "FreezerState").await?;
        Ok(String::try_from(state).is_ok_and(|state| state == "frozen"))
    }

    /// Resets a failed unit, so that systemd can unload it.
    ///
    /// # Errors
    /// As for every call.
    pub async fn reset_failed(&self, unit: &str) -> Result<(), Error> {
        self.call_manager("ResetFailedUnit", &(unit,)).await.map(drop)
    }

    /// Sends a signal to all processes of a unit.
    ///
    /// # Errors
    /// As for every call.
    pub async fn kill(&self, unit: &str, signal: i32) -> Result<(), Error> {
        self.call_manager("KillUnit", &(unit, "all", signal)).await.map(drop)
    }

    /// Lists the loaded units whose names match one of the shell patterns.
    ///
    /// # Errors
    /// As for every call.
    pub async fn list(&self, patterns: &[&str]) -> Result<Vec<ListedUnit>, Error> {
        let call = "ListUnitsByPatterns";
        let reply = self.call_manager(call, &(Vec::<&str>::new(), patterns)).await?;
        listed(&reply).map_err(|source| Error::InvalidReply { call, source })
    }

    /// Reads the state of a unit; `None` if it is not loaded.
    ///
    /// # Errors
    /// As for every call.
    pub async fn observe(&self, unit: &str) -> Result<Option<ObservedUnit>, Error> {
        Ok(self.properties(unit).await?.map(|properties| observed(unit, &properties)))
    }

    /// Waits while a unit of the agent (`droverd-…`) is loaded and busy. Returns its state afterwards.
    ///
    /// # Errors
    /// As for every call.
    pub async fn wait_while(&self, unit: &str, is_busy: fn(&ObservedUnit) -> bool) -> Result<Option<ObservedUnit>, Error> {
        loop {
            let mut signals = self.shared.subscribe_to_unit(unit);
            match self.observe(unit).await? {
                Some(state) if is_busy(&state) => _ = signals.recv().await,
                state => return Ok(state),
            }
        }
    }

    /// Reads the details of a service for display; `None` if it is not loaded.
    ///
    /// # Errors
    /// As for every call.
    pub async fn describe(&self, unit: &str) -> Result<Option<UnitDetails>, Error> {
        let Some(properties) = self.properties(unit).await? else { return Ok(None) };
        let text = |name| value::text(&properties, name).unwrap_or_default().to_owned();
        Ok(Some(UnitDetails {
            active_state: text("ActiveState"),
            sub_state: text("SubState"),
            main_pid: value::u32(&properties, "MainPID").filter(|pid| *pid != 0),
            user: Some(text("User")).filter(|user| !user.is_empty()),
            // A leading `!` means that the directory may be missing.
            working_directory: Some(text("WorkingDirectory").trim_start_matches('!').to_owned())
                .filter(|directory| !directory.is_empty()),
            control_group: text("ControlGroup"),
            tasks_current: counter(&properties, "TasksCurrent"),
        }))
    }

    /// The properties of all interfaces; `None` if the unit is not loaded. They are in one reply, and so about one invocation.
    async fn properties(&self, unit: &str) -> Result<Option<Properties>, Error> {
        let read = async {
            // A request for the properties of an unknown unit makes systemd load it, with the state `not-found`, and signal its
            // removal. GetUnit does neither.
            if drover_core::node::unit::is_unit_of_a_task(unit) {
                self.call_manager("GetUnit", &(unit,)).await?;
            }
            self.get_all("GetAll", &path_of(unit), "").await
        };
        match read.await {
            Ok(properties) if value::text(&properties, "LoadState") == Some("not-found") => Ok(None),
            Ok(properties) => Ok(Some(properties)),
            Err(error) if error.is_no_such_unit() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The user that a unit runs as; for a dynamic user, the name that systemd has allocated.
    ///
    /// # Errors
    /// As for every call.
    pub async fn user_of(&self, unit: &str) -> Result<String, Error> {
        let call = "Get User";
        let value = self.get(call, &path_of(unit), SERVICE, "User").await?;
        String::try_from(value).map_err(|source| Error::InvalidReply { call, source })
    }

    /// The number of the user that a unit runs as. `None`: it has no user of its own, or does not run.
    ///
    /// # Errors
    /// As for every call.
    pub async fn uid_of(&self, unit: &str) -> Result<Option<u32>, Error> {
        let call = "Get UID";
        let value = self.get(call, &path_of(unit), SERVICE, "UID").await?;
        let uid = u32::try_from(value).map_err(|source| Error::InvalidReply { call, source })?;
        Ok((uid != u32::MAX).then_some(uid))
    }

    /// The device nodes that a unit may open (`DeviceAllow=`), without groups of them.
    ///
    /// # Errors
    /// As for every call.
    pub async fn devices_of(&self, unit: &str) -> Result<Vec<String>, Error> {
        let call = "Get DeviceAllow";
        let value = self.get(call, &path_of(unit), SERVICE, "DeviceAllow").await?;
        let allowed = Vec::<(String, String)>::try_from(value).map_err(|source| Error::InvalidReply { call, source })?;
        Ok(allowed.into_iter().map(|(node, _)| node).filter(|node| node.starts_with('/')).collect())
    }

    /// The loaded units that have `BindsTo=` this one.
    ///
    /// # Errors
    /// As for every call.
    pub async fn bound_to(&self, unit: &str) -> Result<Vec<String>, Error> {
        let call = "Get BoundBy";
        let value = self.get(call, &path_of(unit), UNIT, "BoundBy").await?;
        Vec::try_from(value).map_err(|source| Error::InvalidReply { call, source })
    }

    /// Sets numeric properties of a unit, until the next boot at most.
    pub(crate) async fn set_numbers(&self, unit: &str, numbers: &[(&str, u64)]) -> Result<(), Error> {
        let properties: Vec<_> = numbers.iter().map(|(name, number)| (*name, Variant::from(*number))).collect();
        self.call_manager("SetUnitProperties", &(unit, true, properties)).await.map(drop)
    }

    /// The paths of a unit's file and of its drop-ins.
    pub(crate) async fn files_of(&self, unit: &str) -> Result<Vec<String>, Error> {
        let (call, path) = ("Get files", path_of(unit));
        let invalid = |source| Error::InvalidReply { call, source };
        let mut files = Vec::<String>::try_from(self.get(call, &path, UNIT, "DropInPaths").await?).map_err(invalid)?;
        files.push(String::try_from(self.get(call, &path, UNIT, "FragmentPath").await?).map_err(invalid)?);
        Ok(files)
    }

    /// Does what `systemctl daemon-reload` does.
    pub(crate) async fn reload(&self) -> Result<(), Error> {
        self.call_manager("Reload", &()).await.map(drop)
    }

    /// Mounts the file `source` of the node at `target` in a running unit, read-only.
    ///
    /// # Errors
    /// As for every call.
    pub async fn mount_file(&self, unit: &str, source: &str, target: &str) -> Result<(), Error> {
        self.call_manager("BindMountUnit", &(unit, source, target, true, false)).await.map(drop)
    }

    /// Changes the limits of a running unit. `MemoryMax` is only raised: the kernel would kill a program that uses more.
    ///
    /// # Errors
    /// As for every call.
    pub async fn adjust_limits(&self, unit: &str, limits: &[(String, PropertyValue)]) -> Result<(), Error> {
        let call = "Get MemoryMax";
        let value = self.get(call, &path_of(unit), SERVICE, "MemoryMax").await?;
        let present = u64::try_from(value).map_err(|source| Error::InvalidReply { call, source })?;
        let is_lower = |(name, value): &&(String, PropertyValue)| {
            name == "MemoryMax" && matches!(value, PropertyValue::U64(bytes) if *bytes <= present)
        };
        let changed = limits.iter().filter(|limit| !is_lower(limit));
        let properties: Vec<(&str, Variant<'_>)> = changed.map(|(name, value)| (name.as_str(), to_variant(value))).collect();
        // Only until the unit stops, which is also the end of a transient unit.
        self.call_manager("SetUnitProperties", &(unit, true, properties)).await.map(drop)
    }

    /// Whether a slice is stopping or stopped.
    ///
    /// # Errors
    /// As for every call.
    pub async fn is_slice_stopping(&self, slice: &str) -> Result<bool, Error> {
        let slice = self.get_all("GetAll Unit", &path_of(slice), UNIT).await?;
        Ok(value::text(&slice, "ActiveState") != Some("active") || value::has_job(&slice) == Some(true))
    }

    /// What a unit has used, as far as systemd still has it. Before [`SYSTEMD_KEEPS_USAGE`](drover_core::node::unit::SYSTEMD_KEEPS_USAGE),
    /// only the CPU time is right after the exit: the rest is missing, or is what the last client has read.
    ///
    /// # Errors
    /// As for every call.
    pub async fn usage(&self, unit: &str) -> Result<Usage, Error> {
        let path = path_of(unit);
        let read_counter = async |name: &'static str| match self.get("Get usage", &path, SERVICE, name).await {
            Ok(value) => Ok(u64::try_from(value).ok().filter(|number| *number != u64::MAX)),
            // Older versions have no MemoryPeak, and the unit may have been unloaded.
            Err(Error::Rejected { .. }) => Ok(None),
            Err(error) => Err(error),
        };
        Ok(Usage {
            cpu_nanos: read_counter("CPUUsageNSec").await?,
            memory_peak_bytes: read_counter("MemoryPeak").await?,
            io_read_bytes: read_counter("IOReadBytes").await?,
            io_write_bytes: read_counter("IOWriteBytes").await?,
        })
    }

    /// The control group of a slice, if it is active.
    ///
    /// # Errors
    /// As for every call.
    pub async fn control_group_of(&self, slice: &str) -> Result<Option<String>, Error> {
        let call = "Get ControlGroup";
        let value = self.get(call, &path_of(slice), "org.freedesktop.systemd1.Slice", "ControlGroup").await?;
        let group = String::try_from(value).map_err(|source| Error::InvalidReply { call, source })?;
        Ok(Some(group).filter(|group| !group.is_empty()))
    }

    /// Keeps a unit loaded, or ends that. It also ends with this connection.
    ///
    /// # Errors
    /// As for every call.
    pub async fn keep_loaded(&self, unit: &str, is_kept: bool) -> Result<(), Error> {
        self.call_manager(if is_kept { "RefUnit" } else { "UnrefUnit" }, &(unit,)).await.map(drop)
    }

    /// Removes state directories, whoever owns their content. The paths are relative to the manager's state directory.
    ///
    /// systemd does this for a unit that has these directories and never runs. So this process needs no privileges, and the
    /// node needs no program for it.
    ///
    /// # Errors
    /// As for every call. Some directories may be left.
    pub async fn remove_state_directories(&self, unit: &str, slice: &str, directories: Vec<String>) -> Result<(), Error> {
        let call = "StartTransientUnit to clean";
        let properties = vec![
            ("Description", Variant::from("drover: directories of terminated tasks")),
            ("Slice", Variant::from(slice)),
            ("Type", Variant::from("oneshot")),
            ("CollectMode", Variant::from("inactive-or-failed")),
            ("StateDirectory", Variant::from(directories)),
            ("ExecStart", Variant::from(vec![("/bin/sh", vec!["/bin/sh", "-c", ":"], false)])),
            // Never true, so that the unit is loaded without being executed.
            ("Conditions", Variant::from(vec![("ConditionPathExists", false, true, "/")])),
            // Otherwise systemd would unload the unit before it can be cleaned.
            ("AddRef", Variant::from(true)),
        ];
        let auxiliary_units: Vec<(&str, Vec<(&str, Variant<'_>)>)> = Vec::new();
        self.run_job(call, unit, &(unit, "fail", properties, auxiliary_units)).await?;
        let cleaned = self.call_manager("CleanUnit", &(unit, vec!["state"])).await;
        // Without the reference systemd unloads the unit when it has been cleaned.
        let released = self.call_manager("UnrefUnit", &(unit,)).await;
        cleaned.and(released).map(drop)
    }

    /// Makes a call that queues a unit job for `unit`, and waits for the result of the job.
    async fn run_job<B: Serialize + DynamicType>(&self, call: &'static str, unit: &str, body: &B) -> Result<JobResult, Error> {
        let mut signals = self.shared.subscribe_to_unit(unit);
        let job = self.queue_job(call, body).await?;
        job_result(&job, call, &mut signals, drop).await
    }

    /// Makes a call that queues a unit job, and returns the job.
    async fn queue_job<B: Serialize + DynamicType>(&self, call: &'static str, body: &B) -> Result<OwnedObjectPath, Error> {
        let member = call.split(' ').next().unwrap_or(call);
        let reply = self.call_on(SYSTEMD, MANAGER_PATH, MANAGER, member, body).await.map_err(|error| with_call(error, call))?;
        reply.body().deserialize().map_err(|source| Error::InvalidReply { call, source })
    }

    async fn get(&self, call: &'static str, path: &str, interface: &str, name: &str) -> Result<OwnedVariant, Error> {
        let reply =
            self.call_on(SYSTEMD, path, PROPERTIES, "Get", &(interface, name)).await.map_err(|error| with_call(error, call))?;
        reply.body().deserialize().map_err(|source| Error::InvalidReply { call, source })
    }

    async fn get_all(&self, call: &'static str, path: &str, interface: &str) -> Result<Properties, Error> {
        let reply =
            self.call_on(SYSTEMD, path, PROPERTIES, "GetAll", &(interface,)).await.map_err(|error| with_call(error, call))?;
        reply.body().deserialize().map_err(|source| Error::InvalidReply { call, source })
    }

    async fn call_manager<B: Serialize + DynamicType>(&self, member: &'static str, body: &B) -> Result<Message, Error> {
        self.call_on(SYSTEMD, MANAGER_PATH, MANAGER, member, body).await.map_err(|error| with_call(error, member))
    }

    async fn call_on<B: Serialize + DynamicType>(
        &self,
        destination: &str,
        path: &str,
        interface: &str,
        member: &str,
        body: &B,
    ) -> Result<Message, Error> {
        let _permit = self.pending.acquire().await;
        let deadline = Instant::now() + CALL_TIMEOUT;
        loop {
            let reply = self.connection.call_method(Some(destination), path, Some(interface), member, body).await;
            match reply.map_err(|error| classify("a call", error)) {
                Err(Error::Rejected { name, .. }) if name == NOT_DELIVERED && Instant::now() < deadline => {}
                reply => return reply,
            }
            tokio::time::sleep(RESEND_DELAY).await;
        }
    }
}

/// Waits for the result of a unit job. `other` gets the unit's other signals until then.
async fn job_result(
    job: &OwnedObjectPath,
    call: &'static str,
    signals: &mut mpsc::UnboundedReceiver<UnitSignal>,
    mut other: impl FnMut(UnitSignal),
) -> Result<JobResult, Error> {
    loop {
        match signals.recv().await {
            Some(UnitSignal::JobRemoved { path, result }) if path == job.as_str() => return Ok(result),
            Some(signal) => other(signal),
            None => return Err(Error::NoReply { call, source: None }),
        }
    }
}

/// Reads the units in a reply to ListUnitsByPatterns.
pub(crate) fn listed(reply: &Message) -> zbus::Result<Vec<ListedUnit>> {
    type Row = (String, String, String, String, String, String, OwnedObjectPath, u32, String, OwnedObjectPath);
    let body = reply.body();
    let rows: Vec<Row> = body.deserialize()?;
    let listed =
        rows.into_iter().filter(|row| row.2 != "not-found").map(|row| ListedUnit { name: row.0, active: row.3, sub: row.4 });
    Ok(listed.collect())
}

/// A counter of systemd; `None` if systemd does not maintain it.
fn counter(properties: &Properties, name: &str) -> Option<u64> {
    value::u64(properties, name).filter(|number| *number != u64::MAX)
}

fn with_call(error: Error, call: &'static str) -> Error {
    match error {
        Error::NoReply { source, .. } => Error::NoReply { call, source },
        Error::Rejected { name, message, .. } => Error::Rejected { call, name, message },
        other => other,
    }
}

fn classify(call: &'static str, error: zbus::Error) -> Error {
    let rejected = |name: &str, message: Option<&str>| Error::Rejected {
        call,
        name: name.to_owned(),
        message: message.unwrap_or("no explanation").to_owned(),
    };
    match &error {
        zbus::Error::MethodError(name, message, _) => rejected(name.as_str(), message.as_deref()),
        zbus::Error::FDO(fdo) => match fdo.name().as_str() {
            // Error replies of the bus itself, because systemd is missing or too slow.
            "org.freedesktop.DBus.Error.ServiceUnknown"
            | "org.freedesktop.DBus.Error.NameHasNoOwner"
            | "org.freedesktop.DBus.Error.NoReply"
            | "org.freedesktop.DBus.Error.Timeout"
            | "org.freedesktop.DBus.Error.TimedOut"
            | "org.freedesktop.DBus.Error.Disconnected"
            | "org.freedesktop.DBus.Error.NoServer"
            | "org.freedesktop.zbus.Error" => Error::NoReply { call, source: Some(error) },
            name => rejected(name, fdo.description()),
        },
        _ => Error::NoReply { call, source: Some(error) },
    }
}
