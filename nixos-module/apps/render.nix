# Converts services.drover.apps, .jobs and .notifiers to the definitions that `drover apply` reads (docs/reference/apps-and-jobs.md), and reports
# all errors in them. It is a pure function of plain values and needs only `builtins`, so ./check tests it without nixpkgs.
# Strings keep their context: the file with the definitions depends on the store paths that they name.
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
    concatMap
    concatStringsSep
    elem
    elemAt
    filter
    foldl'
    genericClosure
    head
    intersectAttrs
    isAttrs
    isBool
    isList
    isPath
    isString
    length
    lessThan
    listToAttrs
    map
    mapAttrs
    match
    sort
    split
    stringLength
    substring
    tail
    ;

  fields = import ./fields.nix;
  properties = import ./unit-properties.nix;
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
  enabled = declared: removeAttrs declared (filter (name: !declared.${name}.enable) (attrNames declared));

  allApps = withDefaults "id" fields.app (
    common
    // {
      instances = null;
      everyNode = null;
      aliases = null;
      stableAddress = null;
      restart = null;
      portVariables = null;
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

  without =
    nothing: set:
    removeAttrs set (filter (name: elem set.${name} nothing) (attrNames set));
  withoutNull = without [ null ];
  withoutNullBelow =
    value:
    if isList value then
      map withoutNullBelow value
    else if isAttrs value && !value ? outPath then
      mapAttrs (_: withoutNullBelow) (withoutNull value)
    else
      value;
  # The definition omits empty values, so drover's defaults apply.
  withoutEmpty = without [
    null
    [ ]
    { }
    ""
  ];

  merge =
    below: above:
    let
      one = name: value: if isAttrs value then merge (attrsOr { } below.${name} or { }) value else value;
    in
    below // mapAttrs one above;
  attrsOr = default: value: if isAttrs value then value else default;

  # Two options can lead to one field, such as `after` and `dependencies`. Lists and sets get the members of both.
  join =
    one: other:
    if isList one && isList other then
      one ++ other
    else if isAttrs one && isAttrs other then
      one // other // mapAttrs (name: join one.${name}) (intersectAttrs one other)
    else
      other;
  # The paths at which `join` would drop a value.
  clashesOf =
    one: other:
    if isAttrs one && isAttrs other then
      concatMap (name: map (path: ".${name}${path}") (clashesOf one.${name} other.${name})) (attrNames (intersectAttrs one other))
    else if one == other || isList one && isList other then
      [ ]
    else
      [ "" ];

  definitionOf = convert: declared: (import ./images.nix).replace images (merge (join (convert declared) declared.others) declared.definition);

  text =
    value:
    if isBool value then
      (if value then "yes" else "no")
    else
      # `toString` keeps a path as it is. Interpolation would copy the file into the store.
      toString value;

  isInverted = word: match "~.*" word != null;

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

  # A derivation may have any attribute.
  isSecret = value: (value ? secret || value ? template) && !value ? outPath;
  # Like that of an app, the name of a secret is absolute also without the first slash.
  secretOf = declared: { secret = idOf (toString declared.secret); };
  settingOf = value: if isSecret value then secretOf value else value;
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

  toList = value: if isList value then value else [ value ];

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
    # An empty list means no ports; null means drover's default.
    // (if app.ports == null then { } else { portDefinitions = map withoutEmpty app.ports; });

  schedulesOf = job: if job.schedule != null then toList job.schedule else map (event: "OnCalendar=${event}") job.startAt;
  takesDefaultZone = job: job.timeZone == null && !job.others ? scheduleTimeZone && builtins.any schedules.takesZone (schedulesOf job);

  # The program, the user and the environment have Chronos' names, which masters of every release accept.
  convertJob =
    job:
    let
      all = schedulesOf job;
      app = systems.appNamed allApps job;
      environment = environmentOf job;
      plain = removeAttrs environment (secretVariables job);
    in
    withoutEmpty (sharedOf job // intersectAttrs policies job // {
      inherit (job) name description group service;
      app = if app == null then job.app else idOf allApps.${app}.id;
      schedule = if length all == 1 then head all else all;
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
    });

  # The rest of this file reports errors.

  quoted = name: if match "[A-Za-z_][A-Za-z0-9_-]*" name == null then "\"${name}\"" else name;
  fault = kind: name: option: why: [ "services.drover.${kind}.${quoted name}${option}: ${why}" ];
  faultIf = condition: kind: name: option: why: if condition then fault kind name option why else [ ];

  # Properties of systemd for which there is an option. For others, `whyNot` names the field of the definition.
  instead = {
    DynamicUser = "a task has a dynamic user unless the option `user` is set";
    Environment = "use the option `environment`";
    ExecStart = "use the option `script` or `command`";
    ExecStartPre = "use the option `preStart`";
    MemoryMax = "use the option `mem`";
    Restart = "drover always restarts an app, and retries a job as often as `retries` says";
    RestartSec = "use `backoffSeconds` of an app, `retryDelay` of a job";
    RuntimeMaxSec = "use `maxCompletionTime` of a job";
    TimeoutStopSec = "use the option `taskKillGracePeriodSeconds`";
    User = "use the option `user`";
  };

  truths = [
    "yes"
    "no"
    "true"
    "false"
    "on"
    "off"
    "1"
    "0"
  ];

  # The most similar of these names, or null if none is. The difference of two names is the length of the longer one without their common
  # beginning and end.
  mostSimilar =
    name: names:
    let
      shared =
        end: other: count:
        let
          at = text: substring (if end then stringLength text - count - 1 else count) 1 text;
        in
        if count < stringLength name && count < stringLength other && at name == at other then
          shared end other (count + 1)
        else
          count;
      difference =
        other:
        let
          lengths = sort lessThan [
            (stringLength name)
            (stringLength other)
          ];
          common = shared false other 0 + shared true other 0;
        in
        elemAt lengths 1 - (if common < head lengths then common else head lengths);
      nearest = foldl' (
        best: other: if best == null || difference other < difference best then other else best
      ) null names;
    in
    if nearest != null && difference nearest * 3 <= stringLength name then nearest else null;

  # Why drover supports no unit property of this name.
  whyUnknown =
    property:
    let
      similar = mostSimilar property (attrNames (properties.known // instead));
    in
    if instead ? ${property} then
      instead.${property}
    else if properties.whyNot property != null then
      properties.whyNot property
    else if similar == null then
      "is not a unit property that drover supports; see docs/reference/tasks.md"
    else if instead ? ${similar} then
      "is not a unit property that drover supports; for ${similar}, ${instead.${similar}}"
    else
      "is not a unit property that drover supports; did you mean ${similar}?";

  # The credentials in a value of LoadCredential= that are in the Nix store.
  inStore =
    value:
    filter (word: match "[^:]*:${builtins.storeDir}/.*" word != null) (
      concatMap (line: filter isString (split " +" line)) (map text (toList value))
    );
  whyNotInStore = "in the Nix store, which every user can read; use a file that your secret store creates on the nodes";
  isInStore = path: match "${builtins.storeDir}(/.*)?" (toString path) != null;

  faultsOfProperty =
    kind: name: declared: property:
    let
      value = declared.serviceConfig.${property};
      all = map text (toList value);
      known = properties.known.${property} or null;
      choices = {
        Bool = truths;
        BoolOrWord = truths ++ known.words;
        Word = known.words;
      };
      isGood = filter (word: !(elem word choices.${known.kind})) all == [ ];
      isSpecifier = word: match ".*%[A-Za-z].*" word != null;
      wrong = faults: concatMap (fault kind name ".serviceConfig.${property}") faults;
      whether = condition: why: if condition then [ why ] else [ ];
    in
    if value == null then
      [ ]
    else if known == null then
      wrong [ (whyUnknown property) ]
    else
      wrong (
        whether (choices ? ${known.kind} && !isGood) (
          if known.kind == "Word" then
            "must be ${concatStringsSep " or " known.words}, or be left out"
          else
            "must be ${concatStringsSep ", " (known.words ++ [ "true" ])} or false"
        )
        ++
          whether (known.kind == "Credentials" && filter (word: match "([^:]+:/[^ ]* *)+" word == null) all != [ ])
            "must be NAME:/PATH, with the absolute path of a file on the nodes; or use the option `credentials`"
        ++
          whether (known.kind == "Credentials" && inStore value != [ ])
            "${concatStringsSep " " (inStore value)} is ${whyNotInStore}"
        ++
          whether (filter isSpecifier all != [ ])
            "drover does not expand specifiers of systemd such as %n and %S; write the value itself"
        ++
          whether (length all > 1 && !isInverted (head all) && filter isInverted all != [ ])
            "must be either a list of what is allowed or, with a ~, of what is forbidden; this one mixes both"
      );

  faultsOfCredential =
    kind: name: declared: credential:
    let
      given = declared.credentials.${credential};
      path = toString given;
      wrong = fault kind name ".credentials.${quoted credential}";
    in
    if match "[A-Za-z0-9_-]([A-Za-z0-9_.-]{0,62}[A-Za-z0-9_-])?" credential == null then
      wrong "must be named with at most 64 letters, digits, '_', '-' and inner '.'"
    else if isInStore path then
      wrong "${path} is ${whyNotInStore}, such as \"/run/secrets/${credential}\""
    # Without a flake, a path literal names a file of the machine that evaluates it.
    else if isPath given then
      wrong "${path} is a file on this machine; write the path of a file on the nodes in quotes, such as \"/run/secrets/${credential}\""
    else if match "(/[^/ ]+)+" path == null then
      wrong "'${path}' must be the absolute path of a file on the nodes, such as \"/run/secrets/${credential}\""
    else
      [ ];

  label = "[a-z0-9]([a-z0-9-]*[a-z0-9])?";

  # `wrong` makes the error of an option.
  faultsOfSecretName =
    wrong: given:
    let
      name = toString given;
    in
    if !isString given || isInStore name || match "/run/(secrets|agenix|keys)/.*" name != null then
      wrong "${name} is a file, not the name of a secret; set services.drover.secrets.NAME.file, and write NAME here"
    else if match "(/${label}(\\.${label})*)*/[A-Za-z0-9_.-]+" (idOf name) == null then
      wrong "'${name}' must be a path like the id of an app, such as \"/shop/db-password\"; its last part may also have capitals and '_'"
    else
      [ ];

  faultsOfSecret =
    name:
    let
      given = secrets.${name}.file or null;
      file = toString given;
      wrong = fault "secrets" name;
      remedy = "use the path of a file that your secret store creates, such as config.sops.secrets.NAME.path";
    in
    faultsOfSecretName (wrong "") name
    ++ (
      if (given != null) == secrets.${name}.generate or false then
        wrong "" "must have either `file` or `generate = true`"
      else if isInStore file then
        wrong ".file" "${file} is in the Nix store, which every user can read; ${remedy}"
      else if isPath given then
        wrong ".file" "${file} is a path of Nix, which may be copied into the store; write it in quotes, or ${remedy}"
      else
        [ ]
    );

  faultsOfFile =
    kind: name: declared:
    let
      file = withoutNull declared;
      wrong = why: fault kind name ".files" "${file.path}: ${why}";
    in
    if length (filter (member: file ? ${member}) [ "text" "source" "secret" "template" "base64" "sha256" ]) != 1 then
      wrong "must have exactly one of `text`, `source`, `secret` and `template`"
    else if file ? secret then
      faultsOfSecretName wrong file.secret
    else if file ? source && !isPath file.source && !isInStore file.source then
      wrong "the source ${file.source} is not in the Nix store, so a switch would not notice its changes; write a path without quotes, or use `secret`"
    else
      [ ];

  faultsOfBackup =
    kind: name: declared:
    let
      backup = backupOf declared.backup;
      own = length (filter (volume: volume.of or null == null) declared.volumes);
      # `drover validate` counts the volumes in `definition` and `container`.
      isCounted = !(declared.definition ? volumes || declared.definition ? container || declared.others ? container);
      whyNot = if backup ? schedule then schedules.whyNot backup.schedule else null;
    in
    faultIf (isCounted && own == 0 && !elem backup [ null { } ]) kind name ".backup"
      "needs a volume of its own in `volumes`; one with `of` is backed up with its owner"
    ++ faultIf (isCounted && own > 1 && backup ? cmd) kind name ".backup.cmd" "prints the archive of one volume, but there are ${toString own}"
    ++ faultIf (whyNot != null) kind name ".backup.schedule" whyNot;

  unitSuffix = ".*\\.(service|socket|device|mount|automount|swap|target|path|timer|slice|scope)";

  # `elsewhere` says how to name an app or job that is declared elsewhere.
  faultsOfAfter =
    kind: name: all: elsewhere: other:
    let
      wrong = fault kind name ".after";
    in
    if all ? ${other} then
      if all.${other}.enable then [ ] else wrong "services.drover.${kind}.${quoted other} has `enable = false`"
    else if match unitSuffix other != null then
      wrong "${other} is a unit of systemd, not an app or a job. Remove it; tasks start only when the network and the disks of their node are ready"
    else
      wrong "services.drover.${kind}.${quoted other} does not exist; if it is declared elsewhere, ${elsewhere}";

  faultsOfSystem =
    kind: name: declared:
    let
      given = filter (option: declared.${option} or null != null);
      ways = given [ "app" "nixos" "system" ];
      wrong = fault kind name "";
      shown = option: if option == "command" then "a program" else "`${option}`";
    in
    if length ways > 1 then
      wrong "`${head ways}` and `${elemAt ways 1}` are both set; remove one of them"
    else if ways != [ ] then
      concatMap (option: wrong "has ${shown option} beside `${head ways}`, but a system runs its own services; remove it") (given [ "command" "image" "user" ])
    else
      concatMap (file: fault kind name ".files" "${file.path}: `owner` needs `nixos` or `system`; other tasks own their files") (
        filter (file: file.owner or null != null && !systems.hasSystem declared) declared.files
      );

  faultsOfService =
    name: job:
    let
      isInSystem = job.app != null || job.definition ? app || systems.hasSystem job;
      app = systems.appNamed allApps job;
      wrongApp = fault "jobs" name ".app";
    in
    faultIf (isInSystem && job.service == null && !job.definition ? service) "jobs" name ".service" "must name the service that the job runs"
    ++ faultIf (!isInSystem && job.service != null) "jobs" name ".service" "needs the system that has it; set `app` or `nixos`"
    ++ (
      if job.app == null || app == null && match "/.*" job.app != null then
        [ ]
      else if app == null then
        wrongApp "services.drover.apps.${quoted job.app} does not exist; if it is declared elsewhere, write its id, which begins with /"
      else if !allApps.${app}.enable then
        wrongApp "services.drover.apps.${quoted app} has `enable = false`"
      else if !systems.hasSystem allApps.${app} then
        wrongApp "services.drover.apps.${quoted app} has no services, because it has neither `nixos` nor `system`"
      else
        [ ]
    );

  faultsOfBoth =
    kind: convert: name: declared:
    let
      programs = [
        "app"
        "args"
        "cmd"
        "command"
        "container"
        "image"
      ];
      hasProgram =
        declared.image != null
        || systems.hasSystem declared
        || declared.app or null != null
        || declared.service or null != null
        || filter (member: (declared.others // declared.definition) ? ${member}) programs != [ ];
      faultsOfLoaded =
        option: unit:
        let
          found = inStore (unit.LoadCredential or [ ]);
        in
        faultIf (found != [ ]) kind name "${option}.LoadCredential" "${concatStringsSep " " found} is ${whyNotInStore}";
    in
    faultIf
      (elem declared.command [
        null
        [ ]
        ""
      ] && !hasProgram)
      kind
      name
      ""
      "has no program; set `script`, `cmd`, `args`, `image` or `nixos`"
    ++ faultsOfSystem kind name declared
    ++ concatMap (faultsOfProperty kind name declared) (attrNames declared.serviceConfig)
    ++ concatMap (faultsOfCredential kind name declared) (attrNames declared.credentials)
    ++ concatMap (faultsOfFile kind name) declared.files
    ++ faultsOfBackup kind name declared
    ++ concatMap (
      variable:
      let
        value = withoutNull declared.environment.${variable};
        wrong = member: fault kind name ".env.${quoted variable}${member}";
      in
      if value ? secret == value ? template then
        wrong "" "must have exactly one of `secret` and `template`"
      else if value ? secret then
        faultsOfSecretName (wrong ".secret") value.secret
      else
        [ ]
    ) (secretVariables declared)
    ++ concatMap (path: fault kind name path "another option gives this field another value; remove one of them") (
      clashesOf (convert declared) declared.others
    )
    ++ faultsOfLoaded ".unit" declared.others.unit or { }
    ++ faultsOfLoaded ".definition.unit" declared.definition.unit or { };

  faultsOfSidecar =
    name: field: entry:
    concatMap (path: fault "apps" name ".${field}" "${entry.name}: unit${path}: `serviceConfig` gives it another value; remove one of them") (
      clashesOf (attrsOr { } entry.unit or null) (propertiesOf entry.serviceConfig or { })
    );

  faultsOfApp =
    name: app:
    faultsOfBoth "apps" convertApp name app
    ++ concatMap (field: concatMap (faultsOfSidecar name field) app.${field}) [ "init" "sidecars" ]
    ++ faultIf (match "(/${label}(\\.${label})*)+" (idOf app.id) == null) "apps" name ".id"
      "${idOf app.id} must consist of lower-case letters, digits and inner hyphens, with slashes between groups"
    ++ faultIf (app.everyNode == true && app.instances != null) "apps" name ".instances"
      "must be unset with `everyNode`: the app has one instance on each node that fits `constraints`"
    ++ concatMap (other: faultsOfAfter "apps" name allApps "use `dependencies`" other) (
      filter (other: allApps ? ${other} || match "/.*" other == null) (map (appNamed app) app.after)
    );

  faultsOfJob =
    name: job:
    let
      ways =
        filter (way: way != [ ]) [
          job.startAt
          (job.after ++ job.others.parents or [ ])
        ]
        ++ filter (way: way != null) [
          job.schedule
          job.definition.schedule or null
          job.definition.parents or null
        ];
      wrong = why: fault "jobs" name "" why;
      wrongSchedule = fault "jobs" name (if job.schedule != null then ".schedule" else ".startAt");
      whysNot = if job.schedule != null then map schedules.whyNot (schedulesOf job) else map schedules.whyNotEvent job.startAt;
    in
    faultsOfBoth "jobs" convertJob name job
    ++ faultsOfService name job
    ++ concatMap (faultsOfAfter "jobs" name allJobs "use `parents`") job.after
    ++ (if isSecret job.ping then faultsOfSecretName (fault "jobs" name ".ping.secret") job.ping.secret else [ ])
    ++ faultIf (match "[A-Za-z0-9_.-]+" job.name == null) "jobs" name ".name"
      "'${job.name}' must consist of letters, digits, '_', '.' and '-'"
    ++ (
      if length ways > 1 then
        wrong "must have only one of `startAt`, `schedule` and `after`"
      else if filter isString whysNot != [ ] then
        concatMap wrongSchedule (filter isString whysNot)
      # A job has one `scheduleTimeZone`, which would contradict the zones of the other schedules.
      else if timeZone != null && takesDefaultZone job && !builtins.all schedules.takesZone (schedulesOf job) then
        wrongSchedule "only some of the schedules have a time zone of their own; give each of them one, or set `timeZone` instead"
      else
        [ ]
    );

  # Two declarations of the same app or job under different names, perhaps in different files.
  faultsOfTwins =
    kind: idOf: declared:
    let
      names = attrNames declared;
      byId = listToAttrs (
        map (name: {
          name = idOf declared.${name};
          value = name;
        }) names
      );
    in
    concatMap (
      name:
      let
        id = idOf declared.${name};
        first = byId.${id};
      in
      faultIf (first != name) kind name ""
        "${id} is also declared by services.drover.${kind}.${quoted first}; rename or remove one of them"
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
      faultIf (cycle != [ ] && head cycle == key) kind name ".after"
        (
          if length cycle == 1 then
            "${key} waits for itself; remove this dependency"
          else
            "${concatStringsSep " and " cycle} wait for each other; remove one of these dependencies"
        )
    ) (attrNames declared);

  # `warn` makes the warning of an option. It does not repeat the value.
  warnOfText =
    warn: what:
    warn "${what} would be in the Nix store, which every user can read; set services.drover.secrets.NAME.file, and write `{ secret = NAME; }` here";
  hasPassword = address: isString address && match "[A-Za-z]+://[^/]*@.*" address != null;
  warnOfAddress = warn: address: if hasPassword address then warnOfText warn "the password in the address" else [ ];

  warningsOf =
    kind: all:
    concatMap (
      name:
      warnOfAddress (fault kind name ".ping") all.${name}.ping or null
      ++
        faultIf (builtins.any (download: hasPassword download.uri) all.${name}.fetch) kind name ".fetch"
          "the password in an address would be in the Nix store, which every user can read; let the program download the file, with a secret in `env`"
    ) (attrNames all);

  declaredNotifiers = import ./render-notifiers.nix {
    inherit
      notifiers
      jobNamed
      fault
      faultsOfSecretName
      isSecret
      settingOf
      warnOfAddress
      warnOfText
      withoutEmpty
      ;
  };
in
{
  # The definitions. `drover apply -f` reads them as JSON.
  spec = {
    apps = map (definitionOf convertApp) (attrValues declaredApps);
    jobs = map (definitionOf convertJob) (attrValues declaredJobs);
  }
  # Masters of earlier releases reject this member.
  // withoutEmpty { notifiers = declaredNotifiers.definitions; };

  # For error messages: the option of each definition, by its name in the output of `drover validate`.
  options =
    let
      named = kind: what: declared: map (name: {
        name = what declared.${name};
        value = "services.drover.${kind}.${quoted name}";
      }) (attrNames declared);
    in
    listToAttrs (
      named "apps" (app: "app ${idOf app.id}") declaredApps
      ++ named "jobs" (job: "job ${job.name}") declaredJobs
      ++ map (name: {
        name = "notifier ${name}";
        value = "services.drover.notifiers.${quoted name}";
      }) declaredNotifiers.names
    );

  # One message for each error. It begins with the option.
  faults =
    concatMap (name: faultsOfApp name declaredApps.${name}) (attrNames declaredApps)
    ++ concatMap (name: faultsOfJob name declaredJobs.${name}) (attrNames declaredJobs)
    ++ faultsOfTwins "apps" (app: idOf app.id) declaredApps
    ++ faultsOfTwins "jobs" (job: job.name) declaredJobs
    ++ declaredNotifiers.faults
    ++ concatMap faultsOfSecret (attrNames secrets)
    ++ faultsOfTwins "secrets" idOf (mapAttrs (name: _: name) secrets)
    ++ faultsOfCycles "apps" (app: idOf app.id) dependenciesOf declaredApps
    ++ faultsOfCycles "jobs" (job: job.name) parentsOf declaredJobs;

  # In the same form: passwords that would be in the Nix store.
  warnings = warningsOf "apps" declaredApps ++ warningsOf "jobs" declaredJobs ++ declaredNotifiers.warnings;
}
