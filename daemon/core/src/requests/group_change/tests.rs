//! Tests for changes of groups. The properties compare them with a model that has a copy of everything after each change.

use super::*;
use crate::model::apps::deployment::ActionKind;
use crate::model::apps::group::{FORMER_MAX, GROUPS_MAX};
use crate::model::cluster::permissions::is_within;
use crate::model::ids::ContentHash;
use crate::model::tasks::file::{Content, Contents, FileContent, TaskFile};
use crate::model::tasks::task::Program;
use crate::model::time::Millis;
use crate::requests::access::check_all;
use crate::state::Bounds;
use proptest::prelude::*;

const NOW: Timestamp = Timestamp(1_704_103_200_000);
const LIMITS: Limits = Limits { apps: 10_000, instances: 100, instances_total: 100_000, kill_grace: Millis(1000) };

fn group(path: &str) -> GroupId {
    GroupId::parse(path).unwrap()
}

/// An app whose program and file are named after `release`.
fn app(path: &str, release: u8, instances: u32) -> App {
    let mut app = App { instances, ..App::new(AppId::parse(path).unwrap(), Program::Shell(release.to_string())) };
    let content = FileContent::Stored(ContentHash::new(release.to_string()));
    app.options.files =
        vec![TaskFile { path: "f".into(), content, mode: 0o644, owner: None, is_writable: false, store_paths: Vec::new() }];
    app
}

/// A document that lists everything. `/a<-/b` is a group with a dependency.
fn whole(groups: &[&str], apps: &[&str], release: u8) -> GroupEdit {
    let outline = |text: &&str| {
        let mut paths = text.split("<-");
        let id = group(paths.next().unwrap());
        (id, Outline { lists_apps: true, lists_groups: true, dependencies: Some(paths.map(str::to_owned).collect()) })
    };
    GroupEdit::Define(groups.iter().map(outline).collect(), apps.iter().map(|path| app(path, release, 1)).collect())
}

fn new_id(state: &ClusterState) -> DeploymentId {
    DeploymentId::new(format!("d{}", state.definitions_changed_at.0))
}

fn planned(state: &ClusterState, path: &str, edit: GroupEdit, force: bool) -> Result<Plan, Error> {
    plan(state, LIMITS, Request { id: group(path), edit, force, deployment: new_id(state), now: NOW })
}

fn of_apps(state: &ClusterState, edits: Edits) -> change::Request {
    change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment: new_id(state), now: NOW }
}

fn apply(state: &mut ClusterState, command: Command) {
    let given: Contents = (0..4).map(|release| (ContentHash::new(release.to_string()), Content::new(vec![release]))).collect();
    assert_eq!(state.apply(&state.with_contents(command, &given)).result, Ok(()));
}

fn settle(state: &mut ClusterState) {
    while let Some((id, from_step)) = state.deployments.first().map(|(id, deployment)| (id.clone(), deployment.current)) {
        apply(state, Command::AdvanceDeployment { id, from_step, at: NOW });
    }
}

fn deploy(state: &mut ClusterState, path: &str, edit: GroupEdit) -> Plan {
    let plan = planned(state, path, edit, false).unwrap();
    apply(state, plan.command());
    settle(state);
    plan
}

fn describe(plan: &Plan) -> String {
    let action = |action: &crate::model::apps::deployment::Action| {
        format!("{:?} {}", action.kind, action.app).replace("Application", "")
    };
    let steps = plan.apps.deployment.steps.iter().map(|step| step.iter().map(action).collect::<Vec<_>>().join(", "));
    steps.collect::<Vec<_>>().join(" | ")
}

const SHOP: [&str; 3] = ["/s", "/s/db", "/s/app<-/s/db"];

#[test]
fn the_apps_of_a_group_wait_for_its_dependencies() {
    let mut state = ClusterState::at_newest_version();
    let first = deploy(&mut state, "/s", whole(&SHOP, &["/s/app/a", "/s/db/a"], 0));
    assert_eq!(describe(&first), "Start /s/app/a, Start /s/db/a | Scale /s/db/a | Scale /s/app/a");
    assert!(
        state.depends_on(&state.apps["/s/app/a"].app, "/s/db/a") && !state.depends_on(&state.apps["/s/db/a"].app, "/s/app/a")
    );

    let second = planned(&state, "/s", whole(&SHOP, &["/s/app/a", "/s/db/a"], 1), false).unwrap();
    assert_eq!(describe(&second), "Restart /s/db/a | Restart /s/app/a");
    apply(&mut state, second.command());
    let mend = || GroupEdit::Define(BTreeMap::new(), vec![app("/s/db/a", 2, 1)]);
    assert!(matches!(planned(&state, "/s", mend(), false), Err(Error::Apps(ChangeError::Locked(_)))));
    let forced = planned(&state, "/s", mend(), true).unwrap();
    assert_eq!(describe(&forced), "Restart /s/db/a | Restart /s/app/a", "the unchanged app keeps waiting");
}

#[test]
fn impossible_changes_are_rejected() {
    let mut state = ClusterState::at_newest_version();
    deploy(&mut state, "/s", whole(&["/s", "/s/db", "/s/app<-/s/db", "/s/empty"], &["/s/app/a", "/s/db/a"], 0));
    let only = |path: &str, after: &str| {
        let outline = Outline { dependencies: Some([after.to_owned()].into()), ..Outline::default() };
        GroupEdit::Define([(group(path), outline)].into(), Vec::new())
    };
    let many: Vec<String> = (0..GROUPS_MAX).map(|number| format!("/m/{number}")).collect();
    for (path, edit, expected) in [
        ("/s/db", only("/s/db", "/s/app"), "cyclic"),
        ("/s", only("/s", "/s/db"), "cyclic"),
        ("/s/db/a/x", only("/s/db/a/x", "/o"), "'/s/db/a' is an app"),
        ("/s", GroupEdit::Define(BTreeMap::new(), vec![app("/s/empty", 0, 1)]), "'/s/empty' is a group"),
        ("/s", GroupEdit::Restore(Timestamp(1)), "does not exist in version"),
        ("/none", GroupEdit::Remove, "does not exist"),
        ("/m", whole(&many.iter().map(String::as_str).collect::<Vec<_>>(), &[], 0), "may have 2000 groups"),
    ] {
        let error = planned(&state, path, edit, false).unwrap_err().to_string();
        assert!(error.contains(expected), "{path}: {error}");
    }
}

#[test]
fn a_deployer_writes_only_the_groups_and_apps_of_its_path() {
    let mut state = ClusterState::at_newest_version();
    deploy(&mut state, "/s", whole(&SHOP, &["/s/app/a", "/s/db/a"], 0));
    let grant = crate::requests::access::tests::deployer("/s/app");
    for (path, edit, forbidden) in [
        ("/s/app", whole(&["/s/app", "/s/app/x"], &["/s/app/x/a"], 1), vec![]),
        ("/s/app", GroupEdit::Remove, vec![]),
        ("/s", whole(&SHOP, &["/s/app/a"], 1), vec!["app /s/db/a"]),
        ("/s", GroupEdit::Remove, vec!["app /s/db/a", "group /s", "group /s/db"]),
        ("/s/apps", whole(&["/s/apps"], &[], 0), vec!["group /s/apps"]),
    ] {
        let commands = [planned(&state, path, edit, false).unwrap().command()];
        assert_eq!(check_all(&grant, &commands, &state).map_or_else(|error| error.objects, |()| vec![]), forbidden, "{path}");
    }
}

#[test]
fn removed_apps_are_kept_within_limits_and_only_while_their_group_exists() {
    let mut state = ClusterState::at_newest_version();
    let paths: Vec<String> = (0..=FORMER_MAX).map(|number| format!("/s/{number}")).collect();
    let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
    deploy(&mut state, "/s", whole(&["/s"], &paths, 0));
    deploy(&mut state, "/s", whole(&["/s"], &paths[..1], 0));
    assert_eq!((state.former.len(), state.group_versions(&group("/s")).len()), (FORMER_MAX, 2));
    deploy(&mut state, "/s", whole(&["/s"], &[], 0));
    assert_eq!(state.group_versions(&group("/s")).len(), 2, "the first version is no longer complete");
    assert!(state.former.len() <= FORMER_MAX && state.contents.len() == 1);
    deploy(&mut state, "/s", GroupEdit::Remove);
    assert!(state.former.values().all(|former| matches!(former.definition, FormerDefinition::Group(_))));
    assert!(state.contents.is_empty() && state.size().needed == 0 && state.size().old_versions == 0);
}

#[test]
fn a_group_that_was_never_written_can_return_to_its_state_before_the_first_change() {
    let mut state = ClusterState::at_newest_version();
    let edits = ["/s/a", "/s/b"].map(|path| (AppId::parse(path).unwrap(), Edit::Put(Box::new(app(path, 0, 1)))));
    let command = change::plan(&state, of_apps(&state, edits.into())).unwrap().command();
    apply(&mut state, command);
    settle(&mut state);
    let (before, version) = (contents(&state, "/s", None), state.group_version(&group("/s")));
    deploy(&mut state, "/s", whole(&["/s<-/o"], &["/s/a"], 1));
    deploy(&mut state, "/s", GroupEdit::Restore(version));
    assert_eq!((contents(&state, "/s", None), state.group_versions(&group("/s")).len()), (before, 3));
}

/// The program and the instances of each app, and the dependencies of each group that has any.
type Model = (BTreeMap<String, (Program, u32)>, BTreeMap<String, BTreeSet<String>>);

fn contents(state: &ClusterState, path: &str, version: Option<Timestamp>) -> Model {
    let mut model = Model::default();
    for member in state.group_members(&group(path), version) {
        match member {
            Member::App(app) => assert!(model.0.insert(app.id.to_string(), (app.program.clone(), app.instances)).is_none()),
            Member::Group(group) if !group.dependencies.is_empty() => {
                assert!(model.1.insert(group.id.to_string(), group.dependencies.clone()).is_none());
            }
            Member::Group(_) | Member::Change(..) => {}
        }
    }
    model
}

/// The part at and below a path, or all but that part.
fn part(model: &Model, path: &str, is_inside: bool) -> Model {
    let mut part = model.clone();
    part.0.retain(|id, _| is_within(id, path) == is_inside);
    part.1.retain(|id, _| is_within(id, path) == is_inside);
    part
}

const GROUPS: [&str; 7] = ["/t", "/t/g", "/t/h", "/t/g/g", "/t/g/h", "/t/h/g", "/t/h/h"];

/// A document. Its apps are called `a` and `b`, its groups `g` and `h`.
#[derive(Debug, Clone)]
struct Document {
    apps: Option<BTreeMap<&'static str, (u8, u32)>>,
    groups: Option<BTreeMap<&'static str, Document>>,
    dependencies: Option<BTreeSet<&'static str>>,
}

impl Document {
    /// Flattens it, and applies it to the model as Marathon does: from the top.
    fn walk(&self, path: &str, outlines: &mut BTreeMap<GroupId, Outline>, apps: &mut Vec<App>, model: &mut Model) {
        let dependencies: Option<BTreeSet<String>> =
            self.dependencies.as_ref().map(|all| all.iter().map(|it| (*it).into()).collect());
        model.1.extend(dependencies.clone().map(|dependencies| (path.to_owned(), dependencies)));
        model.1.retain(|_, dependencies| !dependencies.is_empty());
        outlines.insert(
            group(path),
            Outline { lists_apps: self.apps.is_some(), lists_groups: self.groups.is_some(), dependencies },
        );
        for (listed, name) in self.apps.iter().flat_map(|listed| [(listed, "a"), (listed, "b")]) {
            let id = format!("{path}/{name}");
            let defined = listed.get(name).map(|(release, instances)| app(&id, *release, *instances));
            model.0.remove(&id);
            model.0.extend(defined.iter().map(|app| (id.clone(), (app.program.clone(), app.instances))));
            apps.extend(defined);
        }
        for (listed, name) in self.groups.iter().flat_map(|listed| [(listed, "g"), (listed, "h")]) {
            match listed.get(name) {
                Some(child) => child.walk(&format!("{path}/{name}"), outlines, apps, model),
                None => *model = part(model, &format!("{path}/{name}"), false),
            }
        }
    }
}

fn document(depth: u8) -> BoxedStrategy<Document> {
    use proptest::collection::{btree_map, btree_set};
    use proptest::option::weighted;
    use proptest::sample::select;
    let apps = weighted(0.8, btree_map(select(vec!["a", "b"]), (0..3u8, 0..3u32), 0..=2).prop_map(BTreeMap::from_iter));
    let dependencies = weighted(0.3, btree_set(select(GROUPS[1..].to_vec()), 0..=1).prop_map(BTreeSet::from_iter));
    let groups = match depth {
        0 => Just(None).boxed(),
        _ => weighted(0.8, btree_map(select(vec!["g", "h"]), document(depth - 1), 0..=2).prop_map(BTreeMap::from_iter)).boxed(),
    };
    (apps, groups, dependencies).prop_map(|(apps, groups, dependencies)| Document { apps, groups, dependencies }).boxed()
}

#[derive(Debug, Clone)]
enum Step {
    Define(Document),
    /// Defines, and reverts the deployment if it has steps.
    Revert(Document),
    Restore(usize),
    Remove,
    /// Writes or removes the app `a` by itself.
    App(Option<(u8, u32)>),
}

fn step() -> impl Strategy<Value = (usize, Step)> {
    let step = prop_oneof![
        4 => document(2).prop_map(Step::Define),
        1 => document(2).prop_map(Step::Revert),
        3 => (0..8usize).prop_map(Step::Restore),
        1 => Just(Step::Remove),
        3 => proptest::option::of((0..3u8, 0..3u32)).prop_map(Step::App),
    ];
    (prop_oneof![Just(0), 0..GROUPS.len()], step)
}

/// The pairs of an app and one that it waits for, also through others.
fn waits(model: &Model) -> BTreeSet<(&str, &str)> {
    let mut pairs = BTreeSet::new();
    for (group, dependency) in model.1.iter().flat_map(|(group, all)| all.iter().map(move |one| (group, one))) {
        let within = |path: &str| model.0.keys().map(String::as_str).filter(|id| is_within(id, path)).collect::<Vec<_>>();
        within(group).into_iter().for_each(|app| pairs.extend(within(dependency).into_iter().map(|first| (app, first))));
    }
    for via in model.0.keys() {
        let onward: Vec<&str> = pairs.iter().filter(|(app, _)| *app == via.as_str()).map(|(_, first)| *first).collect();
        let from: Vec<&str> = pairs.iter().filter(|(_, first)| *first == via.as_str()).map(|(app, _)| *app).collect();
        from.into_iter().for_each(|app| pairs.extend(onward.iter().map(|first| (app, *first))));
    }
    pairs
}

/// Checks that a plan has one step for each app that differs, after those of the apps that it waits for.
fn check_steps(plan: &Plan, before: &Model, after: &Model) {
    let steps = plan.apps.deployment.steps.iter().enumerate();
    let actions = steps.flat_map(|(index, step)| step.iter().map(move |action| (index, action)));
    let actions: Vec<_> = actions.filter(|(_, action)| action.kind != ActionKind::StartApplication).collect();
    let step_of: BTreeMap<&str, usize> = actions.iter().map(|(index, action)| (action.app.as_str(), *index)).collect();
    let differing = before.0.keys().chain(after.0.keys()).filter(|id| before.0.get(*id) != after.0.get(*id));
    assert_eq!(step_of.keys().copied().collect::<BTreeSet<_>>(), differing.map(String::as_str).collect::<BTreeSet<_>>());
    assert_eq!(step_of.len(), actions.len());
    let assert_order = |first: &str, then: &str| {
        assert!(step_of.get(first).zip(step_of.get(then)).is_none_or(|(first, then)| first < then), "{}", describe(plan));
    };
    // The order is reversed for an app that has dependencies and is deleted or scaled to 0.
    let stops = |app: &str| after.0.get(app).is_none_or(|(_, instances)| *instances == 0 && before.0[app].1 > 0);
    let mut stopped = BTreeSet::new();
    for (app, dependency) in waits(before).into_iter().filter(|(app, _)| stops(app)) {
        assert_order(app, dependency);
        stopped.insert(app);
    }
    // So it is if the same change lets its group depend on apps that exist.
    let regrouped: Model = (before.0.clone(), after.1.clone());
    stopped.extend(waits(&regrouped).into_iter().map(|(app, _)| app).filter(|app| stops(app)));
    for (app, dependency) in waits(after) {
        if !stopped.contains(app) {
            assert_order(dependency, app);
        } else if !stopped.contains(dependency) {
            assert_order(app, dependency);
        }
    }
}

proptest! {
    #[test]
    fn random_changes_agree_with_the_model(app_versions in 2..6u32, steps in proptest::collection::vec(step(), 1..20)) {
        let mut state = ClusterState::at_newest_version();
        apply(&mut state, Command::SetBounds { bounds: Bounds { app_versions, ..Bounds::default() }, at: NOW });
        deploy(&mut state, "/t", whole(&["/t"], &[], 0));
        let mut log = BTreeMap::from([(state.definitions_changed_at, Model::default())]);
        for (at, step) in steps {
            // `/t` stays, so that everything has versions.
            let path = GROUPS[if matches!(step, Step::Remove) { at.max(1) } else { at }];
            let before = log.values().next_back().unwrap().clone();
            let mut after = before.clone();
            let result = match &step {
                Step::Define(document) | Step::Revert(document) => {
                    let (mut outlines, mut apps) = (BTreeMap::new(), Vec::new());
                    document.walk(path, &mut outlines, &mut apps, &mut after);
                    planned(&state, path, GroupEdit::Define(outlines, apps), false)
                }
                Step::Restore(nth) => {
                    let versions = state.group_versions(&group(path));
                    let version = versions[nth % versions.len()];
                    let (apps, groups) = if version == versions[0] {
                        part(&before, path, true)
                    } else {
                        part(log.range(..=version).next_back().unwrap().1, path, true)
                    };
                    after = part(&before, path, false);
                    after.0.extend(apps);
                    after.1.extend(groups);
                    planned(&state, path, GroupEdit::Restore(version), false)
                }
                Step::Remove => {
                    after = part(&before, path, false);
                    planned(&state, path, GroupEdit::Remove, false)
                }
                Step::App(to) => {
                    let id = AppId::parse(&format!("{path}/a")).unwrap();
                    let to = to.map(|(release, instances)| app(id.as_str(), release, instances));
                    after.0.remove(id.as_str());
                    after.0.extend(to.iter().map(|app| (id.to_string(), (app.program.clone(), app.instances))));
                    let edits = [(id, to.map_or(Edit::Remove, |app| Edit::Put(Box::new(app))))].into();
                    change::plan(&state, of_apps(&state, edits)).map(|apps| Plan { groups: BTreeMap::new(), apps }).map_err(Error::Apps)
                }
            };
            let has_cycle = waits(&after).iter().any(|(app, first)| app == first);
            let plan = match result {
                Err(Error::Apps(ChangeError::Cycle(_))) if has_cycle => continue,
                Err(Error::Unknown(_) | Error::Apps(ChangeError::Unknown(_))) if !matches!(step, Step::Define(_)) => continue,
                result => result.unwrap(),
            };
            prop_assert!(!has_cycle);
            check_steps(&plan, &before, &after);
            apply(&mut state, plan.command());
            prop_assert_eq!(&contents(&state, "/t", None), &after);
            log.insert(state.definitions_changed_at, after);
            if matches!(step, Step::Revert(_)) && !state.deployments.is_empty() {
                let reverted = &plan.apps.deployment;
                let request = of_apps(&state, change::edits_to_revert(&state, reverted));
                let command = plan_revert(&state, LIMITS, reverted, request).unwrap().command();
                apply(&mut state, command);
                prop_assert_eq!(&contents(&state, "/t", None), &before);
                log.insert(state.definitions_changed_at, before);
            }
            settle(&mut state);
            for path in GROUPS.into_iter().filter(|path| state.has_group(&group(path))) {
                for version in state.group_versions(&group(path)).into_iter().skip(1) {
                    let then = part(log.range(..=version).next_back().unwrap().1, path, true);
                    prop_assert_eq!(contents(&state, path, Some(version)), then, "{} in {}", path, version);
                }
            }
        }
        let mut decoded: ClusterState = serde_json::from_str(&serde_json::to_string(&state).unwrap()).unwrap();
        decoded.rebuild_indexes();
        prop_assert!(decoded == state);
    }
}
