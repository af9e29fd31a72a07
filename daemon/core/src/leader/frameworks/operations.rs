//! The operations of a framework on the resources of accepted offers. They run in their order: each can use what the earlier
//! ones have reserved or created, before the state contains it.

use crate::leader::offers::Offer;
use crate::model::cluster::agent::Agent;
use crate::model::frameworks::framework::{FrameworkInfo, ReservationRequest, TaskInfo};
use crate::model::frameworks::reservation::{
    NamedResources, NamedVolume, ReservationAction, ReservationChange, Transfer, pool_of,
};
use crate::model::ids::{AgentId, FrameworkId, Role};
use crate::model::tasks::resources::{Allocation, Pool, Pools, Scalars};
use crate::model::tasks::task::VolumeMount;
use crate::model::time::Timestamp;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

/// An operation that is proposed, and whose result the framework wants to know.
#[derive(Debug, Clone)]
pub(super) struct ProposedOperation {
    pub(super) framework: FrameworkId,
    pub(super) agent: AgentId,
    /// The framework's own id of the operation.
    pub(super) id: String,
    /// The position of its command among those of the decision.
    pub(super) command: usize,
}

/// Accepted offers after the operations so far.
#[derive(Debug, Clone)]
pub(super) struct Accepted {
    /// All offers as one, with the resources that are left.
    pub(super) offer: Offer,
    /// The agent, with its changed reservations.
    pub(super) agent: Arc<Agent>,
    /// The pools to which operations have moved resources.
    changed_pools: BTreeSet<Pool>,
}

impl Accepted {
    pub(super) fn new(offer: Offer, agent: Arc<Agent>) -> Self {
        Self { offer, agent, changed_pools: BTreeSet::new() }
    }

    /// Changes reservations or volumes. Returns the changes, with what they move.
    ///
    /// # Errors
    /// Why that is impossible. Some of the changes may be made already, so the caller uses a copy.
    pub(super) fn change(
        &mut self,
        framework: &FrameworkInfo,
        request: &ReservationRequest,
        at: Timestamp,
    ) -> Result<Vec<(ReservationChange, Transfer)>, String> {
        self.check_names(framework, request)?;
        let changes = request.action.plan(&self.agent, &request.resources).map_err(|error| error.to_string())?;
        let reservations = &mut Arc::make_mut(&mut self.agent).reservations;
        let apply = |change: ReservationChange| {
            let transfer = change.transfer(reservations).map_err(|error| error.to_string())?;
            if !transfer.fits(&self.offer.resources) {
                return Err(format!("the offers have too few resources left in the pool '{}'", transfer.from));
            }
            transfer.apply(Arc::make_mut(&mut self.offer.resources));
            change.apply(reservations, at);
            self.changed_pools.insert(transfer.to.clone());
            Ok((change, transfer))
        };
        changes.into_iter().map(apply).collect()
    }

    /// Checks the role and the principal of what a framework reserves or creates, as Mesos does.
    fn check_names(&self, framework: &FrameworkInfo, request: &ReservationRequest) -> Result<(), String> {
        let is_other = |principal: &Option<String>| framework.principal.is_some() && *principal != framework.principal;
        for resources in &request.resources {
            let (reservation, volume) = (resources.reservations.last(), resources.volume.as_ref());
            let principal = match request.action {
                ReservationAction::Reserve => {
                    if reservation.is_some_and(|reservation| reservation.role != self.offer.role) {
                        return Err(format!("a reservation must be for the role of the offer, {}", self.offer.role));
                    }
                    reservation.map(|reservation| &reservation.principal)
                }
                ReservationAction::CreateVolumes => {
                    let is_of_parent = reservation.is_some_and(|reservation| !has_role_over(framework, &reservation.role));
                    if is_of_parent && framework.principal.is_none() {
                        return Err("a framework needs a principal to create a volume in the reservation of a parent role, because it could not destroy it otherwise".to_owned());
                    }
                    volume.map(|volume| &volume.principal)
                }
                ReservationAction::DestroyVolumes => {
                    self.check_destroy(framework, resources)?;
                    None
                }
                ReservationAction::Unreserve => None,
            };
            if principal.is_some_and(is_other) {
                return Err("the principal must be that of the framework".to_owned());
            }
        }
        Ok(())
    }

    /// A subrole is offered the volumes of the roles that contain it. Unlike in Mesos, it may only destroy those that it has
    /// created.
    fn check_destroy(&self, framework: &FrameworkInfo, resources: &NamedResources) -> Result<(), String> {
        // What does not exist is reported later.
        let Some((pool, named)) = pool_of(&self.agent, &resources.reservations).zip(resources.volume.as_ref()) else {
            return Ok(());
        };
        let known = pool.reservation().and_then(|number| self.agent.reservations.get(&number)?.volumes.get(&named.id));
        let is_of_other = known.is_some_and(|known| known.principal.is_none() || known.principal != framework.principal);
        if is_of_other && !has_role_over(framework, pool.role()) {
            return Err(format!(
                "only a framework with the role {}, or the principal of the volume {}, may destroy it",
                pool.role(),
                named.id
            ));
        }
        Ok(())
    }

    /// What a task gets of the resources that are left, and its volumes.
    ///
    /// # Errors
    /// Why it does not get what it needs.
    pub(super) fn allocate(&self, info: &TaskInfo) -> Result<(Allocation, Vec<VolumeMount>), String> {
        let Offer { role, resources, .. } = &self.offer;
        let (mut named, mut volumes, mut rest) = (Allocation::default(), Vec::new(), info.resources.clone());
        for part in &info.reserved {
            let pool = pool_of(&self.agent, &part.reservations).ok_or("the agent has no reservation that the task names")?;
            let pool = match &part.volume {
                None => pool,
                Some(volume) => {
                    volumes.push(self.mount(&pool, volume, part.scalars.disk_bytes)?);
                    Pool::volume(pool.role().clone(), pool.reservation().unwrap_or_default(), &volume.id)
                }
            };
            let sum = named.scalars.get(&pool).unwrap_or(&Scalars::ZERO).plus(&part.scalars);
            if !resources.scalars.get(&pool).is_some_and(|free| free.contains(&sum)) {
                return Err(format!("the task needs more resources than the offers have left in the pool '{pool}'"));
            }
            named.scalars.insert(pool, sum);
            rest = rest.minus(&part.scalars);
        }
        let left = if info.reserved.is_empty() {
            Cow::Borrowed(&**resources)
        } else {
            let mut left = Pools::clone(resources);
            left.subtract(&named);
            Cow::Owned(left)
        };
        let allocation = left.allocate_unreserved_first(role, &rest, &info.ports);
        let mut allocation = allocation.ok_or("the task needs more resources than the offers have left")?;
        for (pool, part) in named.scalars {
            let sum = allocation.scalars.get(&pool).unwrap_or(&Scalars::ZERO).plus(&part);
            allocation.scalars.insert(pool, sum);
        }
        Ok((allocation, volumes))
    }

    fn mount(&self, pool: &Pool, volume: &NamedVolume, disk_bytes: u64) -> Result<VolumeMount, String> {
        // An earlier release would start the task without the volume, for example after a downgrade of the node.
        if !self.agent.info.supports_volumes {
            return Err("the agent does not support volumes: its drover is too old".to_owned());
        }
        let NamedVolume { id, container_path, .. } = volume;
        let known = pool.reservation().and_then(|number| {
            let known = self.agent.reservations.get(&number)?.volumes.get(id)?;
            Some((known, known.key(number, id)))
        });
        let (known, key) = known.ok_or_else(|| format!("the agent has no volume {id} with this reservation"))?;
        if known.disk_bytes != disk_bytes {
            return Err(format!("a task must use the whole volume {id}, which has {} MB", known.disk_bytes >> 20));
        }
        Ok(VolumeMount { volume: key, path: container_path.clone() })
    }

    /// What is left of the offered resources, without those that operations have changed. The framework wants these soon.
    pub(super) fn rest(&self) -> Cow<'_, Pools> {
        self.offer.resources.only(|pool| !self.changed_pools.contains(pool))
    }
}

/// Whether a framework has `role`, or a role that contains it.
fn has_role_over(framework: &FrameworkInfo, role: &Role) -> bool {
    framework.roles.iter().any(|own| role.is_within(own))
}
