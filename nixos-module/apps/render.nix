# Converts services.drover.apps, .jobs and .notifiers to the definitions that `drover apply` reads (docs/reference/apps-and-jobs.md).
# It is a pure function of plain values and needs only `builtins`, so ./check tests it without nixpkgs.
# Strings keep their context: the file with the definitions depends on the store paths that they name.
#
# `drover validate` checks the definitions during the build, and `origins.nix` tells which option each field comes from. So only the errors
# that a definition no longer shows are reported here: see `conflicts.nix`, `references.nix` and `secret-checks.nix`.
#
#   import ./render.nix { apps.web = { command = "exec web"; }; jobs = { }; timeZone = null; }
#   => { spec = { apps = [ { id = "/web"; cmd = "exec web"; } ]; jobs = [ ]; }; faults = [ ]; warnings = [ ]; }
{
  apps,
  jobs,
  notifiers ? { },
  # services.drover.secrets, which is only checked.
  secrets ? { },
  # Archives in place of the images with these names.
  images ? { },
  # The default time zone of `schedule` and `startAt`.
  timeZone ? null,
}:
let
  inherit (builtins)
    attrNames
    attrValues
    concatStringsSep
    elem
    filter
    head
    intersectAttrs
    isAttrs
    isList
    isString
    length
    mapAttrs
    match
    tail
    ;

  inherit (import ./values.nix)
    attrsOr
    isInverted
    isSecret
    secretOf
    settingOf
    text
    toList
    withoutEmpty
    withoutNull
    withoutNullBelow
    ;
  fields = import ./fields.nix;
  schedules = import ./schedule.nix;
  systems = import ../systems/declared.nix;
  idOf = import ./id.nix;

  common = {
    enable = true;
    # A command line for /bin/sh, or a list of a program and its arguments.
    command = null;
    image = null;
    # This file only looks whether it is set. The module sets `system` to the result.
    nixos = null;
    system = null;
    network = null;
    reachableFrom = [ ];
    egress = null;
    user = null;
    cpus = null;
    mem = null;
    disk = null;
    enforceDisk = null;
    resourceLimits = { };
    gpus = null;
    devices = [ ];
    fetch = [ ];
    notify = [ ];
    notifyAfter = null;
    taskKillGracePeriodSeconds = null;
    constraints = [ ];
    credentials = { };
    # Name -> value, or `{ secret = NAME; }`.
    environment = { };
    volumes = [ ];
    backup = null;
    files = [ ];
    serviceConfig = { };
    after = [ ];
    definition = { };
    # For `origins.nix`: where the user wrote an option that the module has merged into another, such as `"env.A" = "environment.A"`.
    writtenAs = { };
  };

  # Adds the default values. `key` is the option that identifies the app or job; `definition` may override it. `others` has the fields
  # that this file does not convert.
  withDefaults =
    key: known: defaults: declared:
    mapAttrs (
      name: given:
      let
        task = defaults // { ${key} = name; } // given;
      in
      task
      // {
        ${key} = task.definition.${key} or task.${key};
        others = withoutNullBelow (intersectAttrs (removeAttrs known ([ key ] ++ attrNames defaults)) given);
      }
    ) declared;
  enabled = declared: removeAttrs declared (filter (name: !declared.${name}.enable or true) (attrNames declared));

  allApps = withDefaults "id" fields.app (
    common
    // {
      instances = null;
      everyNode = null;
      aliases = null;
      stableAddress = null;
      restart = null;
      portVariables = null;
      standby = null;
      beforeDeploy = { };
      init = [ ];
      sidecars = [ ];
      scratch = [ ];
      rollout = { };
      ports = null;
      routes = [ ];
      labels = { };
      healthChecks = [ ];
    }
  ) (mapAttrs (_: app: if systems.hasSystem app then { volumes = systems.defaultVolumes; } // app else app) apps);
  declaredApps = enabled allApps;

  # The options of `policies.nix`.
  policies = {
    missed = null;
    missedMax = null;
    startDeadline = null;
    overlap = null;
    retries = null;
    retryDelay = null;
    retryBackoff = null;
    retryDelayMax = null;
    disableAfter = null;
    pools = { };
    spread = null;
    everyNode = null;
    runOn = null;
  };

  allJobs = withDefaults "name" fields.job (
    common
    // policies
    // {
      app = null;
      service = null;
      description = "";
      group = null;
      ping = null;
      schedule = null;
      startAt = [ ];
      timeZone = null;
    }
  ) jobs;
  declaredJobs = enabled allJobs;

  merge =
    below: above:
    let
      one = name: value: if isAttrs value then merge (attrsOr { } below.${name} or { }) value else value;
    in
    below // mapAttrs one above;

  # Two options can lead to one field, such as `after` and `dependencies`. Lists and sets get the members of both.
  join =
    one: other:
    if isList one && isList other then
      one ++ other
    else if isAttrs one && isAttrs other then
      one // other // mapAttrs (name: join one.${name}) (intersectAttrs one other)
    else
      other;

  definitionOf = declared: (import ./images.nix).replace images (merge (join declared.converted declared.others) declared.definition);

  # systemd accumulates the values of a list, but drover accepts only one line. In one line, a `~` before the first word inverts all words.
  property =
    value:
    let
      list = filter (word: word != "") (map text value);
      bare = word: if isInverted word then head (match "~(.*)" word) else word;
    in
    if !isList value then
      text value
    else if list != [ ] && isInverted (head list) then
      concatStringsSep " " ([ (head list) ] ++ map bare (tail list))
    else
      concatStringsSep " " list;

  secretVariables = declared: filter (name: isSecret declared.environment.${name}) (attrNames declared.environment);
  environmentOf =
    declared:
    let
      # Marathon's names in `secrets` are no paths.
      reference =
        value: if value ? secret && !elem value.secret (attrNames declared.others.secrets or { }) then secretOf value else value;
    in
    mapAttrs (_: value: if isSecret value then reference (withoutNull value) else "${value}") (withoutNull declared.environment);

  volumeOf =
    { of ? null, ... }@volume:
    withoutNull (
      volume
      // {
        of = if of == null then null else declaredJobs.${of}.name or (if declaredApps ? ${of} then idOf declaredApps.${of}.id else of);
      }
    );

  backupOf = backup: if isAttrs backup then withoutEmpty (backup // { keep = withoutNull backup.keep or { }; }) else backup;

  # Interpolation copies a source into the store. Its path there changes with its content, and so do the definitions.
  fileOf =
    declared:
    let
      file = withoutNull declared;
    in
    file // (if file ? source then { source = "${file.source}"; } else { }) // (if file ? secret then secretOf file else { });

  unitOf =
    declared:
    let
      given = withoutNull declared.serviceConfig;
      credentials = map (name: "${name}:${toString declared.credentials.${name}}") (
        attrNames declared.credentials
      );
      loaded = toList (given.LoadCredential or [ ]) ++ credentials;
    in
    mapAttrs (_: property) (
      given // (if credentials == [ ] then { } else { LoadCredential = loaded; })
    );

  checkOf =
    { command ? null, protocol ? null, ... }@check:
    withoutEmpty (
      check
      // {
        command = if isString command then { value = command; } else command;
        protocol = if protocol == null && command != null then "COMMAND" else protocol;
      }
    );

  # The name in `apps` of an entry of `after`: the entry itself, or that of the app with this id in the same group, or at the top.
  appNamed =
    app: entry:
    let
      withId = id: filter (name: idOf allApps.${name}.id == idOf id) (attrNames allApps);
      found = withId "${dirOf (idOf app.id)}/${entry}" ++ withId entry;
    in
    if allApps ? ${entry} || match "/.*" entry != null || found == [ ] then entry else head found;
  dependenciesOf = app: map (name: idOf (declaredApps.${name}.id or name)) (map (appNamed app) app.after);
  jobNamed = name: declaredJobs.${name}.name or name;
  parentsOf = job: map jobNamed job.after;

  # The fields that apps and jobs have in the same form.
  sharedOf = declared: {
    inherit (declared)
      constraints
      cpus
      disk
      enforceDisk
      gpus
      mem
      network
      notify
      notifyAfter
      reachableFrom
      taskKillGracePeriodSeconds
      ;
    # An archive is a derivation or a path.
    image = if declared.image == null then null else "${declared.image}";
    system = if declared.system == null then null else "${declared.system}";
    resourceLimits = withoutNull declared.resourceLimits;
    devices = map (device: if isAttrs device then withoutNull device else device) declared.devices;
    fetch = map withoutNull declared.fetch;
    volumes = map volumeOf declared.volumes;
    backup = backupOf declared.backup;
    files = map fileOf declared.files;
    unit = unitOf declared;
  };

  # An empty list allows nothing, so it is kept.
  egressOf = declared: withoutNull { inherit (declared) egress; };

  propertiesOf = serviceConfig: mapAttrs (_: property) (withoutNull serviceConfig);

  # An entry of `init` or `sidecars`. An empty `image` and empty `volumes` are not the defaults.
  sidecarOf =
    app:
    {
      container ? null,
      env ? { },
      fetch ? [ ],
      image ? null,
      resourceLimits ? { },
      scratch ? [ ],
      serviceConfig ? { },
      unit ? null,
      volumes ? null,
      ...
    }@declared:
    withoutEmpty (removeAttrs declared [ "image" "serviceConfig" "volumes" ] // {
      container = withoutNullBelow container;
      env = environmentOf (app // { environment = env; });
      fetch = map withoutNull fetch;
      resourceLimits = withoutNull resourceLimits;
      scratch = map withoutNull scratch;
      unit = attrsOr { } unit // propertiesOf serviceConfig;
    })
    // withoutNull {
      image = if image == null then null else "${image}";
      volumes = if volumes == null then null else map withoutNull volumes;
    };

  convertApp =
    app:
    withoutEmpty (sharedOf app // {
      id = idOf app.id;
      cmd = if isList app.command then null else app.command;
      args = if isList app.command then app.command else null;
      inherit (app) instances everyNode aliases stableAddress restart portVariables labels user;
      standby = if app.standby == null then null else { every = "1min"; } // withoutNull app.standby;
      beforeDeploy = withoutNull app.beforeDeploy;
      init = map (sidecarOf app) app.init;
      sidecars = map (sidecarOf app) app.sidecars;
      scratch = map withoutNull app.scratch;
      rollout = withoutNull app.rollout;
      env = environmentOf app;
      routes = withoutNullBelow app.routes;
      healthChecks = map checkOf app.healthChecks;
      dependencies = dependenciesOf app;
    })
    # Without the field, drover would give a system its default volume.
    // (if systems.hasSystem app && app.volumes == [ ] then { volumes = [ ]; } else { })
    // egressOf app
    # An empty list means no ports; null means drover's default.
    // (if app.ports == null then { } else { portDefinitions = map withoutEmpty app.ports; });

  schedulesOf = job: if job.schedule != null then toList job.schedule else map (event: "OnCalendar=${event}") job.startAt;
  takesDefaultZone = job: job.timeZone == null && !job.others ? scheduleTimeZone && builtins.any schedules.takesZone (schedulesOf job);

  # The program, the user and the environment have Chronos' names, which masters of every release accept.
  convertJob =
    job:
    let
      times = schedulesOf job;
      app = systems.appNamed allApps job;
      environment = environmentOf job;
      plain = removeAttrs environment (secretVariables job);
    in
    withoutEmpty (sharedOf job // intersectAttrs policies job // {
      inherit (job) name description group service;
      app = if app == null then job.app else idOf allApps.${app}.id;
      schedule = if length times == 1 then head times else times;
      scheduleTimeZone = if takesDefaultZone job then timeZone else job.timeZone;
      parents = parentsOf job;
      command = if isList job.command then head job.command else job.command;
      shell = if isList job.command then false else null;
      arguments = if isList job.command then tail job.command else null;
      runAsUser = job.user;
      environmentVariables = map (name: {
        inherit name;
        value = plain.${name};
      }) (attrNames plain);
      env = removeAttrs environment (attrNames plain);
      ping = settingOf job.ping;
    })
    // egressOf job;

  convertNotifier =
    name:
    let
      convert = {
        webhook = settingOf;
        mail = mail: mapAttrs (member: if member == "to" then map settingOf else settingOf) (withoutEmpty mail);
        job = jobNamed;
      };
    in
    { inherit name; } // mapAttrs (member: convert.${member} or (value: value)) (withoutEmpty (removeAttrs notifiers.${name} [ "enable" ]));

  # Each app and job has the fields that its options give it, without `others` and `definition`, in `converted`.
  withConverted = convert: mapAttrs (_: task: task // { converted = convert task; });
  all = {
    apps = withConverted convertApp declaredApps;
    jobs = withConverted convertJob declaredJobs;
    notifiers = enabled notifiers;
  };
  secretChecks = import ./secret-checks.nix (all // { inherit secrets; });
in
{
  # The definitions. `drover apply -f` reads them as JSON.
  spec = {
    apps = map definitionOf (attrValues all.apps);
    jobs = map definitionOf (attrValues all.jobs);
  }
  # Masters of earlier releases reject this member.
  // withoutEmpty { notifiers = map convertNotifier (attrNames all.notifiers); };

  inherit (import ./origins.nix all) options origins;
  inherit (secretChecks) warnings;

  # One message for each error that only Nix can find. It begins with the option.
  faults =
    import ./conflicts.nix (all // { inherit propertiesOf; })
    ++ import ./references.nix { inherit allApps allJobs appNamed dependenciesOf parentsOf secrets; inherit (all) apps jobs; }
    ++ secretChecks.faults;
}
