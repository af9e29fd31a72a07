# DNS names of apps and nodes: the agent is the DNS server, and systemd-resolved forwards questions to it.
{ config, lib, ... }:
let
  inherit (lib) types;

  inherit (import ./types.nix lib) listenAddress;
in
{
  options.services.drover = {
    agent.resolveNames = lib.mkOption {
      type = types.bool;
      default = config.services.resolved.enable;
      defaultText = lib.literalExpression "config.services.resolved.enable";
      description = ''
        Whether to configure systemd-resolved for the DNS names of apps and nodes, such as `web.shop.drover.internal`. Every
        program of this machine can then resolve them, also in containers on the bridge.
      '';
    };

    settings = lib.mkOption {
      type = types.submodule {
        options.dns = {
          listen = lib.mkOption {
            type = types.either (types.enum [ "off" ]) listenAddress;
            default = "127.0.0.1:8653";
            description = "Address and port of the agent's DNS server, or `\"off\"`.";
          };

          domain = lib.mkOption {
            type = types.nonEmptyStr;
            default = "drover.internal";
            description = "Domain of the DNS names. The app `/shop/web` has the name `web.shop.drover.internal`.";
          };

          mesos_domain = lib.mkOption {
            type = types.nonEmptyStr;
            default = "mesos";
            description = "Domain of the names in the format of mesos-dns (`web-shop.marathon.mesos`), or `\"off\"`.";
          };
        };
      };
    };
  };
}
