//! Plans the changes of reservations that a framework or an operator requests. They name reservations by their attributes, as
//! in Mesos; changes name them by their number.

use super::{ReservationAttributes, ReservationChange, ReservationError, Volume};
use crate::model::cluster::agent::Agent;
use crate::model::ids::Role;
use crate::model::tasks::resources::{Pool, Ports, Scalars};
use crate::model::time::Timestamp;

/// One of the reservations of a resource (Mesos `ReservationInfo`). A resource that is reserved for `eng` can be reserved
/// further for `eng/web`, and then has both.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReservationInfo {
    /// The role that may use it.
    pub role: Role,
    /// Whether it was made while the cluster runs. Otherwise it is in the agent's configuration, and has neither a principal
    /// nor labels.
    pub is_dynamic: bool,
    /// Who reserved it.
    pub principal: Option<String>,
    /// Its labels.
    pub labels: Vec<(String, Option<String>)>,
}

/// Resources as a framework or an operator names them (Mesos `Resource`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NamedResources {
    /// Their reservations, the outermost first. Empty: they are not reserved.
    pub reservations: Vec<ReservationInfo>,
    /// The scalar resources.
    pub scalars: Scalars,
    /// The ports.
    pub ports: Ports,
    /// Set if they are the disk space of a volume.
    pub volume: Option<NamedVolume>,
}

/// A persistent volume as a framework or an operator names it (Mesos `DiskInfo`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedVolume {
    /// Its persistence id.
    pub id: String,
    /// Who created it.
    pub principal: Option<String>,
    /// The name under which a task sees it in its working directory.
    pub container_path: String,
}

/// What is requested for named resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReservationAction {
    /// See [`reserve`].
    Reserve,
    /// See [`unreserve`].
    Unreserve,
    /// See [`create_volumes`].
    CreateVolumes,
    /// See [`destroy_volumes`].
    DestroyVolumes,
}

impl ReservationAction {
    /// Plans the changes.
    ///
    /// # Errors
    /// What is wrong with the first resource for which this is impossible, whatever is free.
    pub fn plan(self, agent: &Agent, resources: &[NamedResources]) -> Result<Vec<ReservationChange>, ReservationError> {
        match self {
            Self::Reserve => reserve(agent, resources),
            Self::Unreserve => unreserve(agent, resources),
            Self::CreateVolumes => create_volumes(agent, resources),
            Self::DestroyVolumes => destroy_volumes(agent, resources),
        }
    }
}

/// The reservations of a pool, the outermost first. `None`: the agent no longer has it.
pub fn reservations_of(agent: &Agent, pool: &Pool) -> Option<Vec<ReservationInfo>> {
    let mut found = Vec::new();
    let mut pool = pool;
    // Each source has a smaller number, so this ends.
    while let Some(number) = pool.reservation() {
        let reservation = agent.reservations.get(&number).filter(|known| known.attributes.role == *pool.role())?;
        let ReservationAttributes { role, source, principal, labels } = &reservation.attributes;
        let (principal, labels) = (principal.clone(), labels.clone());
        found.push(ReservationInfo { role: role.clone(), is_dynamic: true, principal, labels });
        pool = source;
    }
    if !pool.is_unreserved() {
        found.push(ReservationInfo { role: pool.role().clone(), is_dynamic: false, principal: None, labels: Vec::new() });
    }
    found.reverse();
    Some(found)
}

/// The pool with these reservations, without volumes. `None`: the agent has no such reservation.
pub fn pool_of(agent: &Agent, reservations: &[ReservationInfo]) -> Option<Pool> {
    reservations.iter().try_fold(Pool::unreserved(), |source, info| {
        if !info.is_dynamic {
            return source.is_unreserved().then(|| Pool::of_role(info.role.clone()));
        }
        let attributes = attributes(info, source);
        let known = agent.reservations.iter().find(|(_, reservation)| reservation.attributes == attributes);
        known.map(|(number, _)| Pool::reserved(info.role.clone(), *number))
    })
}

/// Plans to reserve unreserved resources, or to reserve what is reserved for a role further for a subrole. The last reservation
/// of each resource is the new one.
///
/// # Errors
/// What is wrong with the first resource that cannot be reserved, whatever is free.
pub fn reserve(agent: &Agent, resources: &[NamedResources]) -> Result<Vec<ReservationChange>, ReservationError> {
    plan(agent, resources, |agent, part| {
        let named = part.reservations.split_last();
        let (new, source) = named.ok_or_else(|| invalid("a resource names no role to reserve it for"))?;
        if !new.is_dynamic || part.volume.is_some() {
            return Err(invalid("a new reservation must be dynamic and without a volume"));
        }
        let source = pool_of(agent, source).ok_or_else(unknown_reservation)?;
        let attributes = attributes(new, source);
        let number = attributes.number(&agent.reservations).ok_or(ReservationError::Stale)?;
        Ok(ReservationChange::Reserve { number, attributes, scalars: part.scalars.clone(), ports: part.ports.clone() })
    })
}

/// Plans to return reserved resources to where they were taken from.
///
/// # Errors
/// As [`reserve`].
pub fn unreserve(agent: &Agent, resources: &[NamedResources]) -> Result<Vec<ReservationChange>, ReservationError> {
    plan(agent, resources, |agent, part| {
        if part.volume.is_some() {
            return Err(invalid("a volume must be destroyed before its disk space is returned"));
        }
        let number = number_of(agent, part)?;
        Ok(ReservationChange::Unreserve { number, scalars: part.scalars.clone(), ports: part.ports.clone() })
    })
}

/// Plans to create a volume from each of these resources, which are reserved disk space.
///
/// # Errors
/// As [`reserve`].
pub fn create_volumes(agent: &Agent, resources: &[NamedResources]) -> Result<Vec<ReservationChange>, ReservationError> {
    if !agent.info.supports_volumes {
        return Err(invalid("the agent does not support volumes: its drover is too old"));
    }
    plan(agent, resources, |agent, part| {
        let NamedVolume { id, principal, container_path } = volume_of(part)?;
        let disk_bytes = part.scalars.disk_bytes;
        if part.scalars != (Scalars { disk_bytes, ..Scalars::default() }) || !part.ports.is_empty() {
            return Err(invalid("a volume can only be created from disk space"));
        }
        let (principal, container_path) = (principal.clone(), container_path.clone());
        let volume = Volume { disk_bytes, principal, container_path, created_at: Timestamp::default() };
        Ok(ReservationChange::CreateVolume { number: number_of(agent, part)?, id: id.clone(), volume })
    })
}

/// Plans to destroy volumes.
///
/// # Errors
/// As [`reserve`].
pub fn destroy_volumes(agent: &Agent, resources: &[NamedResources]) -> Result<Vec<ReservationChange>, ReservationError> {
    plan(agent, resources, |agent, part| {
        let (id, number) = (&volume_of(part)?.id, number_of(agent, part)?);
        if !agent.reservations.get(&number).is_some_and(|reservation| reservation.volumes.contains_key(id)) {
            return Err(ReservationError::Invalid(format!("the agent has no volume {id} with this reservation")));
        }
        Ok(ReservationChange::DestroyVolume { number, id: id.clone() })
    })
}

/// Plans a change for each part. Each is planned on the result of the earlier ones.
fn plan(
    agent: &Agent,
    resources: &[NamedResources],
    change: impl Fn(&Agent, &NamedResources) -> Result<ReservationChange, ReservationError>,
) -> Result<Vec<ReservationChange>, ReservationError> {
    if resources.is_empty() {
        return Err(invalid("no resources are named"));
    }
    let mut agent = agent.clone();
    let plan_part = |part: &NamedResources| -> Result<ReservationChange, ReservationError> {
        let change = change(&agent, part)?;
        change.transfer(&agent.reservations)?;
        change.apply(&mut agent.reservations, Timestamp::default());
        Ok(change)
    };
    resources.iter().map(plan_part).collect()
}

/// The number of the innermost reservation of a resource.
fn number_of(agent: &Agent, part: &NamedResources) -> Result<u32, ReservationError> {
    let pool = pool_of(agent, &part.reservations).ok_or_else(unknown_reservation)?;
    pool.reservation().ok_or_else(|| invalid("the resources have no dynamic reservation"))
}

fn volume_of(part: &NamedResources) -> Result<&NamedVolume, ReservationError> {
    part.volume.as_ref().ok_or_else(|| invalid("a resource names no volume"))
}

fn attributes(info: &ReservationInfo, source: Pool) -> ReservationAttributes {
    let ReservationInfo { role, principal, labels, .. } = info.clone();
    ReservationAttributes { role, source, principal, labels }
}

fn invalid(why: &str) -> ReservationError {
    ReservationError::Invalid(why.to_owned())
}

fn unknown_reservation() -> ReservationError {
    invalid("the agent has no reservation with this role, principal and labels")
}
