# The edge role: the agent configures an HAProxy that forwards traffic from outside to apps.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) types;

  cfg = config.services.drover;
  inherit (import ./types.nix lib) listenAddress portOrOff portRange;
in
{
  options.services.drover = {
    edge = {
      enable = lib.mkEnableOption ''
        the edge role: an HAProxy on this machine that forwards traffic from outside to the apps of the whole cluster. The
        routes and labels of the apps configure it. The edge role needs the agent role. Unless the machine is a master, an
        administrator admits it once with `drover proxy admit`'';

      package = lib.mkPackageOption pkgs "haproxy" { };

      openFirewall = lib.mkOption {
        type = types.bool;
        default = false;
        description = ''
          Whether to open the ports of HAProxy: {option}`services.drover.settings.edge.http_port`,
          {option}`services.drover.settings.edge.https_port` and {option}`services.drover.settings.edge.ports`.
        '';
      };
    };

    settings = lib.mkOption {
      type = types.submodule {
        options.edge = {
          listen = lib.mkOption {
            type = types.listOf types.nonEmptyStr;
            default = [ "0.0.0.0" ];
            example = [
              "0.0.0.0"
              "::"
            ];
            description = "Addresses of this machine on which HAProxy listens.";
          };

          http_port = lib.mkOption {
            type = portOrOff;
            default = 80;
            description = "HTTP port for all apps with a host name, or `\"off\"`.";
          };

          https_port = lib.mkOption {
            type = portOrOff;
            default = 443;
            description = ''
              HTTPS port for all apps with a host name, or `"off"`. HAProxy opens it when there is a certificate in
              {option}`services.drover.settings.edge.certificates`.
            '';
          };

          ports = lib.mkOption {
            type = types.listOf portRange;
            default = [ "10000-20000" ];
            example = [ ];
            description = "Service ports that HAProxy may open. If the list is empty, apps are reachable only by their host names.";
          };

          groups = lib.mkOption {
            type = types.nullOr (types.listOf types.nonEmptyStr);
            default = null;
            example = [ "external" ];
            description = "Groups of apps (label `HAPROXY_GROUP`) that this edge serves. If `null`, it serves all groups.";
          };

          statistics = lib.mkOption {
            type = types.either (types.enum [ "off" ]) listenAddress;
            default = "127.0.0.1:9090";
            description = "Address and port of HAProxy's statistics page and of its Prometheus metrics at `/metrics`, or `\"off\"`.";
          };

          certificates = lib.mkOption {
            type = types.externalPath;
            default = "/etc/drover/certificates";
            description = ''
              Directory with a PEM file for each certificate. The file contains the chain and the key. Changes take effect
              immediately. The directory must not be in the Nix store, which every user can read.
            '';
          };

          allow = {
            certificate_paths = lib.mkOption {
              type = types.bool;
              default = false;
              description = "Whether apps may use any file that HAProxy can read as their certificate (label `HAPROXY_n_SSL_CERT`).";
            };

            bind_options = lib.mkOption {
              type = types.bool;
              default = false;
              description = "Whether apps may set any option of HAProxy's `bind` (label `HAPROXY_n_BIND_OPTIONS`).";
            };
          };
        };
      };
    };
  };

  config = lib.mkIf (cfg.enable && cfg.edge.enable) {
    assertions = [
      {
        assertion = cfg.agent.enable;
        message = ''
          services.drover.edge.enable needs services.drover.agent.enable, because the agent configures HAProxy. To run no
          tasks on this machine, set services.drover.settings.agent.limits.tasks = 0.
        '';
      }
    ];

    # For HAProxy's workers. services.haproxy of nixpkgs uses the same account.
    users.users.haproxy = {
      isSystemUser = true;
      group = lib.mkDefault "haproxy";
    };
    users.groups.haproxy = { };
  };
}
