# The options with which apps and jobs are systems of NixOS, or run a service of one, and their conversion to `system` and `schedule`.
#
# | File            | Subject                                              |
# |-----------------|------------------------------------------------------|
# | `declared.nix`  | what is known without an evaluation of the systems   |
# | `evaluate.nix`  | that evaluation                                      |
# | `profile.nix`   | what each system has                                 |
# | `mistakes.nix`  | its errors and warnings                              |
# | `listeners.nix` | where well-known services listen                     |
# | `timers.nix`    | the schedules of timers                              |
{
  config,
  lib,
  pkgs,
  mkMember,
}:
let
  inherit (lib) types;

  cfg = config.services.drover;
  declared = import ./declared.nix;
  timers = import ./timers.nix;

  prefixOf = kind: name: [ "services" "drover" kind name ];
  serviceJobs = lib.filterAttrs (_: job: job.enable && job.service != null) cfg.jobs;
  appOf = declared.appNamed cfg.apps;

  evaluate =
    kind: idOf: jobsOf:
    lib.mapAttrs (
      name: task:
      import ./evaluate.nix {
        pkgs = lib.defaultTo pkgs task.nixosPkgs;
        modules = [ cfg.nixosDefaults task.nixos ];
        specialArgs = cfg.nixosSpecialArgs;
        name = idOf task;
        prefix = prefixOf kind name ++ [ "nixos" ];
        task = task // task.definition;
        servicesOfJobs = lib.catAttrs "service" (jobsOf name);
      }
    ) (lib.filterAttrs (_: task: task.enable && task.nixos != null) cfg.${kind});

  evaluated = {
    apps = evaluate "apps" (app: app.id) (name: lib.filter (job: appOf job == name) (lib.attrValues serviceJobs));
    jobs = evaluate "jobs" (job: job.name) (name: lib.optional (serviceJobs ? ${name}) serviceJobs.${name});
  };

  # The configuration in which a job runs its service; null if it is not declared here.
  configOf =
    name: job:
    if !serviceJobs ? ${name} then null else if appOf job != null then evaluated.apps.${appOf job}.config or null else evaluated.jobs.${name}.config or null;

  # The timers whose times the job takes over.
  timersOf =
    name: job:
    let
      given = job // job.definition;
      hasTimes = lib.any (value: !lib.elem value [ null [ ] ]) [ given.after given.parents given.schedule given.startAt ];
    in
    if hasTimes || configOf name job == null then [ ] else lib.filter (timer: timer.wantedBy != [ ]) (timers.of (configOf name job) job.service);

  faultsOfJob =
    name: job:
    let
      system = configOf name job;
      option = lib.showOption (prefixOf "jobs" name);
      unit = timers.unitOf job.service;
      template = lib.concatStringsSep "@.service" (lib.take 1 (lib.splitString "@" unit) ++ [ "" ]);
      exists = system.systemd.units.${unit}.enable or system.systemd.units.${template}.enable or false;
      where = if job.app == null then "its system" else job.app;
    in
    lib.optional (system != null && !exists)
      "${option}.service: ${where} has no ${unit}; enable the option that makes it. If it is a file of a package, add `systemd.services.${lib.showOption [ (lib.removeSuffix ".service" unit) ]} = { };` there"
    ++ map (timer: "${option}: ${timer.name} has no OnCalendar, and no interval of whole seconds up to weeks; set `startAt` or `schedule`") (
      lib.filter (timer: timers.schedulesOf timer == [ ]) (timersOf name job)
    );

  withSystem = kind: name: lib.optionalAttrs (evaluated.${kind} ? ${name}) { system = evaluated.${kind}.${name}.config.system.build.toplevel; };
in
{
  inherit evaluated;

  ofTask = {
    nixos = mkMember types.deferredModule {
      example = lib.literalExpression ''
        {
          services.forgejo.enable = true;
          system.stateVersion = "26.11";
        }
      '';
      description = ''
        A module of NixOS. Each task boots the system that it configures, in a container; see {file}`docs/guide/systems.md`. It must set
        {option}`system.stateVersion`. Only a machine with {option}`services.drover.apply.enable` evaluates and builds it.
      '';
    };

    nixosPkgs = mkMember types.pkgs {
      example = lib.literalExpression "inputs.nixpkgs-stable.legacyPackages.x86_64-linux";
      description = "The packages and the NixOS of {option}`nixos`. If `null`, they are those of this machine.";
    };

    system = mkMember types.pathInStore {
      example = lib.literalExpression "drover.lib.buildSystem { inherit pkgs; modules = [ ./git.nix ]; }";
      description = "A built system that each task boots, as an alternative to {option}`nixos`.";
    };
  };

  ofJob = {
    app = mkMember types.nonEmptyStr {
      example = "/git";
      description = ''
        The app with a system, in one of whose instances the job runs {option}`service`. Use a name in {option}`services.drover.apps`, the
        name of an app in the job's group, or an id that begins with `/`.
      '';
    };

    service = mkMember types.nonEmptyStr {
      example = "forgejo-dump";
      description = ''
        The service that each run starts and waits for, in {option}`app` or in the job's own system. If that is declared here with
        {option}`nixos`, the service's timer is disabled, and a job without a schedule or parents runs at its times.
      '';
    };
  };

  nixosDefaults = lib.mkOption {
    type = types.deferredModule;
    default = { };
    example = {
      time.timeZone = "Europe/Berlin";
    };
    description = "A module that is added to {option}`nixos` of every app and job. The systems get nothing else from this machine's configuration.";
  };

  nixosSpecialArgs = lib.mkOption {
    type = types.lazyAttrsOf types.raw;
    default = { };
    example = lib.literalExpression "{ inherit inputs; }";
    description = ''
      Further arguments for the modules in {option}`nixos` of every app and job, which `imports` can use too. `drover.lib.mkCluster` sets this
      option to its `specialArgs`.
    '';
  };

  # The options that the evaluation of the systems gives an app or a job.
  resultsOf = {
    apps = name: _: withSystem "apps" name;
    jobs =
      name: job:
      let
        schedules = lib.concatMap timers.schedulesOf (timersOf name job);
        inherit ((configOf name job).time) timeZone;
        takesZone = job.timeZone == null && job.scheduleTimeZone == null && lib.all (import ../apps/schedule.nix).takesZone schedules;
      in
      withSystem "jobs" name
      // lib.optionalAttrs (schedules != [ ]) ({ schedule = schedules; } // lib.optionalAttrs takesZone { inherit timeZone; });
  };

  assertions =
    lib.concatMap (system: system.config.assertions) (lib.attrValues evaluated.apps ++ lib.attrValues evaluated.jobs)
    ++ map (message: {
      assertion = false;
      inherit message;
    }) (lib.concatLists (lib.mapAttrsToList faultsOfJob serviceJobs));
}
