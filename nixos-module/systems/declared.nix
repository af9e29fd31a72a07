# What the options of apps and jobs say about their systems, without an evaluation of those. It needs only `builtins`.
let
  inherit (builtins)
    attrNames
    filter
    head
    ;

  idOf = import ../apps/id.nix;
  idOfApp = apps: name: idOf apps.${name}.definition.id or apps.${name}.id or name;

  hasSystem = task: task.nixos or null != null || task.system or null != null || task.definition.system or null != null;
  withSystem = tasks: filter (name: tasks.${name}.enable or true && hasSystem tasks.${name}) (attrNames tasks);
in
{
  inherit hasSystem;

  # Those of an app with a system, as in drover.
  defaultVolumes = [
    {
      name = "var";
      path = "/var";
    }
  ];

  # For `[agent.tasks] systems`: the ids of the apps and the names of the jobs that have one, in a value of services.drover.
  grantsOf =
    { apps ? { }, jobs ? { }, ... }:
    map (idOfApp apps) (withSystem apps) ++ map (name: jobs.${name}.definition.name or jobs.${name}.name or name) (withSystem jobs);

  # The name in `apps` for the option `app` of a job: that name, or an id, which may be relative to the job's group. Null if there is none.
  appNamed =
    apps:
    { app, group, ... }:
    let
      withId = id: filter (name: idOfApp apps name == idOf id) (attrNames apps);
      found = withId (if group == null || builtins.match "/.*" app != null then app else "${idOf group}/${app}");
    in
    if app == null then null else if found != [ ] then head found else if apps ? ${app} then app else null;
}
