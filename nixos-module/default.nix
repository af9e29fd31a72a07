# services.drover: makes a machine a master or an agent of a drover cluster, or both.
#
# | File                      | Subject                                       |
# |---------------------------|-----------------------------------------------|
# | `identity.nix`            | how the machine creates or joins a cluster    |
# | `names.nix`, `edge.nix`   | DNS names of apps, and traffic from outside   |
# | `apps.nix`, `apply.nix`   | apps and jobs, and how a switch applies them  |
#
# The directives of the services come from the unit files in `units/` (see `units.nix`). This module adds only what differs on NixOS:
# store paths, restarts at a switch, and identities.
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
  units = import ./units.nix { inherit lib; };
  inherit (units) stateDir;
  inherit (import ./addresses.nix { inherit lib; })
    hostOf
    isLoopback
    listenAddress
    portOf
    portRange
    rangeOf
    ;

  droverd = lib.getExe' cfg.package "droverd";
  # Whether clients on other machines can reach the API.
  hasPublicApi =
    cfg.settings.master.api_listen != "off" && !isLoopback cfg.settings.master.api_listen;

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
    ${droverd} --check-config --config ${rawConfigFile}
    cp ${rawConfigFile} $out
  '';
  configFile = if cfg.checkConfig then checkedConfigFile else rawConfigFile;

  # The unit does not name the file that the daemon reads, so a change of the file needs a restart trigger.
  daemon =
    file: units.service file { "/usr/bin/droverd" = droverd; } // { restartTriggers = [ configFile ]; };

  slice =
    file:
    let
      unit = units.read file;
    in
    {
      description = unit.Unit.Description;
      documentation = units.words unit.Unit.Documentation;
      before = units.words unit.Unit.Before;
      sliceConfig = unit.Slice;
    };

in
{
  imports = [
    ./identity.nix
    ./names.nix
    ./edge.nix
    ./apps.nix
    ./apply.nix
  ];

  options.services.drover = {
    enable = lib.mkEnableOption "drover, the init and cron of a cluster";

    package = lib.mkPackageOption pkgs "drover" { };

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
        machines of the cluster connect. Agents need no open port. For their tasks, see
        {option}`services.drover.agent.openFirewall`.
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
        enable = lib.mkEnableOption "tasks with OCI images. {option}`services.drover.settings.agent.images` configures the store and the registries";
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

      path = lib.mkOption {
        type = types.listOf types.package;
        default = [ ];
        example = lib.literalExpression "[ pkgs.bash pkgs.python3 ]";
        description = ''
          Packages to add to the {env}`PATH` of tasks, in addition to the default packages of NixOS services. A task whose
          environment sets {env}`PATH` uses its own value.
        '';
      };

      openFirewall = lib.mkOption {
        type = types.bool;
        default = false;
        description = ''
          Whether to open the ports of tasks, {option}`services.drover.settings.agent.resources.ports`. Other machines,
          including edges, can connect to tasks only if these ports are open.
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
          };

          agent = {
            masters = lib.mkOption {
              type = types.listOf listenAddress;
              default = lib.optional cfg.master.enable (
                let
                  address = cfg.settings.master.cluster_listen;
                in
                if hostOf address == "0.0.0.0" || hostOf address == "[::]" then
                  "127.0.0.1:${toString (portOf address)}"
                else
                  address
              );
              defaultText = lib.literalMD "the master on the same machine, if there is one";
              example = [
                "n1:7071"
                "n2:7071"
                "n3:7071"
              ];
              description = ''
                Masters from which the agent learns the leader, in addition to those that it knows from the cluster.
              '';
            };

            address = lib.mkOption {
              type = types.nullOr types.nonEmptyStr;
              default = null;
              example = "10.0.0.7";
              description = ''
                Address at which other machines reach the tasks of this machine. If `null`, it is the source address of the
                agent's connections to masters on other machines, or otherwise that of the default route.
              '';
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
            };

            resources.ports = lib.mkOption {
              type = types.listOf portRange;
              default = [ "31000-32000" ];
              description = "Ports of this machine that drover assigns to tasks.";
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
            assertion = cfg.master.enable || cfg.agent.enable || cfg.apply.address != null;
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
            assertion = cfg.openApiFirewall && cfg.master.enable -> hasPublicApi;
            message = ''
              services.drover.openApiFirewall opens a port that is bound to a loopback address. Set
              services.drover.settings.master.api_listen to another address.
            '';
          }
        ];

        environment.etc."drover/drover.toml".source = configFile;
        environment.systemPackages = [ cfg.package ];

        # For `drover cluster init` and `drover node join`, when an operator runs them.
        systemd.tmpfiles.settings."10-drover".${stateDir}.d = {
          user = "root";
          group = "root";
          mode = "0755";
        };
      }

      (lib.mkIf cfg.master.enable {
        users.users.drover = {
          isSystemUser = true;
          group = "drover";
          description = "drover master";
        };
        users.groups.drover = { };

        systemd.services.droverd-master = daemon ../units/droverd-master.service;

        networking.firewall.allowedTCPPorts =
          lib.optional cfg.openFirewall (portOf cfg.settings.master.cluster_listen)
          ++ lib.optional (cfg.openApiFirewall && hasPublicApi) (portOf cfg.settings.master.api_listen);
      })

      (lib.mkIf cfg.agent.enable {
        systemd.services.droverd-agent = daemon ../units/droverd-agent.service;

        services.drover.settings.agent.images = {
          inherit (cfg.agent.images) enable;
          crun = lib.mkIf cfg.agent.images.enable (lib.getExe' cfg.agent.images.package "crun");
          bridge = lib.mkIf cfg.agent.images.enable (
            if cfg.agent.images.bridge.enable then
              {
                plugins = lib.mkDefault "${pkgs.cni-plugins}/bin";
                iptables = lib.mkDefault (lib.getExe' pkgs.iptables "iptables");
              }
            else
              { enable = false; }
          );
        };

        systemd.slices = {
          drover = slice ../units/drover.slice;
          drover-apps = slice ../units/drover-apps.slice;
          drover-jobs = slice ../units/drover-jobs.slice;
          drover-frameworks = slice ../units/drover-frameworks.slice;
        };

        # On other distributions the default PATH of systemd contains /usr/bin. On NixOS it contains nothing that a task could use.
        # The name of this drop-in makes it apply to the units of all tasks. It sets PATH only if the task's environment has none.
        systemd.packages = [
          (pkgs.writeTextDir "lib/systemd/system/drover-.service.d/10-path.conf" ''
            [Service]
            ExecSearchPath=${lib.makeBinPath (cfg.agent.path ++ units.servicePath { inherit config pkgs; })}
          '')
        ];

        networking.firewall = lib.mkIf cfg.agent.openFirewall {
          allowedTCPPortRanges = map rangeOf cfg.settings.agent.resources.ports;
          allowedUDPPortRanges = map rangeOf cfg.settings.agent.resources.ports;
        };
      })
    ]
  );

  meta.maintainers = [ ];
}
