# The options `init`, `sidecars` and `scratch` of apps. `render.nix` converts them, and `drover validate` reports their errors.
{
  lib,
  membersOf,
  mkMember,
  withUnit,
  # The options of apps that an entry has too.
  common,
}:
let
  inherit (lib) types;

  mount = types.submodule {
    options = {
      name = lib.mkOption {
        type = types.nonEmptyStr;
        example = "data";
        description = "Name of the volume or directory.";
      };
      path = lib.mkOption {
        type = types.nonEmptyStr;
        example = "/data";
        description = "Where the program sees it. A relative path is in the directory of the program.";
      };
      readOnly = mkMember types.bool { description = "Whether the program can only read it."; };
    };
  };

  scratch = lib.mkOption {
    type = types.listOf mount;
    default = [ ];
    description = ''
      Directories that are empty at the start of an instance. All its programs that mount the same name share one. With {option}`init` or
      {option}`sidecars`, each also has {env}`DROVER_SCRATCH`.
    '';
  };

  entry =
    field: own:
    types.submodule {
      options = membersOf field // own // {
        inherit scratch;
        inherit (common)
          args
          cmd
          env
          fetch
          resourceLimits
          serviceConfig
          ;
        name = lib.mkOption {
          type = types.strMatching "[a-z0-9][a-z0-9-]{0,62}";
          example = "proxy";
          description = "Its name in logs, units and messages.";
        };
        image = common.image // {
          type = types.nullOr (types.either types.str types.path);
          description = ''Its own image. If `null`, it runs where the program of the app does. With `""`, it runs on the node.'';
        };
        user = mkMember types.nonEmptyStr { description = "Its account. If `null`, it is that of the app, unless it has another image."; };
        cpus = mkMember (withUnit types.numbers.positive) {
          description = "CPUs that it adds to the instance. If `null`, a sidecar has 0.1, and an entry of {option}`init` uses those of the app.";
        };
        mem = mkMember (withUnit types.numbers.positive) {
          description = "Memory that it adds to the instance. If `null`, a sidecar has 64 MiB, and an entry of {option}`init` uses that of the app.";
        };
        inheritEnv = mkMember types.bool { description = "Whether it also gets the environment of the app. If `null`, it does."; };
        volumes = mkMember (types.listOf mount) {
          description = "The volumes of the app that it mounts. If `null`, it has all, at the same paths.";
        };
        taskKillGracePeriodSeconds = mkMember (withUnit types.numbers.nonnegative) {
          description = "Time between SIGTERM and SIGKILL. If `null`, it is that of the app.";
        };
      };
    };
in
{
  inherit scratch;

  init = lib.mkOption {
    type = types.listOf (entry "init" {
      timeout = mkMember types.nonEmptyStr {
        example = "10min";
        description = "It fails if it runs longer. If `null`, it has an hour.";
      };
    });
    default = [ ];
    example = lib.literalExpression ''[ { name = "render"; cmd = "render-config > $DROVER_SCRATCH/config"; } ]'';
    description = "Programs that run to success before each instance starts, one after the other; see {file}`docs/guide/sidecars.md`.";
  };

  sidecars = lib.mkOption {
    type = types.listOf (entry "sidecars" {
      mayFinish = mkMember types.bool { description = "Whether the instance continues when it has exited with success."; };
    });
    default = [ ];
    example = lib.literalExpression ''[ { name = "metrics"; args = [ (lib.getExe pkgs.prometheus-redis-exporter) ]; } ]'';
    description = ''
      Programs that run beside that of each instance, with its network and its volumes. They start before it in this order, and stop after
      it; see {file}`docs/guide/sidecars.md`.
    '';
  };
}
