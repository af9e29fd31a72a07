# How a machine gets its identity: it creates a cluster, or joins one with a token.
{ config, lib, ... }:
let
  inherit (lib) types;

  cfg = config.services.drover;
  inherit (import ./types.nix lib) listenAddress;

  joinOption =
    role:
    lib.mkOption {
      default = null;
      description = ''
        How this machine joins an existing cluster as ${if role == "master" then "another master" else "an agent"}. This has no
        effect if the machine has an identity. A machine that joins as a master also becomes an agent, if it has that role and no
        {option}`services.drover.agent.join`. If `null`, run {command}`drover node join --role ${role}` yourself.
      '';
      type = types.nullOr (
        types.submodule {
          options = {
            tokenFile = lib.mkOption {
              type = types.externalPath;
              example = "/run/secrets/drover-${role}-token";
              description = ''
                The file {file}`${role}-token` of {command}`drover cluster secrets`, or one with the token that
                {command}`drover token create --role ${role}` printed. The machine waits until it exists, and does not need it after
                it has joined. It must not be in the Nix store, which every user can read.
              '';
            };
            master = lib.mkOption {
              type = types.either listenAddress (types.listOf listenAddress);
              default = cfg.masters;
              defaultText = lib.literalExpression "config.services.drover.masters";
              example = "n1:7071";
              description = "Address and port of the cluster listener of any master, or of several.";
            };
          };
        }
      );
    };
in
{
  options.services.drover = {
    master = {
      clusterInit = lib.mkOption {
        type = types.bool;
        default = false;
        description = ''
          Whether this machine creates the cluster at its first boot. It becomes the first master and, if
          {option}`services.drover.agent.enable` is set, the first agent. Set this on exactly one machine. It has no effect
          if the machine has an identity. If the machine has lost it, it creates no second cluster while one of
          {option}`services.drover.masters` answers.
        '';
      };

      authorityFile = lib.mkOption {
        type = types.nullOr types.externalPath;
        default = null;
        example = "/run/secrets/drover/authority";
        description = ''
          The file {file}`authority` of {command}`drover cluster secrets`, for {option}`services.drover.master.clusterInit`. The other
          machines can then join with the tokens that were made with it. If `null`, the cluster gets a new authority, and tokens
          can only be created when it runs. The file must not be in the Nix store, which every user can read.
        '';
      };

      join = joinOption "master";
    };

    agent.join = joinOption "agent";
  };

  config.assertions = lib.optionals cfg.enable (
    [
      {
        assertion = cfg.master.clusterInit || cfg.master.join != null -> cfg.master.enable;
        message = ''
          services.drover.master.clusterInit and services.drover.master.join need services.drover.master.enable.
        '';
      }
      {
        assertion = cfg.agent.join != null -> cfg.agent.enable;
        message = "services.drover.agent.join needs services.drover.agent.enable.";
      }
      {
        assertion = !(cfg.master.clusterInit && cfg.master.join != null);
        message = ''
          services.drover.master.clusterInit creates a cluster, and services.drover.master.join joins an existing one.
          Set clusterInit on the first master only.
        '';
      }
      {
        assertion = !(cfg.master.clusterInit && cfg.agent.join != null);
        message = ''
          With services.drover.master.clusterInit the agent of this machine joins the new cluster. Remove
          services.drover.agent.join.
        '';
      }
      {
        assertion = cfg.master.authorityFile != null -> cfg.master.clusterInit;
        message = ''
          services.drover.master.authorityFile is only for the machine with services.drover.master.clusterInit. Other masters need
          services.drover.master.join.tokenFile.
        '';
      }
    ]
    ++
      map
        (role: {
          assertion = cfg.${role}.join != null -> cfg.${role}.join.master != [ ];
          message = "services.drover.${role}.join needs the address of a master. Set services.drover.masters.";
        })
        [
          "master"
          "agent"
        ]
  );
}
