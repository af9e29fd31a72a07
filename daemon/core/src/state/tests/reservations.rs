//! Tests for changes of reservations and volumes: resources move between pools, and none is lost or used twice.

use crate::model::cluster::agent::{AgentInfo, test_agent, unreserved};
use crate::model::frameworks::framework::FrameworkInfo;
use crate::model::frameworks::reservation::{
    LABEL_BYTES_MAX, NamedResources, NamedVolume, RESERVATIONS_MAX, ReservationAction, ReservationInfo, VOLUMES_MAX,
};
use crate::model::ids::{AgentId, FrameworkId, Role};
use crate::model::tasks::resources::{Allocation, Pool, Ports, Scalars};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command, Rejection};
use ReservationAction as Action;
use proptest::prelude::*;

const NOW: Timestamp = Timestamp(1_704_103_200_000);

fn amounts(cpus_milli: u64, disk_bytes: u64) -> Scalars {
    Scalars { cpus_milli, disk_bytes, ..Scalars::default() }
}

fn info(cpus_milli: u64) -> AgentInfo {
    AgentInfo { resources: unreserved(amounts(cpus_milli, 200), Ports::default()), supports_volumes: true, ..test_agent("a") }
}

/// A cluster with an agent that has 2 CPUs and 200 bytes of disk space.
fn cluster() -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    assert_eq!(state.apply(&Command::AdmitAgent { info: Box::new(info(2000)), at: NOW }).result, Ok(()));
    state
}

/// Resources with dynamic reservations for these roles. `volume` is a persistence id, or empty.
fn named(roles: &[&str], scalars: Scalars, volume: &str) -> NamedResources {
    let reservation = |role: &&str| ReservationInfo {
        role: Role::new(*role),
        is_dynamic: true,
        principal: Some("ann".to_owned()),
        labels: vec![("for".to_owned(), Some("db".to_owned()))],
    };
    let volume =
        (!volume.is_empty()).then(|| NamedVolume { id: volume.to_owned(), principal: None, container_path: "data".to_owned() });
    NamedResources { reservations: roles.iter().map(reservation).collect(), scalars, ports: Ports::default(), volume }
}

/// Plans and applies a change, and checks the invariants.
fn change(state: &mut ClusterState, action: Action, resources: NamedResources) -> Result<(), String> {
    change_all(state, action, &[resources])
}

fn change_all(state: &mut ClusterState, action: Action, resources: &[NamedResources]) -> Result<(), String> {
    let id = AgentId::new("a");
    let changes = action.plan(&state.agents[&id], resources).map_err(|error| error.to_string())?;
    let before = state.clone();
    let command = Command::ChangeReservation { agent: id.clone(), changes, by: None, at: NOW };
    let result = state.apply(&command).result;
    let agent = &state.agents[&id];
    assert_eq!(agent.pools().total(), agent.info.resources.total(), "{command:?}");
    assert_eq!(state.free_on(&id).total(), agent.info.resources.total(), "{command:?}");
    let mut rebuilt = state.clone();
    rebuilt.rebuild_indexes();
    assert!(rebuilt == *state, "the indexes or sizes are wrong after {command:?}");
    assert!(result.is_ok() || *state == before, "a rejected command has changed something: {command:?}");
    result.map_err(|error| error.to_string())
}

/// The free resources of the agent: CPUs and disk space of each pool that has some.
fn free(state: &ClusterState) -> String {
    let free = state.free_on(&AgentId::new("a"));
    let parts = free.scalars.iter().filter(|(_, part)| !part.is_zero());
    parts.map(|(pool, part)| format!("{pool}: {}/{}", part.cpus_milli, part.disk_bytes)).collect::<Vec<_>>().join(", ")
}

#[test]
fn resources_are_reserved_and_returned() {
    let mut state = cluster();
    let (eng, web) = (&["eng"][..], &["eng", "eng/web"][..]);
    for (action, roles, scalars, volume, expected) in [
        (Action::Reserve, eng, amounts(1000, 100), "", "*: 1000/100, eng 1: 1000/100"),
        (Action::Reserve, eng, amounts(1001, 0), "", "too few free resources in the pool '*'"),
        (Action::Reserve, &[], amounts(1, 0), "", "names no role"),
        (Action::Reserve, &["*"], amounts(1, 0), "", "cannot be reserved for the role '*'"),
        (Action::Reserve, eng, amounts(0, 0), "", "must not be zero"),
        (Action::Reserve, web, amounts(400, 0), "", "*: 1000/100, eng 1: 600/100, eng/web 2: 400/0"),
        (Action::Reserve, &["eng", "ops"], amounts(1, 0), "", "only be reserved further for its subroles"),
        (Action::Reserve, &["ops", "ops/db"], amounts(1, 0), "", "no reservation with this role"),
        (Action::CreateVolumes, eng, amounts(0, 60), "d", "*: 1000/100, eng 1: 600/40, eng 1 d: 0/60, eng/web 2: 400/0"),
        (Action::CreateVolumes, eng, amounts(0, 1), "d", "has a volume d on this agent already"),
        (Action::CreateVolumes, eng, amounts(1, 1), "e", "only be created from disk space"),
        (Action::CreateVolumes, eng, amounts(0, 1), "../e", "the persistence id must not contain"),
        (Action::Unreserve, eng, amounts(0, 41), "", "too few free resources in the pool 'eng 1'"),
        (Action::Reserve, eng, amounts(0, 10), "", "*: 1000/90, eng 1: 600/50, eng 1 d: 0/60, eng/web 2: 400/0"),
        (Action::DestroyVolumes, eng, amounts(0, 60), "e", "no volume e"),
        (Action::DestroyVolumes, eng, amounts(0, 60), "d", "*: 1000/90, eng 1: 600/110, eng/web 2: 400/0"),
        (Action::Unreserve, web, amounts(400, 0), "", "*: 1000/90, eng 1: 1000/110"),
        (Action::Unreserve, eng, amounts(1000, 110), "", "*: 2000/200"),
    ] {
        let found = match change(&mut state, action, named(roles, scalars, volume)) {
            Ok(()) => free(&state),
            Err(error) => error,
        };
        assert!(found == expected || !expected.starts_with('*') && found.contains(expected), "{action:?} {roles:?}: {found}");
    }
    let agent = &state.agents[&AgentId::new("a")];
    assert_eq!((agent.reservations.len(), agent.generation), (0, 1), "the agent must delete the volume");
}

#[test]
fn a_command_makes_all_changes_or_none() {
    let mut state = cluster();
    let of = |roles: &[&str], cpus_milli| named(roles, amounts(cpus_milli, 0), "");
    let (eng, ops, web) = (of(&["eng"], 1500), of(&["ops"], 501), of(&["eng", "eng/web"], 400));
    let error = change_all(&mut state, Action::Reserve, &[eng.clone(), ops]).unwrap_err();
    assert!(error.contains("too few free resources in the pool '*'"), "{error}");
    assert_eq!(free(&state), "*: 2000/200");
    assert_eq!(change_all(&mut state, Action::Reserve, &[eng, web]), Ok(()));
    assert_eq!(free(&state), "*: 500/200, eng 1: 1100/0, eng/web 2: 400/0");
}

#[test]
fn an_agent_with_fewer_resources_than_before_is_not_used_twice() {
    let mut state = cluster();
    change(&mut state, Action::Reserve, named(&["eng"], amounts(1500, 0), "")).unwrap();
    let used = Allocation { scalars: [(Pool::unreserved(), amounts(500, 0))].into_iter().collect(), ports: vec![] };
    for (cpus_milli, left) in [(2000, 1500), (1600, 1100), (1000, 500), (400, 0), (2000, 1500)] {
        assert_eq!(state.apply(&Command::AdmitAgent { info: Box::new(info(cpus_milli)), at: NOW }).result, Ok(()));
        let agent = &state.agents[&AgentId::new("a")];
        assert_eq!(agent.pools().total().cpus_milli, cpus_milli);
        assert_eq!(agent.free([&used]).total().cpus_milli, left, "of {cpus_milli}");
    }
}

#[test]
fn reservations_survive_their_framework() {
    let mut state = cluster();
    let (agent, framework) = (AgentId::new("a"), FrameworkId::new("f"));
    let changes = Action::Reserve.plan(&state.agents[&agent], &[named(&["eng"], amounts(1, 0), "")]).unwrap();
    let reserve = Command::ChangeReservation { agent: agent.clone(), changes, by: Some(framework.clone()), at: NOW };
    assert_eq!(state.apply(&reserve).result, Err(Rejection::NotFound("framework f".into())));
    let info = Box::new(FrameworkInfo::default());
    for command in [
        Command::SubscribeFramework { id: framework.clone(), info, at: NOW },
        reserve,
        Command::RemoveFramework { id: framework, disconnected_since: None, at: NOW },
    ] {
        assert_eq!(state.apply(&command).result, Ok(()), "{command:?}");
    }
    assert_eq!(state.agents[&agent].reservations.len(), 1);
    assert_eq!(state.apply(&Command::RemoveAgent { agent, at: NOW }).result, Ok(()));
    assert_eq!(state.size().needed, 0);
}

#[test]
fn the_number_and_the_size_of_reservations_are_limited() {
    let mut state = cluster();
    let labelled = |label: String| {
        let mut named = named(&["eng"], amounts(1, 1), "");
        named.reservations[0].labels = vec![("id".to_owned(), Some(label))];
        named
    };
    let long = "x".repeat(LABEL_BYTES_MAX);
    assert!(change(&mut state, Action::Reserve, labelled(long)).unwrap_err().contains("at most 1024 bytes"));
    let mut many = named(&["eng"], amounts(1, 1), "");
    many.reservations[0].labels = vec![(String::new(), None); LABEL_BYTES_MAX + 1];
    assert!(change(&mut state, Action::Reserve, many).unwrap_err().contains("at most 1024 bytes"));
    for number in 0..RESERVATIONS_MAX {
        change(&mut state, Action::Reserve, labelled(number.to_string())).unwrap();
    }
    assert!(change(&mut state, Action::Reserve, labelled("one more".to_owned())).unwrap_err().contains("100 reservations"));
    change(&mut state, Action::Unreserve, labelled("0".to_owned())).unwrap();
    change(&mut state, Action::Reserve, named(&["ops"], amounts(0, 101), "")).unwrap();
    for number in 0..VOLUMES_MAX {
        change(&mut state, Action::CreateVolumes, named(&["ops"], amounts(0, 1), &format!("v{number}"))).unwrap();
    }
    let one_more = change(&mut state, Action::CreateVolumes, named(&["ops"], amounts(0, 1), "w"));
    assert!(one_more.unwrap_err().contains("100 volumes"));
}

proptest! {
    #[test]
    fn any_sequence_of_changes_keeps_all_resources(
        changes in prop::collection::vec((0usize..4, 0usize..4, 0u64..900, 0u64..90, 0usize..3), 1..40),
    ) {
        let mut state = cluster();
        for (action, roles, cpus_milli, disk_bytes, volume) in changes {
            let action = [Action::Reserve, Action::Unreserve, Action::CreateVolumes, Action::DestroyVolumes][action];
            let is_of_volume = matches!(action, Action::CreateVolumes | Action::DestroyVolumes);
            let roles: &[&str] = [&["eng"][..], &["eng", "eng/web"], &["ops"], &["eng", "eng/web", "eng/web/a"]][roles];
            let (cpus_milli, volume) = if is_of_volume { (0, ["v", "w", "x"][volume]) } else { (cpus_milli, "") };
            // `change` checks the invariants.
            let _result = change(&mut state, action, named(roles, amounts(cpus_milli, disk_bytes), volume)).is_ok();
        }
    }
}
