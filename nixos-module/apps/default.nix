# services.drover.apps and services.drover.jobs: the apps and jobs of the cluster, declared like services of NixOS.
#
# | Files                                   | Subject                                                |
# |-----------------------------------------|--------------------------------------------------------|
# | `task-options.nix`, `service.nix`       | the options that both apps and jobs have               |
# | `app-options.nix`, `job-options.nix`    | the options that only one kind has                     |
# | `data.nix`                              | volumes, files and secrets                             |
# | `sidecars.nix`                          | the init and the sidecars of apps                      |
# | `resources.nix`                         | limits, devices and downloads                          |
# | `policies.nix`                          | when jobs catch up, overlap and are retried            |
# | `notifiers.nix`                         | where failures are reported                            |
# | `field-options.nix`                     | options for all other fields                           |
# | `refused.nix`                           | options of NixOS services that have no meaning here    |
# | `modular.nix`                           | apps that are modular services of nixpkgs              |
# | `render.nix`, `render-service.nix`      | the conversion to definitions                          |
# | `conflicts.nix`, `references.nix`       | errors that only Nix can find                          |
# | `secret-checks.nix`                     | secrets that would be in the Nix store                 |
# | `check-apps.sh`, `origins.nix`          | all other errors, which `drover validate` finds        |
# | `apply.nix`, `apply-units.nix`          | how a switch applies the definitions                   |
{
  config,
  lib,
  pkgs,
  utils,
  ...
}:
let
  inherit (lib) types;
  inherit (import ../option-tools.nix { inherit lib; }) mkMember withUnit;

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
  inherit (import ./values.nix) quoted;
  refused = import ./refused.nix;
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
  inherit (import ../systems/declared.nix) defaultVolumes grantsOf hasSystem;
  notifications = import ./notifiers.nix {
    inherit lib mkMember withUnit;
    inherit (data) secretReference;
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

  common =
    service.options
    // data.ofTask
    // resources
    // notifications.ofTask
    // systems.ofTask
    // import ./task-options.nix (tools // { inherit archiveOf; jsonType = json.type; });

  app =
    { config, name, ... }:
    {
      options = optionsOf fields.app // mkRefused refused.apps // common // sidecars // import ./app-options.nix tools name // {
        volumes = common.volumes // {
          default = lib.optionals (hasSystem config) defaultVolumes;
          defaultText = lib.literalMD "`var` at {file}`/var` with {option}`nixos` or {option}`system`, otherwise none";
        };
      };
    };

  job =
    { name, ... }:
    {
      options =
        optionsOf fields.job // mkRefused refused.jobs // common // notifications.ofJob // policies // systems.ofJob // import ./job-options.nix tools name;
    };

  # The options that name a program, other than `script`.
  programs = [
    "command"
    "cmd"
    "args"
  ];

  # The input of `render.nix`: the declared values, with the options that only this module uses replaced by `command` and `environment`.
  plain =
    kind: name: task:
    removeAttrs task (
      lib.attrNames refused.${kind}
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
      writtenAs =
        lib.mapAttrs' (name: _: lib.nameValuePair "env.${quoted name}" "environment.${quoted name}") task.environment
        // { command = lib.findFirst (member: task.${member} != null) "script" programs; }
        // task.writtenAs or { };
    };
  services = lib.mapAttrs modular.convert cfg.apps;
  ofServices = member: lib.concatMap (one: lib.optionals one.app.enable one.${member}) (lib.attrValues services);
  renderWith =
    more:
    import ./render.nix {
      apps = lib.mapAttrs (name: one: plain "apps" name one.app // more "apps" name one.app) services;
      jobs = lib.mapAttrs (name: job: plain "jobs" name job // more "jobs" name job) cfg.jobs;
      inherit (cfg) images notifiers;
      # Their files are on the machine that applies. Elsewhere, a value such as `config.sops.secrets.NAME.path` may not exist.
      secrets = lib.optionalAttrs cfg.apply.enable cfg.secrets;
      inherit (config.time) timeZone;
    };
  # A system takes seconds to evaluate, so only the file with the definitions has them.
  rendered = renderWith (_: _: _: { });
  inherit (renderWith (kind: systems.resultsOf.${kind})) spec;

  faultsOf =
    kind:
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
        lib.concatMap (member: lib.optional (task.${member} != null) "${option}.${member}: ${refused.${kind}.${member}}") (
          lib.attrNames refused.${kind}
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
    inherit (systems) nixosDefaults nixosSpecialArgs;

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
      apply = lib.mapAttrs (_: modular.complete);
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
    # A machine grants what it declares. These are defaults, which yield even to `lib.mkDefault`.
    services.drover.agent.systems = lib.mkOptionDefault (grantsOf cfg);
    services.drover.agent.images.enable = lib.mkIf ((import ./images.nix).declaredBy cfg != [ ]) (lib.mkOverride 1499 true);

    assertions =
      ofServices "assertions"
      ++ lib.optionals cfg.apply.enable systems.assertions
      ++ map (message: {
        assertion = false;
        inherit message;
      }) (faultsOf "apps" ++ faultsOf "jobs" ++ ofServices "faults" ++ rendered.faults);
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
          inherit (rendered) origins;
          passAsFile = [ "origins" ];
        } (builtins.readFile ./check-apps.sh)
      else
        file;
  };
}
