//! Dynamic reservations and persistent volumes: resources of an agent that frameworks or operators have reserved for a role
//! while the cluster runs (Mesos `RESERVE` and `CREATE`). Static reservations are in the agent's configuration.
//!
//! ```text
//! unreserved ── reserve ──▶ reserved for eng ── reserve ──▶ reserved for eng/web ── create ──▶ volume
//!            ◀─ unreserve ─                  ◀─ unreserve ─                     ◀─ destroy ──
//! ```
//! Each reservation and each volume is a [pool](crate::model::tasks::resources::Pool) of its own. A [`ReservationChange`] moves resources
//! from one pool to another. [`reserve`], [`unreserve`], [`create_volumes`] and [`destroy_volumes`] plan the changes that a
//! framework or an operator requests.

mod plan;

pub use plan::{
    NamedResources, NamedVolume, ReservationAction, ReservationInfo, create_volumes, destroy_volumes, pool_of, reservations_of,
    reserve, unreserve,
};

use crate::model::ids::{BadName, FrameworkTaskId, Role};
use crate::model::tasks::resources::{Pool, Pools, Ports, Scalars};
use crate::model::time::Timestamp;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of dynamic reservations of an agent. Each is listed in its offers.
pub const RESERVATIONS_MAX: usize = 100;

/// Maximum number of volumes of an agent.
pub const VOLUMES_MAX: usize = 100;

/// Maximum length of the labels and the principal of a reservation together, in bytes.
pub const LABEL_BYTES_MAX: usize = 1024;

/// Maximum length of the name under which tasks see a volume, in bytes.
const CONTAINER_PATH_BYTES_MAX: usize = 255;

/// Resources of an agent that were reserved with the same attributes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// What distinguishes it from other reservations of the agent.
    #[serde(flatten)]
    pub attributes: ReservationAttributes,
    /// The scalar resources, including the disk space of its volumes and what is reserved further for subroles.
    pub scalars: Scalars,
    /// The ports, including those that are reserved further.
    #[serde(default, skip_serializing_if = "Ports::is_empty")]
    pub ports: Ports,
    /// Its volumes by their persistence id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: BTreeMap<String, Volume>,
}

/// What distinguishes a reservation from the others of an agent. Resources that are reserved with equal attributes are one
/// reservation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReservationAttributes {
    /// The role that may use the resources.
    pub role: Role,
    /// The pool from which they were taken: the unreserved resources, or a reservation for a containing role.
    pub source: Pool,
    /// Who reserved them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// Labels, which frameworks use to recognise their reservations.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub labels: Vec<(String, Option<String>)>,
}

/// A persistent volume: a directory that outlives the tasks that use it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// Its disk space, which is counted but not enforced.
    pub disk_bytes: u64,
    /// Who created it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub principal: Option<String>,
    /// The name under which tasks see it in their working directory, unless they name another one.
    pub container_path: String,
    /// When it was created. Set when the change is applied.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub created_at: Timestamp,
}

/// Identifies a volume among all that its agent has ever had. A new volume with the id of a destroyed one must not have its
/// data.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VolumeKey {
    /// The number of its reservation.
    pub reservation: u32,
    /// Its persistence id.
    pub id: String,
    /// When it was created.
    pub created_at: Timestamp,
}

/// All volumes of an agent.
pub fn volume_keys(reservations: &BTreeMap<u32, Reservation>) -> impl Iterator<Item = VolumeKey> {
    let of_reservation = |(number, reservation): (&u32, &Reservation)| -> Vec<VolumeKey> {
        let key = |(id, volume): (&String, &Volume)| volume.key(*number, id);
        reservation.volumes.iter().map(key).collect_vec()
    };
    reservations.iter().flat_map(of_reservation)
}

/// Checks where a task sees its volumes: systemd creates a link with this name in the task's working directory, as root. A path
/// with several parts could lead through a link that the task has made. Other characters have a meaning in the unit's file.
///
/// # Errors
/// The first name that is not valid.
pub fn check_container_paths<'a>(paths: impl IntoIterator<Item = &'a str>) -> Result<(), BadName> {
    let mut known = BTreeSet::new();
    for path in paths {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "_.-".contains(c);
        if ["", ".", ".."].contains(&path) || path.len() > CONTAINER_PATH_BYTES_MAX || !path.chars().all(is_plain) {
            let syntax = "must be a name of letters, digits, '_', '.' and '-', without slashes";
            return Err(BadName(format!("{syntax}, with at most {CONTAINER_PATH_BYTES_MAX} bytes")));
        }
        if !known.insert(path) {
            return Err(BadName(format!("must not be the same for two volumes: {path}")));
        }
    }
    Ok(())
}

/// A change of the reservations of one agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReservationChange {
    /// Reserves free resources of the source. `number`: that of the reservation with these attributes, or a new one if there is
    /// none.
    Reserve {
        /// The number of the reservation.
        number: u32,
        /// Its attributes.
        attributes: ReservationAttributes,
        /// The scalar resources to reserve.
        scalars: Scalars,
        /// The ports to reserve.
        ports: Ports,
    },
    /// Returns free resources of a reservation to its source.
    Unreserve {
        /// The number of the reservation.
        number: u32,
        /// The scalar resources to return.
        scalars: Scalars,
        /// The ports to return.
        ports: Ports,
    },
    /// Creates a volume from free disk space of a reservation.
    CreateVolume {
        /// The number of the reservation.
        number: u32,
        /// The persistence id, which is unique for the role on this agent.
        id: String,
        /// The volume.
        volume: Volume,
    },
    /// Destroys a volume that no task uses, with its data.
    DestroyVolume {
        /// The number of the reservation.
        number: u32,
        /// The persistence id.
        id: String,
    },
}

/// Why a change of reservations is impossible.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReservationError {
    /// It was planned for other reservations than the agent has now.
    #[error("the reservations of the agent have changed meanwhile")]
    Stale,
    /// It is invalid, whatever is free.
    #[error("{0}")]
    Invalid(String),
}

/// The resources that a change moves from one pool to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transfer {
    /// Where they are now.
    pub from: Pool,
    /// Where they will be.
    pub to: Pool,
    /// The scalar resources.
    pub scalars: Scalars,
    /// The ports.
    pub ports: Ports,
}

impl Transfer {
    /// Whether these free resources contain what is to be moved. An unused volume can be destroyed even if its agent has less
    /// disk space now than before.
    pub fn fits(&self, free: &Pools) -> bool {
        let scalars = free.scalars.get(&self.from).unwrap_or(&Scalars::ZERO);
        let has_scalars =
            if self.from.volume_id().is_some() { scalars.disk_bytes > 0 } else { scalars.contains(&self.scalars) };
        let has_ports = || free.ports.get(&self.from).is_some_and(|ports| self.ports.minus(ports).is_empty());
        has_scalars && (self.ports.is_empty() || has_ports())
    }

    /// The resources in the pool where they are now.
    pub(crate) fn moved(&self) -> Pools {
        let mut pools = Pools::default();
        pools.scalars.insert(self.from.clone(), self.scalars.clone());
        pools.ports.insert(self.from.clone(), self.ports.clone());
        pools
    }

    /// Moves the resources.
    pub fn apply(&self, pools: &mut Pools) {
        pools.transfer(&self.from, &self.to, &self.scalars, &self.ports);
    }
}

/// Moves the reserved resources of an agent from where they were taken to the pools of `reservations`.
pub(crate) fn divide(pools: &mut Pools, reservations: &BTreeMap<u32, Reservation>) {
    // A reservation has a larger number than the one that it was taken from.
    for (number, Reservation { attributes, scalars, ports, volumes }) in reservations {
        let pool = Pool::reserved(attributes.role.clone(), *number);
        pools.transfer(&attributes.source, &pool, scalars, ports);
        for (id, volume) in volumes {
            let to = Pool::volume(attributes.role.clone(), *number, id);
            pools.transfer(&pool, &to, &volume.scalars(), &Ports::default());
        }
    }
}

impl Volume {
    /// Its key, with the number of its reservation and its persistence id.
    pub fn key(&self, reservation: u32, id: &str) -> VolumeKey {
        VolumeKey { reservation, id: id.to_owned(), created_at: self.created_at }
    }

    fn scalars(&self) -> Scalars {
        Scalars { disk_bytes: self.disk_bytes, ..Scalars::default() }
    }
}

impl ReservationAttributes {
    /// The number of the reservation with these attributes; a new one if there is none.
    fn number(&self, reservations: &BTreeMap<u32, Reservation>) -> Option<u32> {
        let known = reservations.iter().find(|(_, reservation)| reservation.attributes == *self);
        let last = reservations.last_key_value().map_or(0, |(number, _)| *number);
        known.map(|(number, _)| *number).or_else(|| last.checked_add(1))
    }

    fn check(&self, reservations: &BTreeMap<u32, Reservation>) -> Result<(), ReservationError> {
        let Self { role, source, principal, labels } = self;
        if role.is_any() || Role::parse(role.as_str()).is_err() {
            return Err(ReservationError::Invalid(format!("resources cannot be reserved for the role '{role}'")));
        }
        let is_subrole = role.is_within(source.role()) && role != source.role();
        if source.volume_id().is_some() || !source.is_unreserved() && !is_subrole {
            let why = format!("what is reserved for {} can only be reserved further for its subroles", source.role());
            return Err(ReservationError::Invalid(why));
        }
        if let Some(number) = source.reservation()
            && reservations.get(&number).is_none_or(|reservation| reservation.attributes.role != *source.role())
        {
            return Err(ReservationError::Stale);
        }
        // An empty label counts, too: otherwise their number would have no limit.
        let labels = labels.iter().map(|(key, value)| (key.len() + value.as_ref().map_or(0, String::len)).max(1));
        if labels.sum::<usize>() + principal.as_ref().map_or(0, String::len) > LABEL_BYTES_MAX {
            let why = format!("a reservation's labels and principal must have at most {LABEL_BYTES_MAX} bytes together");
            return Err(ReservationError::Invalid(why));
        }
        Ok(())
    }
}

impl ReservationChange {
    pub(crate) fn has_custom_resources(&self) -> bool {
        matches!(self, Self::Reserve { scalars, .. } | Self::Unreserve { scalars, .. } if !scalars.custom.is_empty())
    }

    /// What the change moves. It is only possible if these resources are [free](Transfer::fits).
    ///
    /// # Errors
    /// The change is impossible even then.
    pub fn transfer(&self, reservations: &BTreeMap<u32, Reservation>) -> Result<Transfer, ReservationError> {
        let find = |number: &u32| reservations.get(number).ok_or(ReservationError::Stale);
        let is_nothing = |scalars: &Scalars, ports: &Ports| scalars.is_zero() && ports.is_empty();
        match self {
            Self::Reserve { scalars, ports, .. } | Self::Unreserve { scalars, ports, .. } if is_nothing(scalars, ports) => {
                Err(ReservationError::Invalid("the amounts must not be zero".to_owned()))
            }
            Self::Reserve { number, attributes, scalars, ports } => {
                attributes.check(reservations)?;
                if attributes.number(reservations) != Some(*number) {
                    return Err(ReservationError::Stale);
                }
                if !reservations.contains_key(number) && reservations.len() >= RESERVATIONS_MAX {
                    let why = format!("the agent has {RESERVATIONS_MAX} reservations already");
                    return Err(ReservationError::Invalid(why));
                }
                if reservations.get(number).is_some_and(|known| !known.scalars.custom.has_types_of(&scalars.custom)) {
                    let why = "the reservation has a custom resource of the same name and another type".to_owned();
                    return Err(ReservationError::Invalid(why));
                }
                let to = Pool::reserved(attributes.role.clone(), *number);
                Ok(Transfer { from: attributes.source.clone(), to, scalars: scalars.clone(), ports: ports.clone() })
            }
            Self::Unreserve { number, scalars, ports } => {
                let Reservation { attributes, .. } = find(number)?;
                let from = Pool::reserved(attributes.role.clone(), *number);
                Ok(Transfer { from, to: attributes.source.clone(), scalars: scalars.clone(), ports: ports.clone() })
            }
            Self::CreateVolume { number, id, volume } => {
                let role = &find(number)?.attributes.role;
                // The same rules as for ids of tasks.
                FrameworkTaskId::parse(id).map_err(|error| ReservationError::Invalid(format!("the persistence id {error}")))?;
                if volume.disk_bytes == 0 || volume.principal.as_ref().is_some_and(|name| name.len() > LABEL_BYTES_MAX) {
                    let why = format!("a volume needs disk space, and a principal of at most {LABEL_BYTES_MAX} bytes");
                    return Err(ReservationError::Invalid(why));
                }
                let path = check_container_paths([volume.container_path.as_str()]);
                path.map_err(|error| ReservationError::Invalid(format!("the container path {error}")))?;
                let of_role = reservations.values().filter(|reservation| reservation.attributes.role == *role);
                if of_role.flat_map(|reservation| reservation.volumes.keys()).any(|known| known == id) {
                    return Err(ReservationError::Invalid(format!("the role {role} has a volume {id} on this agent already")));
                }
                if reservations.values().map(|reservation| reservation.volumes.len()).sum::<usize>() >= VOLUMES_MAX {
                    return Err(ReservationError::Invalid(format!("the agent has {VOLUMES_MAX} volumes already")));
                }
                let (from, to) = (Pool::reserved(role.clone(), *number), Pool::volume(role.clone(), *number, id));
                Ok(Transfer { from, to, scalars: volume.scalars(), ports: Ports::default() })
            }
            Self::DestroyVolume { number, id } => {
                let Reservation { attributes: ReservationAttributes { role, .. }, volumes, .. } = find(number)?;
                let volume = volumes.get(id).ok_or(ReservationError::Stale)?;
                let (from, to) = (Pool::volume(role.clone(), *number, id), Pool::reserved(role.clone(), *number));
                Ok(Transfer { from, to, scalars: volume.scalars(), ports: Ports::default() })
            }
        }
    }

    /// Changes the reservations of an agent. Must only be called if [`ReservationChange::transfer`] has returned no error.
    pub fn apply(&self, reservations: &mut BTreeMap<u32, Reservation>, at: Timestamp) {
        match self {
            Self::Reserve { number, attributes, scalars, ports } => {
                let reservation = reservations.entry(*number).or_insert_with(|| Reservation {
                    attributes: attributes.clone(),
                    scalars: Scalars::default(),
                    ports: Ports::default(),
                    volumes: BTreeMap::new(),
                });
                reservation.scalars = reservation.scalars.plus(scalars);
                reservation.ports = reservation.ports.plus(ports);
            }
            Self::Unreserve { number, scalars, ports } => {
                let Some(reservation) = reservations.get_mut(number) else { return };
                reservation.scalars = reservation.scalars.minus(scalars);
                reservation.ports = reservation.ports.minus(ports);
                if reservation.scalars.is_zero() && reservation.ports.is_empty() {
                    reservations.remove(number);
                }
            }
            Self::CreateVolume { number, id, volume } => {
                if let Some(reservation) = reservations.get_mut(number) {
                    reservation.volumes.insert(id.clone(), Volume { created_at: at, ..volume.clone() });
                }
            }
            Self::DestroyVolume { number, id } => {
                if let Some(reservation) = reservations.get_mut(number) {
                    reservation.volumes.remove(id);
                }
            }
        }
    }
}
