# services.drover.apps and services.drover.jobs: the apps and jobs of the cluster, declared like services of NixOS.
#
# `render.nix` converts the options to definitions and reports errors. `apply.nix` applies the definitions to the cluster.
{
  config,
  lib,
  pkgs,
  utils,
  ...
}:
let
  inherit (lib) types;

  cfg = config.services.drover;
  service = import ./service.nix {
    inherit
      config
      lib
      pkgs
      utils
      ;
  };
  modular = import ./modular.nix {
    inherit
      config
      lib
      pkgs
      service
      ;
  };
  json = pkgs.formats.json { };
  fields = import ./fields.nix;
  optionsOf = import ./field-options.nix { inherit lib; };
  # The options of the members of a field that apps have. Written ones replace them.
  membersOf = field: optionsOf (fields.of fields.app.${field});

  # `dockerTools.streamLayeredImage` is a program that prints the archive. `buildLayeredImage` inherits its mark. Without compression,
  # Nix would find the store paths of the image in the archive, and nodes would fetch them as well.
  archiveOf =
    image:
    if image.isExe or false && !image ? stream then
      pkgs.runCommand "${lib.removePrefix "stream-" image.name}.tar.gz" { } "${image} | gzip --no-name > $out"
    else
      image;

  # An option for a field of the definition. If it is null, the definition omits the field, and drover's default applies.
  mkMember =
    type: args:
    lib.mkOption (
      {
        type = types.nullOr type;
        default = null;
      }
      // args
    );

  # A number, or a string with a unit. drover checks the unit.
  withUnit = number: types.either number (types.strMatching "[0-9].*" // { description = "string with a unit"; });

  tools = {
    inherit
      lib
      membersOf
      mkMember
      withUnit
      ;
  };
  data = import ./data.nix tools;
  resources = import ./resources.nix tools;
  sidecars = import ./sidecars.nix (tools // { inherit common; });
  policies = import ./policies.nix { inherit lib mkMember; };
  systems = import ../systems {
    inherit
      config
      lib
      pkgs
      mkMember
      ;
  };
  inherit (import ../systems/declared.nix) defaultVolumes hasSystem;
  notifications = import ./notifiers.nix {
    inherit lib mkMember withUnit;
    inherit (data) secretReference;
  };

  # Options of NixOS services that apps and jobs do not have, and what to use instead.
  refused =
    let
      runsElsewhere = "a task can run on any node, so it cannot depend on units of one node. Use `after` for apps and jobs that it needs";
      isRestarted = "a change always replaces the instances of an app, and applies to the next run of a job";
      isKept = "drover restarts apps and retries jobs. To configure this, use `backoffSeconds` of an app, or `retries` of a job";
    in
    {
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
  refusedForApps = refused // {
    description = "apps have no description; use `labels.description`";
    group = "the group of an app is a part of its id, such as \"shop/web\"";
    ping = "only jobs call a watchdog; use `notify`";
    schedule = "only jobs have a schedule; use services.drover.jobs";
    startAt = "only jobs have a schedule; use services.drover.jobs";
  };
  refusedForJobs = refused // {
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

  mkRefused = lib.mapAttrs (
    _: instead:
    lib.mkOption {
      type = types.unspecified;
      default = null;
      visible = false;
      internal = true;
      description = "Not supported: ${instead}.";
    }
  );

  common = service.options // data.ofTask // resources.ofTask // notifications.ofTask // systems.ofTask // {
    enable = lib.mkOption {
      type = types.bool;
      default = true;
      description = "Whether to declare this app or job. If `false`, it is removed from the cluster.";
    };

    command = mkMember (types.either types.str (types.nonEmptyListOf types.str)) {
      example = lib.literalExpression ''[ (lib.getExe pkgs.restic) "backup" "/srv" ]'';
      description = ''
        The program, as an alternative to {option}`script`. It is either a list with the path and the arguments, which runs without a
        shell, or a command line for {command}`/bin/sh -c` on the node. A list cannot use `$PORT0`, the port that drover assigns to an
        app.
      '';
    };

    cmd = mkMember types.nonEmptyStr {
      example = "exec backup /srv";
      description = "A command line for {command}`/bin/sh -c`; the same as {option}`command` with a string.";
    };

    args = mkMember (types.nonEmptyListOf types.str) {
      example = lib.literalExpression ''[ (lib.getExe pkgs.restic) "backup" "/srv" ]'';
      description = ''
        A program with its arguments; the same as {option}`command` with a list. With {option}`image`, they are the arguments of its
        entry point.
      '';
    };

    image = mkMember (types.either types.nonEmptyStr types.path) {
      apply = archiveOf;
      example = "postgres:17";
      description = ''
        An OCI image to run in, on nodes with {option}`services.drover.agent.images.enable`: its name in a registry, or an image of
        `pkgs.dockerTools`, which nodes get through the Nix store. Without {option}`cmd` and {option}`args`, the task runs the program of
        the image.
      '';
    };

    network =
      mkMember
        (types.enum [
          "cluster"
          "host"
          "bridge"
          "none"
        ])
        {
          description = ''
            The network of the tasks. On `cluster`, each has an address of its own, and reaches the apps of its group by their names. If
            `null`, a new app or job has `cluster` with an image or a system, and `host` without; an existing one keeps its network.
          '';
        };

    reachableFrom = lib.mkOption {
      type = types.listOf types.nonEmptyStr;
      default = [ ];
      example = [ "/reports" ];
      description = ''
        Groups, apps and jobs that may connect to the tasks on the cluster network, besides those of the same top-level group. `"/"` means
        all tasks.
      '';
    };

    constraints = lib.mkOption {
      type = types.listOf (types.nonEmptyListOf types.str);
      default = [ ];
      example = [
        [
          "hostname"
          "UNIQUE"
        ]
        [
          "rack"
          "IS"
          "a"
        ]
      ];
      description = ''
        Constraints on the nodes for the tasks. Each is a list of an attribute of the nodes or `hostname`, an operator (`UNIQUE`,
        `CLUSTER`, `GROUP_BY`, `MAX_PER`, `LIKE`, `UNLIKE`, `IS`; for a job also `EQUALS`), and the operator's value.
        {option}`services.drover.settings.agent.attributes` sets the attributes of a node.
      '';
    };

    taskKillGracePeriodSeconds = mkMember (withUnit types.numbers.nonnegative) {
      example = "2min";
      description = "Time between SIGTERM and SIGKILL. If `null`, it is 10 seconds, and 150 for a system.";
    };

    user = mkMember types.nonEmptyStr {
      example = "backup";
      description = ''
        Account on the node under which the task runs. The node must allow it in
        {option}`services.drover.settings.agent.tasks.users`. If `null`, the task gets a dynamic user.
      '';
    };

    credentials = lib.mkOption {
      type = types.attrsOf types.path;
      default = { };
      example.db-password = "/run/secrets/shop/db-password";
      description = ''
        Secrets that are files on the nodes, as an alternative to {option}`services.drover.secrets`.
        The attribute name is the name of the credential, the value is a file on the nodes. The task reads it from
        {file}`$CREDENTIALS_DIRECTORY/<name>`, which no other user can read. The nodes must allow it in
        {option}`services.drover.settings.agent.tasks.credentials`. The file must not be in the Nix store, which every user can read.
      '';
    };

    cpus = mkMember (withUnit types.numbers.nonnegative) {
      example = 0.5;
      description = "Number of CPUs reserved for each task. It is the task's share of a busy node, not an upper limit. If `null`, it is 0.1, but an existing app with 1 keeps that.";
    };

    mem = mkMember (withUnit types.numbers.positive) {
      example = "512M";
      description = "Memory reserved for each task, and its limit unless {option}`resourceLimits.mem` is set. A number is in MiB.";
    };

    disk = mkMember (withUnit types.numbers.nonnegative) {
      example = "10G";
      description = "Disk space of each task. A number is in MiB. It is a limit only with {option}`enforceDisk`.";
    };

    definition = lib.mkOption {
      type = types.attrsOf json.type;
      default = { };
      description = ''
        Fields of the definition, as in {file}`docs/reference/fields.md`. They override those that result from options.
      '';
    };
  };

  port = types.submodule {
    options = {
      name = mkMember (types.strMatching "[a-z0-9]([a-z0-9-]*[a-z0-9])?") {
        example = "http";
        description = "Name of the port. If it is `http`, the environment variable {env}`PORT_HTTP` contains the port number.";
      };
      port = lib.mkOption {
        type = types.port;
        default = 0;
        example = 10080;
        description = "Service port on which edges serve this port. If it is 0, drover chooses one.";
      };
      protocol = mkMember (types.enum [
        "tcp"
        "udp"
        "udp,tcp"
      ]) { description = "Transport protocol. If `null`, it is `tcp`."; };
      labels = lib.mkOption {
        type = types.attrsOf types.str;
        default = { };
        description = "Labels of this port.";
      };
    };
  };

  route = types.submodule {
    options = membersOf "routes" // {
      host = lib.mkOption {
        type = types.nonEmptyStr;
        example = "shop.example.org";
        description = "Host name of the requests, or a wildcard for one label: `*.example.org`.";
      };
      path = mkMember (types.strMatching "/.*") {
        example = "/api";
        description = "Only requests for this path and those below it. If `null`, it is `/`.";
      };
      port = mkMember (types.either types.port types.nonEmptyStr) {
        example = 8000;
        description = "Port on which the program listens, or the name of one of {option}`ports`. If `null`, it is the first of those.";
      };
      https = mkMember types.bool { description = "Whether the host name gets a certificate. If `null`, it does."; };
      redirect = mkMember types.bool { description = "Whether HTTP is redirected to HTTPS. If `null`, it is, with {option}`https`."; };
      shared = mkMember types.bool { description = "Whether apps of other top-level groups may use other paths of the host name."; };
    };
  };

  healthCheck = types.submodule {
    options = {
      protocol =
        mkMember
          (types.enum [
            "HTTP"
            "HTTPS"
            "TCP"
            "MESOS_HTTP"
            "MESOS_HTTPS"
            "MESOS_TCP"
            "COMMAND"
          ])
          {
            description = "Kind of the check. If `null`, it is `COMMAND` if {option}`command` is set, and otherwise `HTTP`.";
          };
      path = mkMember types.str {
        example = "/health";
        description = "Path of the request.";
      };
      command = mkMember (types.either types.str (types.submodule { options = optionsOf (fields.of (fields.of fields.app.healthChecks).command); })) {
        example = "test -e ready";
        description = "Shell command that runs in the same way as the task, also as `{ value = …; }`. The check passes if it exits with 0.";
      };
      portIndex = mkMember types.ints.unsigned { description = "Index of one of the app's ports, counted from 0."; };
      port = mkMember types.port { description = "Port number, as an alternative to {option}`portIndex`."; };
      gracePeriodSeconds = mkMember (withUnit types.numbers.nonnegative) {
        description = "How long failures are ignored after the start, until the first success. If `null`, it is 300.";
      };
      intervalSeconds = mkMember (withUnit types.numbers.positive) {
        description = "Time from the end of one check to the start of the next. If `null`, it is 60.";
      };
      timeoutSeconds = mkMember (withUnit types.numbers.positive) {
        description = "A check that takes longer fails. If `null`, it is 20.";
      };
      delaySeconds = mkMember (withUnit types.numbers.nonnegative) {
        description = "Time before the first check, only for `MESOS_…` and `COMMAND`. If `null`, it is 0, but an existing app with 15 keeps that.";
      };
      maxConsecutiveFailures = mkMember types.ints.unsigned {
        description = "Number of failures in a row that are tolerated before the instance is replaced. If `null`, it is 3. With 0 it is never replaced.";
      };
      ignoreHttp1xx = mkMember types.bool {
        description = "Whether to ignore the status codes 100 to 199, instead of treating them as failures.";
      };
      ipProtocol = mkMember (types.enum [
        "IPv4"
        "IPv6"
      ]) { description = "Version of IP, only for `MESOS_…`. If `null`, it is `IPv4`."; };
    };
  };

  app =
    { config, name, ... }:
    {
      options =
        optionsOf fields.app
        // mkRefused refusedForApps
        // common
        // sidecars
        // {
          id = lib.mkOption {
            type = types.nonEmptyStr;
            default = name;
            defaultText = lib.literalMD "the name of the attribute";
            example = "/shop/web";
            description = "Id of the app. It is a path; the part before the last `/` is the app's group.";
          };

          volumes = common.volumes // {
            default = lib.optionals (hasSystem config) defaultVolumes;
            defaultText = lib.literalMD "`var` at {file}`/var` with {option}`nixos` or {option}`system`, otherwise none";
          };

          instances = mkMember types.ints.unsigned {
            example = 3;
            description = ''
              Number of instances. If `null`, a switch does not change the number, and you can set it with {command}`drover apps scale`.
              A new app then has one instance.
            '';
          };

          beforeDeploy = {
            cmd = mkMember types.nonEmptyStr {
              example = "shop migrate";
              description = ''
                Shell command that runs once for each new version, before any instance is replaced. If it fails, so does the switch. It
                has the app's {option}`environment` and {option}`path`.
              '';
            };
            args = mkMember (types.listOf types.str) {
              description = "In place of {option}`cmd`: a program with its arguments, or the arguments of the image's entry point.";
            };
            timeout = mkMember types.nonEmptyStr {
              example = "10min";
              description = "The command fails if it runs longer. If `null`, it has an hour.";
            };
          };

          rollout = {
            deadline = mkMember types.nonEmptyStr {
              example = "5min";
              description = ''
                The rollout of a change fails if no further new instance comes up for this time, and so does the switch. Set
                {option}`services.drover.apply.timeout` to more than that.
              '';
            };
            canary = mkMember types.ints.unsigned {
              example = 1;
              description = "Number of instances of a new version that run in addition to the old ones until they are promoted.";
            };
            promote = mkMember types.nonEmptyStr {
              example = "2min";
              description = ''
                Canaries are promoted when they have been up for this time. If `null`, they wait for {command}`drover apps promote`, and
                the switch reports that as a failure as soon as they are up.
              '';
            };
            maxErrors = mkMember (types.strMatching "[0-9.]+ *%") {
              example = "5%";
              description = "The rollout fails if a larger share of the canaries' requests at the edges gets a 5xx or no response.";
            };
            rollback = mkMember types.bool {
              example = true;
              description = "Whether a failed rollout restores the last healthy version.";
            };
          };

          everyNode = mkMember types.bool {
            example = true;
            description = ''
              Whether the app has one instance on every node that fits {option}`constraints`. Leave {option}`instances` unset then.
            '';
          };

          restart = mkMember (types.enum [ "always" "on-failure" ]) {
            example = "on-failure";
            description = "With `on-failure`, an instance that exits with 0 by itself only runs again in a new version.";
          };

          portVariables = mkMember types.bool {
            example = false;
            description = "Whether the app gets `HOST`, `PORT` and the other variables of its ports. If `null`, it does.";
          };

          aliases = mkMember (types.listOf types.str) {
            example = [ "postgres" ];
            description = "Further names of the app in its group, on the cluster network.";
          };

          stableAddress = mkMember types.bool {
            example = true;
            description = ''
              Whether the app's name gives one lasting address on the cluster network also if it has several instances. Set it for
              clients that look a name up only once, as nginx does.
            '';
          };

          ports = mkMember (types.listOf (types.coercedTo types.port (number: { port = number; }) port)) {
            example = [ { name = "http"; } ];
            description = ''
              Ports that drover assigns to each instance on its node. The environment variables {env}`PORT0`, {env}`PORT1` and so on
              contain their numbers. If `null`, the app has one port, and on the cluster network none. With `[ ]` it has none.
            '';
          };

          routes = lib.mkOption {
            type = types.listOf route;
            default = [ ];
            example = [ { host = "shop.example.org"; } ];
            description = ''
              Host names and paths under which edges serve the app. With {option}`services.drover.settings.master.acme`, each host name
              gets a certificate. A change replaces no instance.
            '';
          };

          healthChecks = lib.mkOption {
            type = types.listOf healthCheck;
            default = [ ];
            example = [
              {
                path = "/health";
                intervalSeconds = 10;
              }
            ];
            description = ''
              Health checks. An instance gets traffic while it passes all of them, and is replaced if it fails too often. If a new version
              does not pass them, the old one keeps running.
            '';
          };

          labels = lib.mkOption {
            type = types.attrsOf types.str;
            default = { };
            example.HAPROXY_0_VHOST = "shop.example.org";
            description = ''
              Labels. Those that begin with `HAPROXY_` configure how edges serve the app; see {file}`docs/reference/edges.md`.
            '';
          };

          after = lib.mkOption {
            type = types.listOf types.nonEmptyStr;
            default = [ ];
            example = [ "db" ];
            description = ''
              Apps that must be up before this one is started or replaced in the same deployment. Use names in
              {option}`services.drover.apps`, names of apps in the same group, or ids that begin with `/`. Unlike {option}`dependencies`,
              they are checked during the evaluation.
            '';
          };
        };
    };

  job =
    { name, ... }:
    {
      options =
        optionsOf fields.job
        // mkRefused refusedForJobs
        // common
        // notifications.ofJob
        // policies
        // systems.ofJob
        // {
          name = lib.mkOption {
            type = types.nonEmptyStr;
            default = name;
            defaultText = lib.literalMD "the name of the attribute";
            description = "Name of the job.";
          };

          group = mkMember types.nonEmptyStr {
            example = "/shop";
            description = "Group that the job belongs to. The tokens of this group and what nodes allow it apply to the job.";
          };

          description = lib.mkOption {
            type = types.singleLineStr;
            default = "";
            description = "Description of the job.";
          };

          startAt = lib.mkOption {
            type = types.either types.str (types.listOf types.str);
            default = [ ];
            apply = lib.toList;
            example = "Mon..Fri 03:00";
            description = "Schedule as one or more calendar events of {manpage}`systemd.time(7)`, like {option}`systemd.services.<name>.startAt`.";
          };

          schedule = mkMember (types.either types.nonEmptyStr (types.nonEmptyListOf types.nonEmptyStr)) {
            example = "0 3 * * mon-fri";
            description = ''
              Schedule, as an alternative to {option}`startAt`: a cron line, `OnCalendar=` with a calendar event of
              {manpage}`systemd.time(7)`, or a repeating interval such as `R/2024-05-01T02:30:00Z/P1D`. With a list, the job runs at the times
              of all of them.
            '';
          };

          timeZone = mkMember types.nonEmptyStr {
            example = "Europe/Berlin";
            description = ''
              Time zone of {option}`startAt` or {option}`schedule`. If `null`, it is the zone in the schedule itself, otherwise
              {option}`time.timeZone` of this machine, otherwise UTC.
            '';
          };

          after = lib.mkOption {
            type = types.listOf types.nonEmptyStr;
            default = [ ];
            example = [ "extract" ];
            description = ''
              Jobs after which this job runs, as an alternative to a schedule. It runs when each of them has succeeded since its own last
              run, or as {option}`runOn` says. Use names in {option}`services.drover.jobs`. For jobs that are declared elsewhere, use
              {option}`parents`.
            '';
          };
        };
    };

  # The options that name a program, other than `script`.
  programs = [
    "command"
    "cmd"
    "args"
  ];

  # The input of `render.nix`: the declared values, with the options that only this module uses replaced by `command` and `environment`.
  plain =
    refused: name: task:
    removeAttrs task (
      lib.attrNames refused
      ++ [
        "args"
        "cmd"
        "enableDefaultPath"
        "enableStrictShellChecks"
        "env"
        "path"
        "preStart"
        "script"
      ]
    )
    // {
      command = service.commandOf name (task // { command = lib.findFirst (value: value != null) null (lib.attrVals programs task); });
      environment = service.environmentOf task // task.env;
    };
  services = lib.mapAttrs modular.convert cfg.apps;
  ofServices = member: lib.concatMap (one: lib.optionals one.app.enable one.${member}) (lib.attrValues services);
  renderWith =
    more:
    import ./render.nix {
      apps = lib.mapAttrs (name: one: plain refusedForApps name one.app // more "apps" name one.app) services;
      jobs = lib.mapAttrs (name: job: plain refusedForJobs name job // more "jobs" name job) cfg.jobs;
      inherit (cfg) images notifiers secrets;
      inherit (config.time) timeZone;
    };
  # A system takes seconds to evaluate, so only the file with the definitions has them.
  rendered = renderWith (_: _: _: { });
  inherit (renderWith (kind: systems.resultsOf.${kind})) spec;

  faultsOf =
    kind: refused:
    lib.concatLists (
      lib.mapAttrsToList (
        name: task:
        let
          option = lib.showOption [
            "services"
            "drover"
            kind
            name
          ];
          given = lib.optional (task.script != "") "script" ++ lib.filter (member: task.${member} != null) programs;
        in
        lib.concatMap (member: lib.optional (task.${member} != null) "${option}.${member}: ${refused.${member}}") (
          lib.attrNames refused
        )
        ++ lib.optional (lib.length given > 1) "${option}: `${lib.head given}` and `${lib.elemAt given 1}` are both set; remove one of them"
        ++ map (variable: "${option}: `env` and `environment` both set ${variable}; remove one of them") (
          lib.attrNames (lib.intersectAttrs task.env task.environment)
        )
        ++ lib.optional (
          task.image != null && (task.script != "" || task.preStart != "" || task.path != [ ])
        ) "${option}: `script`, `preStart` and `path` need the Nix store, which an `image` does not have; use `cmd` or `args`"
        ++ lib.optional (
          (hasSystem task || task.app or null != null) && (task.preStart != "" || task.path != [ ])
        ) "${option}: `preStart` and `path` are for a program; in a system, set them in `systemd.services.NAME`"
        ++ lib.optional (task.nixosPkgs != null && task.nixos == null) "${option}.nixosPkgs: has no effect without `nixos`; remove it"
      ) (lib.filterAttrs (_: task: task.enable) cfg.${kind})
    );
in
{
  imports = [ ./apply.nix ];

  options.services.drover = {
    inherit (data) secrets;
    inherit (notifications) notifiers;
    inherit (resources) settings;
    inherit (systems) nixosDefaults;

    images = lib.mkOption {
      type = types.attrsOf types.path;
      default = { };
      apply = lib.mapAttrs (_: archiveOf);
      example = lib.literalExpression ''{ "postgres:17" = pkgs.dockerTools.pullImage { /* … */ }; }'';
      description = "Archives that apps and jobs get in place of the images with these names. Nodes get them through the Nix store.";
    };

    apps = lib.mkOption {
      type = types.attrsOf (modular.typeWith app);
      default = { };
      example = lib.literalExpression ''
        {
          web = {
            path = [ pkgs.python3 ];
            script = "exec python3 -m http.server $PORT0";
            instances = 3;
            healthChecks = [ { path = "/"; } ];
            routes = [ { host = "shop.example.org"; } ];
          };
        }
      '';
      description = ''
        Apps of the cluster. drover keeps them running, on nodes with enough free resources. A name can contain groups: `"shop/web"` is
        the app `/shop/web`. An app can be a modular service of nixpkgs: `imports = [ pkgs.ghostunnel.services.default ]`.
      '';
    };

    jobs = lib.mkOption {
      type = types.attrsOf (types.submodule job);
      default = { };
      example = lib.literalExpression ''
        {
          backup = {
            script = "exec backup /srv";
            startAt = "02:30";
          };
          report = {
            script = "exec report";
            after = [ "backup" ];
          };
        }
      '';
      description = "Jobs of the cluster. They run on a schedule, after other jobs or on request, on nodes with enough free resources.";
    };
  };

  config = lib.mkIf cfg.enable {
    assertions =
      ofServices "assertions"
      ++ lib.optionals cfg.apply.enable systems.assertions
      ++ map (message: {
        assertion = false;
        inherit message;
      }) (faultsOf "apps" refusedForApps ++ faultsOf "jobs" refusedForJobs ++ ofServices "faults" ++ rendered.faults);
    warnings = ofServices "warnings" ++ rendered.warnings;

    # The option of each definition. `lib.testCluster` compares the definitions of all machines.
    system.build.droverOptions = rendered.options;

    # The evaluations of `nixos`, such as `apps."/git".config`.
    system.build.droverSystems = systems.evaluated;

    # For `system.extraDependencies` of a machine that does not apply. It leaves out the systems, which the masters have after a push.
    system.build.droverPrograms =
      if cfg.apply.push then pkgs.writeText "drover-programs.json" (builtins.toJSON rendered.spec) else config.system.build.droverApps;

    # `drover plan -f` with this file shows what a switch would change.
    system.build.droverApps =
      let
        file = pkgs.writeText "drover-apps.json" (builtins.toJSON spec);
      in
      if cfg.apply.check then
        pkgs.runCommandLocal "drover-apps.json" {
          inherit file;
          drover = lib.getExe' cfg.package "drover";
          options = lib.concatLines (
            lib.mapAttrsToList (definition: option: "${definition}\t${option}") rendered.options
          );
          passAsFile = [ "options" ];
        } (builtins.readFile ./check-apps.sh)
      else
        file;
  };
}
