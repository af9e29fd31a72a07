# The cluster network, and the certificates of routed host names. `machine.nix` has the programs, the links and the rules of the firewall.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) types;

  cfg = config.services.drover;

  mkSetting =
    type: description:
    lib.mkOption {
      type = types.nullOr type;
      default = null;
      inherit description;
    };

  dnsZone = types.submodule {
    options = {
      provider = lib.mkOption {
        type = types.nonEmptyStr;
        example = "hetzner";
        description = "Code of the DNS provider, from `lego dnshelp`.";
      };
      environment_file = mkSetting types.externalPath ''
        File with the provider's variables, as `NAME=VALUE`. The user `drover` must be able to read it on every master.
      '';
      resolvers = mkSetting (types.listOf types.nonEmptyStr) "Name servers that lego asks. If `null`, they are those of the machine.";
      program = lib.mkOption {
        type = types.path;
        default = lib.getExe pkgs.lego;
        defaultText = lib.literalExpression "lib.getExe pkgs.lego";
        description = "The program lego, of version 4 or 5.";
      };
      arguments = mkSetting (types.listOf types.nonEmptyStr) "Further options of lego.";
    };
  };

  acme = types.submodule {
    options = {
      contact = lib.mkOption {
        type = types.strMatching "[^@]+@[^@]+";
        example = "ops@example.org";
        description = "Mail address for the account at the authority. Setting it accepts the authority's terms of service.";
      };
      directory = mkSetting types.nonEmptyStr "URL of the authority's directory. If `null`, it is that of Let's Encrypt.";
      trust = mkSetting types.path "PEM file with the certificates by which the masters trust a private authority.";
      dns = mkSetting (types.attrsOf dnsZone) ''
        Zones such as `"example.org"`, whose names get their challenge in the DNS. Wildcards and private names need that.
      '';
    };
  };
in
{
  options.services.drover = {
    agent.network = {
      enable = lib.mkOption {
        type = types.bool;
        default = true;
        description = ''
          Whether this machine runs tasks on the cluster network. Its links and routes are only made once a definition uses that network.
        '';
      };

      openFirewall = lib.mkOption {
        type = types.bool;
        default = true;
        description = ''
          Whether to open WireGuard's UDP port, {option}`services.drover.settings.master.network.port`. WireGuard responds only to the
          other nodes of the cluster.
        '';
      };
    };

    settings = lib.mkOption {
      type = types.submodule {
        options = {
          master.network = {
            range = mkSetting (types.strMatching "[0-9.]+/[0-9]+") ''
              Addresses of the cluster network, which no node may use otherwise. If `null`, they are `10.208.0.0/12`.
            '';
            node_prefix = mkSetting (types.ints.between 20 28) "Length of the prefix of each node's subnet. If `null`, it is 23.";
            transport = mkSetting (types.enum [
              "wireguard"
              "routes"
            ]) "How packets get from node to node. `routes` does not encrypt them. If `null`, it is `wireguard`.";
            port = mkSetting types.port ''
              WireGuard's UDP port on every node. If `null`, it is 7072. Set it on agents too, because their firewall opens it.
            '';
            mtu = mkSetting (types.ints.between 576 9000) "MTU of the tasks' links. If `null`, each node derives it from its routes.";
          };

          master.acme = mkSetting acme "With a `contact`, every host name in the `routes` of apps gets a certificate by ACME.";

          agent.network.endpoint = mkSetting types.nonEmptyStr ''
            `IP` or `IP:PORT` at which other nodes reach the WireGuard of this machine, if it is behind NAT.
          '';
        };
      };
    };
  };

  config = lib.mkIf (cfg.enable && cfg.agent.enable && !cfg.agent.network.enable) {
    services.drover.settings.agent.network.enable = false;
  };
}
