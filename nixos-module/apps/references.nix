# The errors in how declarations name each other: in `after`, in `app` of a job, and by having the same id. `drover validate` checks each
# definition by itself, and knows neither the names of attributes nor what is disabled.
{
  # Those that are enabled.
  apps,
  jobs,
  secrets,
  # The values and functions of `render.nix` with these names.
  allApps,
  allJobs,
  appNamed,
  dependenciesOf,
  parentsOf,
}:
let
  inherit (builtins)
    attrNames
    attrValues
    concatMap
    concatStringsSep
    elem
    filter
    genericClosure
    head
    length
    lessThan
    listToAttrs
    mapAttrs
    match
    sort
    ;
  inherit (import ./values.nix) each fault optionOf when;

  idOf = import ./id.nix;
  systems = import ../systems/declared.nix;

  unitSuffix = ".*\\.(service|socket|device|mount|automount|swap|target|path|timer|slice|scope)";

  # `elsewhere` says how to name an app or job that is declared elsewhere.
  faultsOfAfter =
    kind: name: all: elsewhere: other:
    let
      wrong = fault kind name ".after";
    in
    if all ? ${other} then
      if all.${other}.enable then [ ] else wrong "${optionOf kind other} has `enable = false`"
    else if match unitSuffix other != null then
      wrong "${other} is a unit of systemd, not an app or a job. Remove it; tasks start only when the network and the disks of their node are ready"
    else
      wrong "${optionOf kind other} does not exist; if it is declared elsewhere, ${elsewhere}";

  faultsOfApp =
    name: job:
    let
      app = systems.appNamed allApps job;
      wrong = fault "jobs" name ".app";
    in
    if job.app == null || app == null && match "/.*" job.app != null then
      [ ]
    else if app == null then
      wrong "${optionOf "apps" job.app} does not exist; if it is declared elsewhere, write its id, which begins with /"
    else if !allApps.${app}.enable then
      wrong "${optionOf "apps" app} has `enable = false`"
    else if !systems.hasSystem allApps.${app} then
      wrong "${optionOf "apps" app} has no services, because it has neither `nixos` nor `system`"
    else
      [ ];

  # Two declarations of the same app or job under different names, perhaps in different files.
  faultsOfTwins =
    kind: keyOf: declared:
    let
      names = attrNames declared;
      byId = listToAttrs (
        map (name: {
          name = keyOf declared.${name};
          value = name;
        }) names
      );
    in
    concatMap (
      name:
      let
        id = keyOf declared.${name};
        first = byId.${id};
      in
      when (first != name) (fault kind name "" "${id} is also declared by ${optionOf kind first}; rename or remove one of them")
    ) names;

  # Apps or jobs that wait for each other. Each cycle is reported once. `afterOf` returns the keys of the others.
  faultsOfCycles =
    kind: keyOf: afterOf: declared:
    let
      graph = listToAttrs (
        map (task: {
          name = keyOf task;
          value = afterOf task;
        }) (attrValues declared)
      );
      nodesAfter = key: map (key: { inherit key; }) (graph.${key} or [ ]);
      # Computed once for each task.
      reachable = mapAttrs (
        key: _:
        map (node: node.key) (genericClosure {
          startSet = nodesAfter key;
          operator = node: nodesAfter node.key;
        })
      ) graph;
      reachableFrom = key: reachable.${key} or [ ];
      cycleOf = key: sort lessThan (filter (other: elem key (reachableFrom other)) (reachableFrom key));
    in
    concatMap (
      name:
      let
        key = keyOf declared.${name};
        cycle = cycleOf key;
      in
      when (cycle != [ ] && head cycle == key) (
        fault kind name ".after" (
          if length cycle == 1 then
            "${key} waits for itself; remove this dependency"
          else
            "${concatStringsSep " and " cycle} wait for each other; remove one of these dependencies"
        )
      )
    ) (attrNames declared);
in
each apps (
  name: app:
  concatMap (faultsOfAfter "apps" name allApps "use `dependencies`") (
    filter (other: allApps ? ${other} || match "/.*" other == null) (map (appNamed app) app.after)
  )
)
++ each jobs (name: job: faultsOfApp name job ++ concatMap (faultsOfAfter "jobs" name allJobs "use `parents`") job.after)
++ faultsOfTwins "apps" (app: idOf app.id) apps
++ faultsOfTwins "jobs" (job: job.name) jobs
++ faultsOfTwins "secrets" idOf (mapAttrs (name: _: name) secrets)
++ faultsOfCycles "apps" (app: idOf app.id) dependenciesOf apps
++ faultsOfCycles "jobs" (job: job.name) parentsOf jobs
