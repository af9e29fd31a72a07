# services.drover: makes a machine a master or an agent of a drover cluster, or both.
#
# | File                      | Subject                                       |
# |---------------------------|-----------------------------------------------|
# | `identity.nix`            | how the machine creates or joins a cluster    |
# | `names.nix`, `edge.nix`   | DNS names of apps, and traffic from outside   |
# | `network.nix`             | the cluster network, and certificates         |
# | `local-units.nix`         | services of the machine that need apps        |
# | `upgrade.nix`             | how `drover nodes upgrade` switches it        |
# | `backups.nix`             | where backups go, and the return from them    |
# | `resources.nix`           | devices, and limits for downloads             |
# | `volume-file.nix`         | reflinks for the volumes                      |
#
# These files have the options and their assertions. `machine.nix` turns the values into units and rules of the firewall.
# This module works without `../apps`, which adds to the defaults of `agent.systems` and `agent.images.enable`.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) types;

  cfg = config.services.drover;
  format = pkgs.formats.toml { };
  inherit (import ./units.nix) stateDir;
  inherit (import ./addresses.nix) hostOf portOf;
  inherit (import ./types.nix lib) listenAddress portRange;

  # The file omits the tables of roles that this machine does not have, and null, which does not exist in TOML.
  absentRoles = lib.filter (role: !cfg.${role}.enable) [
    "master"
    "agent"
    "edge"
  ];
  rawConfigFile = format.generate "drover.toml" (
    lib.filterAttrsRecursive (_: value: value != null) (removeAttrs cfg.settings absentRoles)
  );
  checkedConfigFile = pkgs.runCommandLocal "drover.toml" { } ''
    ${lib.getExe' cfg.package "droverd"} --check-config --config ${rawConfigFile}
    cp ${rawConfigFile} $out
  '';
  configFile = if cfg.checkConfig then checkedConfigFile else rawConfigFile;

  machine = import ./machine.nix {
    inherit cfg configFile;
    inherit (config.systemd) globalEnvironment;
    pkgs = pkgs // {
      systemd = config.systemd.package;
    };
  };
in
{
  imports = [
    ./identity.nix
    ./names.nix
    ./edge.nix
    ./network.nix
    ./local-units.nix
    ./upgrade.nix
    ./backups.nix
    ./resources.nix
    ./volume-file.nix
  ];

  options.services.drover = {
    enable = lib.mkEnableOption "drover, the init and cron of a cluster";

    package = lib.mkOption {
      type = types.package;
      default = pkgs.drover or (pkgs.callPackage ../../packaging/package.nix { });
      defaultText = lib.literalMD "`pkgs.drover` if it exists, and otherwise drover built with the machine's `pkgs`";
      description = "The package with {command}`droverd` and {command}`drover`.";
    };

    masters = lib.mkOption {
      type = types.listOf listenAddress;
      default = [ ];
      example = [
        "n1:7071"
        "n2:7071"
        "n3:7071"
      ];
      description = ''
        Addresses of the cluster listeners of all masters, the same on every machine. Machines join at any of them, and agents learn the
        leader from them. The machine with {option}`services.drover.master.clusterInit` creates no cluster while one of them answers.
      '';
    };

    checkConfig = lib.mkOption {
      type = types.bool;
      default = pkgs.stdenv.buildPlatform.canExecute pkgs.stdenv.hostPlatform;
      defaultText = lib.literalExpression "pkgs.stdenv.buildPlatform.canExecute pkgs.stdenv.hostPlatform";
      description = ''
        Whether to check {option}`services.drover.settings` with {command}`droverd --check-config` during the build. An error
        then fails the build instead of the daemon.
      '';
    };

    openFirewall = lib.mkOption {
      type = types.bool;
      default = false;
      description = ''
        Whether to open the port of {option}`services.drover.settings.master.cluster_listen` on a master, to which the other
        machines of the cluster connect. For agents, see {option}`services.drover.agent.openFirewall` and
        {option}`services.drover.agent.network.openFirewall`.
      '';
    };

    openApiFirewall = lib.mkOption {
      type = types.bool;
      default = false;
      description = ''
        Whether to open the port of {option}`services.drover.settings.master.api_listen` on a master, for HTTP clients with a
        token. The address must not be a loopback address.
      '';
    };

    master = {
      enable = lib.mkEnableOption "the master role, which stores the state of the cluster, schedules tasks and serves the HTTP API";
    };

    agent = {
      enable = lib.mkEnableOption "the agent role, which runs tasks as systemd units on this machine";

      images = {
        enable = lib.mkOption {
          type = types.bool;
          default = cfg.agent.systems != [ ];
          defaultText = lib.literalMD "true if an app or a job that this machine declares has an image, or if `agent.systems` is not empty";
          description = "Whether to run containers: OCI images, and systems. {option}`services.drover.settings.agent.images` configures the store and the registries.";
        };
        package = lib.mkPackageOption pkgs "crun" { };
        bridge.enable = lib.mkOption {
          type = types.bool;
          default = true;
          description = ''
            Whether containers can have a bridge network. The first such container turns on IP forwarding. Published ports are
            forwarded, so they are open whatever {option}`networking.firewall.allowedTCPPorts` says.
          '';
        };
      };

      systems = lib.mkOption {
        type = types.listOf types.nonEmptyStr;
        default = [ ];
        defaultText = lib.literalMD "the apps and jobs with `nixos` or `system` that this machine declares";
        example = [ "/git" ];
        description = ''
          Apps, groups and jobs that may boot a system on this machine; `"/"` means all. A system can use more of the kernel than other
          tasks: see {file}`docs/reference/systems.md`.
        '';
      };

      path = lib.mkOption {
        type = types.listOf types.package;
        default = [ ];
        example = lib.literalExpression "[ pkgs.python3 ]";
        description = ''
          Packages at the beginning of the {env}`PATH` of tasks and their checks. After them come the default packages of NixOS
          services, bash, and {option}`environment.systemPackages`. A task whose environment sets {env}`PATH` uses its own value.
        '';
      };

      openFirewall = lib.mkOption {
        type = types.bool;
        default = false;
        description = ''
          Whether to open the ports of tasks, {option}`services.drover.settings.agent.resources.ports`. Other machines,
          including edges, can connect to tasks only if these ports are open, unless the tasks are on the cluster network.
        '';
      };
    };

    settings = lib.mkOption {
      default = { };
      example = lib.literalExpression ''
        {
          master.agent_timeout = "30s";
          agent.masters = [ "n1:7071" "n2:7071" "n3:7071" ];
          agent.attributes.rack = "a";
          agent.resources.mem = "48G";
        }
      '';
      description = ''
        Contents of {file}`/etc/drover/drover.toml`. The file omits the tables of roles that are not enabled on this machine,
        so all machines of a cluster can share one value. Do not use secrets here: every user can read the file.
      '';
      type = types.submodule {
        freeformType = format.type;

        options = {
          name = lib.mkOption {
            type = types.nullOr types.nonEmptyStr;
            default = if config.networking.hostName == "" then null else config.networking.hostName;
            defaultText = lib.literalExpression "config.networking.hostName";
            description = "Name of this machine in the cluster. If `null`, the daemon uses the host name at run time.";
          };

          master = {
            api_listen = lib.mkOption {
              type = types.either (types.enum [ "off" ]) listenAddress;
              default = "127.0.0.1:7070";
              example = "[::]:7070";
              description = ''
                Address and port of the HTTP API for clients with a token, or `"off"`. On addresses other than loopback it uses
                TLS. Root and the group `drover` use the socket {file}`/run/droverd/api.sock` instead.
              '';
            };

            cluster_listen = lib.mkOption {
              type = listenAddress;
              default = "0.0.0.0:7071";
              example = "[::]:7071";
              description = "Address and port to which other masters, agents and joining machines connect, with mutual TLS.";
            };

            advertise = lib.mkOption {
              type = types.nullOr listenAddress;
              default = null;
              example = "n1.example.org:7071";
              description = ''
                Address and port that other machines use to connect to this master. If `null`, it is the name of the machine and
                the port of {option}`services.drover.settings.master.cluster_listen`.
              '';
            };

            spread_after = lib.mkOption {
              type = types.nullOr types.nonEmptyStr;
              default = null;
              example = "never";
              description = ''
                How long all instances of an app stay on one node before the leader moves one of them, or `"never"`. If `null`, it is
                10 minutes.
              '';
            };

            limits.named_metrics = lib.mkOption {
              type = types.nullOr types.ints.unsigned;
              default = null;
              description = "Number of jobs, and of apps, that have series of their own in the metrics. If `null`, it is 1000.";
            };

            history = {
              max_age = lib.mkOption {
                type = types.nullOr types.str;
                default = null;
                example = "90d";
                description = "How long this master keeps finished runs, skipped slots and changes. If `null`, it is 30 days.";
              };
              runs_per_job = lib.mkOption {
                type = types.nullOr (types.ints.between 20 1000000);
                default = null;
                description = "Number of records that it keeps of each job. If `null`, it is 50000.";
              };
              size = lib.mkOption {
                type = types.nullOr types.str;
                default = null;
                example = "4G";
                description = "Size of all records, beyond which it removes the oldest. If `null`, it is 1 GiB.";
              };
            };
          };

          agent = {
            masters = lib.mkOption {
              type = types.listOf listenAddress;
              default =
                let
                  address = cfg.settings.master.cluster_listen;
                  isAny = hostOf address == "0.0.0.0" || hostOf address == "[::]";
                in
                lib.optional cfg.master.enable (if isAny then "127.0.0.1:${toString (portOf address)}" else address) ++ cfg.masters;
              defaultText = lib.literalMD "the master on the same machine, if there is one, and {option}`services.drover.masters`";
              example = [
                "n1:7071"
                "n2:7071"
                "n3:7071"
              ];
              description = ''
                Masters from which the agent learns the leader, in addition to those that it knows from the cluster.
              '';
            };

            mesos_listen = lib.mkOption {
              type = types.nullOr (types.either (types.enum [ "off" ]) listenAddress);
              default = null;
              example = "0.0.0.0:5051";
              description = ''
                Address and port of Mesos' agent API, which clients expect on port 5051. They send their tokens without TLS, so
                the module does not open the firewall. If `null`, it is off.
              '';
            };

            address = lib.mkOption {
              type = types.nullOr types.nonEmptyStr;
              default = null;
              example = "10.0.0.7";
              description = ''
                Address at which other machines reach the tasks of this machine. If `null`, it is the source address of the
                agent's connections to masters on other machines, or else to another node, or else that of the default route.
              '';
            };

            exec = lib.mkOption {
              type = types.nullOr types.bool;
              default = null;
              example = false;
              description = "Whether `drover exec`, `cp` and `forward` reach the tasks of this machine. If `null`, they do.";
            };

            tasks = {
              users = lib.mkOption {
                type = types.listOf types.nonEmptyStr;
                default = [ ];
                example = [ "backup" ];
                description = ''
                  Accounts that tasks may use on this machine, in addition to dynamic users. `"*"` allows every account, including
                  root. Everybody who may define apps then has the rights of these accounts.
                '';
              };

              capabilities = lib.mkOption {
                type = types.listOf (types.strMatching "CAP_[A-Z_]+");
                default = [ ];
                example = [ "CAP_NET_ADMIN" ];
                description = "Capabilities ({manpage}`capabilities(7)`) that tasks may have although they affect more than the task itself.";
              };

              writable = lib.mkOption {
                type = types.listOf (types.strMatching "/.*");
                default = [ ];
                example = [ "/srv/backup" ];
                description = ''
                  Directories to which tasks with such an account or capability may write. List each directory; subdirectories are
                  not included. `"/"` allows all.
                '';
              };

              credentials = lib.mkOption {
                type = types.attrsOf (types.listOf types.externalPath);
                default = { };
                example = {
                  "/shop" = [ "/run/secrets/shop" ];
                  backup = [ "/run/secrets/backup-key" ];
                };
                description = ''
                  Files on this machine that tasks may load as credentials. The attribute name is the path of an app or a group, or the
                  name of a job. A directory includes everything below it. systemd follows links in it, so list only directories to
                  which root alone can write.
                '';
              };

              shared = lib.mkOption {
                type = types.attrsOf (types.listOf types.externalPath);
                default = { };
                example = {
                  workflows = [ "/srv/workflows" ];
                };
                description = ''
                  Directories to which the tasks and executors of Mesos frameworks may write, such as a network file system. The attribute
                  name is a role, which includes its subroles; `"*"` is the role of frameworks that name none. The directories must
                  exist, and their permissions still apply.
                '';
              };
            };

            resources.ports = lib.mkOption {
              type = types.nullOr (types.listOf portRange);
              default = null;
              example = [ "31000-32000" ];
              description = ''
                The only ports of this machine that tasks get. If `null`, drover assigns 31000 to 32000, and apps on the cluster
                network can also publish any other free port.
              '';
            };
          };
        };
      };
    };
  };

  config = lib.mkIf cfg.enable (
    lib.mkMerge [
      {
        assertions = [
          {
            assertion = cfg.master.enable || cfg.agent.enable || cfg.apply.address or null != null;
            message = ''
              services.drover.enable is set, but this machine has no role. Set services.drover.master.enable or
              services.drover.agent.enable. To declare apps from a machine outside the cluster, set
              services.drover.apply.address. To install only the client, add the package to environment.systemPackages.
            '';
          }
          {
            assertion = cfg.settings.data_dir or stateDir == stateDir;
            message = ''
              services.drover.settings.data_dir must be ${stateDir}, because the units store their state there.
              To use another disk, mount it at ${stateDir}.
            '';
          }
          {
            assertion = cfg.openApiFirewall && cfg.master.enable -> machine.hasPublicApi;
            message = ''
              services.drover.openApiFirewall opens a port that is bound to a loopback address. Set
              services.drover.settings.master.api_listen to another address.
            '';
          }
        ];

        warnings = lib.optional (machine.hasBridge && config.networking.nftables.enable && config.networking.nftables.flushRuleset) ''
          With networking.nftables.flushRuleset, each reload of the firewall closes the published ports of drover's containers for some
          seconds. Set it to false, or set services.drover.agent.images.bridge.enable = false.
        '';

        environment.etc = lib.mapAttrs (_: source: { inherit source; }) ({ "drover/drover.toml" = configFile; } // machine.etc);
        environment.systemPackages = [ cfg.package ] ++ machine.systemPackages;
        boot.kernelModules = machine.kernelModules;

        systemd.services = machine.services;
        systemd.sockets = machine.sockets;
        systemd.paths = machine.paths;
        systemd.targets = machine.targets;
        systemd.slices = machine.slices;
        systemd.packages = lib.mapAttrsToList (path: pkgs.writeTextDir "lib/systemd/system/${path}") machine.dropIns;
        system.activationScripts = machine.activationScripts;
        networking.firewall = machine.firewall;
        networking.dhcpcd.denyInterfaces = machine.denyInterfaces;
        networking.networkmanager.unmanaged = map (link: "interface-name:${link}") machine.networkLinks;
        systemd.network.networks."10-drover" = lib.mkIf (machine.networkLinks != [ ]) {
          matchConfig.Name = machine.networkLinks;
          linkConfig.Unmanaged = true;
        };
        services.resolved.settings.Resolve = machine.resolver;

        # For `drover cluster init` and `drover node join`, when an operator runs them.
        systemd.tmpfiles.settings."10-drover".${stateDir}.d = {
          user = "root";
          group = "root";
          mode = "0755";
        };
        systemd.tmpfiles.settings."10-drover"."${stateDir}/volumes".d = {
          user = "root";
          group = "root";
          mode = "0700";
        };
        # They exist before the cluster network does, so that they are also hidden from tasks that start earlier.
        systemd.tmpfiles.settings."10-drover"."/run/drover-network".d.mode = "0700";
        systemd.tmpfiles.settings."10-drover"."/run/wireguard".d.mode = "0700";
        # The sandbox of the agent can only write it if it exists at the start.
        systemd.tmpfiles.settings."10-drover"."/run/systemd/system.control".d.mode = "0755";
      }

      (lib.mkIf cfg.master.enable {
        users.users.drover = {
          isSystemUser = true;
          group = "drover";
          description = "drover master";
        };
        users.groups.drover = { };
      })

      (lib.mkIf cfg.agent.enable {
        assertions = [
          {
            assertion = cfg.agent.systems != [ ] -> cfg.agent.images.enable;
            message = ''
              Systems are containers, but services.drover.agent.images.enable is false. Remove that, or set
              services.drover.agent.systems = [ ] so that this machine runs no system.
            '';
          }
        ];

        services.drover.settings.agent.tasks.systems = lib.mkIf (cfg.agent.systems != [ ]) cfg.agent.systems;
        services.drover.settings.agent.images = {
          inherit (cfg.agent.images) enable;
          crun = lib.mkIf cfg.agent.images.enable (lib.getExe' cfg.agent.images.package "crun");
          init = lib.mkIf cfg.agent.images.enable (lib.mkDefault (lib.getExe' pkgs.catatonit "catatonit"));
          bridge = lib.mkIf cfg.agent.images.enable (
            if cfg.agent.images.bridge.enable then lib.mapAttrs (_: lib.mkDefault) machine.bridgeSettings else { enable = false; }
          );
        };
      })
    ]
  );

  meta.maintainers = [ ];
}
