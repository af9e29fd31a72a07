# The options with which a machine applies services.drover.apps and services.drover.jobs to the cluster, at a switch and at boot.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) types;

  cfg = config.services.drover;
  declaresAny = cfg.apps != { } || cfg.jobs != { } || cfg.notifiers != { };
  # Other machines may declare apps and jobs of the same owner, unless it is the name of this one.
  isOwnOwner = cfg.apply.owner == null || cfg.apply.owner == config.networking.hostName;
in
{
  options.services.drover.apply = {
    enable = lib.mkOption {
      type = types.bool;
      default = declaresAny || (isOwnOwner && (cfg.master.enable || cfg.apply.address != null));
      defaultText = lib.literalMD ''
        true if apps, jobs or notifiers are set; without any, true on masters and if `address` is set, provided that `owner` is the name of
        the machine
      '';
      description = ''
        Whether this machine applies {option}`services.drover.apps`, {option}`services.drover.jobs` and
        {option}`services.drover.notifiers` to the cluster, and sets {option}`services.drover.secrets`. It also removes
        apps and jobs that it declared before and no longer declares. A switch waits until the apps are up, and fails if they do not come
        up. At boot the machine does not repeat what it applied last, because the cluster may have changed while it was off.

        A machine that declares nothing removes everything that its owner has. If other machines have the same
        {option}`services.drover.apply.owner`, it only does so if this option is set to `true`.

        If this option is `false`, the declared apps and jobs only keep their programs in the Nix store of this machine, and give it the
        grants that follow from them.
      '';
    };

    push = lib.mkOption {
      type = types.bool;
      default = true;
      description = ''
        Whether to upload the closures of the declared apps and jobs to the masters, from which the nodes fetch them. A switch only warns if
        the masters have no space, if they are too old, or if the token is a deployer's. The nodes then need a binary cache, or the same
        declarations. A node accepts unsigned paths only with `settings.agent.trust_closures`, the default if it grants systems.
      '';
    };

    rehearse = lib.mkOption {
      type = types.bool;
      default = false;
      description = ''
        Whether to try each change of an app on a sealed copy of the running apps and their data first. If that fails, the switch fails,
        and the apps, jobs and notifiers stay as they are. All apps in the group of a changed app must be on the cluster network.
      '';
    };

    rehearseFlags = lib.mkOption {
      type = types.listOf types.str;
      default = [ ];
      example = [
        "--test"
        "shop smoke"
      ];
      description = ''
        Further arguments for a rehearsal: `--test`, `--test-in`, `--keep` and `--allow`, each with its value.
      '';
    };

    check = lib.mkOption {
      type = types.bool;
      default = pkgs.stdenv.buildPlatform.canExecute pkgs.stdenv.hostPlatform;
      defaultText = lib.literalMD "true, unless the system is cross-compiled";
      description = ''
        Whether to check the definitions of apps and jobs with {command}`drover validate` during the build. An error then fails the
        build instead of the switch. The check needs {option}`services.drover.package` on the build machine.
      '';
    };

    owner = lib.mkOption {
      type = types.nullOr (types.strMatching "[A-Za-z0-9_.-]{1,64}");
      default = if config.networking.hostName == "" then null else config.networking.hostName;
      defaultText = lib.literalExpression "config.networking.hostName";
      example = "shop";
      description = ''
        Owner of the declared apps and jobs. Other owners cannot declare the same ones. Machines with the same declarations must use the
        same owner. If `null`, it is the host name at run time.
      '';
    };

    timeout = lib.mkOption {
      type = types.strMatching "([0-9]+(s|min|h|d))+";
      default = "5min";
      example = "1h";
      description = ''
        How long a switch waits for a leader, and until the changed apps are up. After this time the switch fails, but the deployment continues.
      '';
    };

    minNodes = lib.mkOption {
      type = types.ints.unsigned;
      default = 0;
      example = 3;
      description = ''
        Number of nodes that must be up before this machine applies apps and jobs for the first time, so that they do not all start on
        the first node. Until then a switch applies nothing and does not wait; {file}`droverd-await-nodes.service` applies them later.
      '';
    };

    address = lib.mkOption {
      type = types.nullOr types.nonEmptyStr;
      default = null;
      example = "https://n1:7070,https://n2:7070";
      description = ''
        Addresses of the HTTP API of one or more masters. If `null`, the machine uses its own master, or with a token its own agent.
      '';
    };

    tokenFile = lib.mkOption {
      type = types.nullOr types.externalPath;
      default = null;
      example = "/run/secrets/drover-deployer-token";
      description = ''
        File with an API token, for {option}`services.drover.apply.address` and for machines with an agent and without a master. The
        token needs the role `deployer`, and for closures, notifiers and `ping` the role `admin`; {command}`drover access create` prints it. The file
        must not be in the Nix store, which every user can read.
      '';
    };

    caFile = lib.mkOption {
      type = types.nullOr types.path;
      default = null;
      example = lib.literalExpression "./cluster-ca.pem";
      description = ''
        Certificate of the authority that issued the certificate of {option}`services.drover.apply.address`. For the cluster's own
        authority, copy {file}`/var/lib/droverd/master/pki/ca.pem` from a master; it is not secret. If `null`,
        {command}`drover` uses the authorities that this machine trusts.
      '';
    };
  };

  config = lib.mkIf (cfg.enable && (cfg.apply.enable || declaresAny)) {
    assertions = [
      {
        assertion =
          cfg.apply.enable
          -> cfg.master.enable || cfg.apply.address != null || (cfg.agent.enable && cfg.apply.tokenFile != null);
        message = ''
          services.drover.apps and services.drover.jobs are declared on a machine without a master. Declare them on a master, or set
          services.drover.apply.tokenFile and, on a machine without an agent, services.drover.apply.address. If another machine applies
          the same declarations, set services.drover.apply.enable = false.
        '';
      }
      {
        assertion = cfg.apply.address != null -> cfg.apply.tokenFile != null;
        message = ''
          services.drover.apply.address needs a token. Set services.drover.apply.tokenFile.
        '';
      }
      {
        assertion = cfg.apply.address != null -> cfg.apply.owner != "nixos";
        message = ''
          The owner is "nixos", the default host name. Two machines with the same owner remove each other's apps. Set
          services.drover.apply.owner or networking.hostName.
        '';
      }
    ];

    systemd.services = import ./apply-units.nix {
      inherit cfg pkgs;
      appsFile = config.system.build.droverApps;
      secretsScript = ./set-secrets.sh;
    };

    # The agent protects the programs of a task only while the task is on this machine.
    system.extraDependencies = lib.mkIf (!cfg.apply.enable) [ config.system.build.droverPrograms ];

    # The group that may use the socket of a master on this machine.
    users.groups.drover = { };
  };
}
