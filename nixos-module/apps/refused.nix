# Options of NixOS services that apps and jobs do not have, and what to use instead.
let
  runsElsewhere = "a task can run on any node, so it cannot depend on units of one node. Use `after` for apps and jobs that it needs";
  isRestarted = "a change always replaces the instances of an app, and applies to the next run of a job";
  isKept = "drover restarts apps and retries jobs. To configure this, use `backoffSeconds` of an app, or `retries` of a job";

  both = {
    before = "use `after` of the other app or job";
    bindsTo = runsElsewhere;
    conflicts = "keep apps apart with `constraints`";
    documentation = "use `labels`";
    notSocketActivated = isRestarted;
    onFailure = "use `notify`, or a job with `after` and `runOn = \"failure\"`";
    onSuccess = "use a job with `after`";
    overrideStrategy = "the unit of a task has no file";
    partOf = runsElsewhere;
    postStart = "start it in `script`, in the background";
    postStop = "trap EXIT in `script`";
    preStop = "trap TERM in `script`; drover stops a task with this signal";
    reload = "drover replaces a changed task instead of reloading it";
    reloadIfChanged = isRestarted;
    reloadTriggers = isRestarted;
    requiredBy = runsElsewhere;
    requires = runsElsewhere;
    requisite = runsElsewhere;
    restartIfChanged = isRestarted;
    restartTriggers = isRestarted;
    scriptArgs = "include the arguments in `script`, or use `command` with a list";
    startLimitBurst = isKept;
    startLimitIntervalSec = isKept;
    stopIfChanged = isRestarted;
    unitConfig = runsElsewhere;
    upheldBy = "drover keeps an app running as long as it is declared";
    upholds = "declare the other unit as an app";
    wantedBy = "an app runs as long as it is declared, and a job runs on its schedule";
    wants = runsElsewhere;
  };
in
{
  apps = both // {
    description = "apps have no description; use `labels.description`";
    group = "the group of an app is a part of its id, such as \"shop/web\"";
    ping = "only jobs call a watchdog; use `notify`";
    schedule = "only jobs have a schedule; use services.drover.jobs";
    startAt = "only jobs have a schedule; use services.drover.jobs";
  };
  jobs = both // {
    aliases = "only apps have further names, and drover chooses those of units";
    documentation = "use `description`";
    healthChecks = "only apps have health checks; a run succeeds if its program exits with 0";
    instances = "a job has runs instead; for one on each node, use `everyNode`, and for a program that keeps running, use services.drover.apps";
    init = "only apps have them; use `preStart`, or another job and `after`";
    sidecars = "only apps have sidecars";
    labels = "only apps have labels";
    routes = "only apps have routes";
    ports = "only apps have ports; for a server, use services.drover.apps";
  };
}
