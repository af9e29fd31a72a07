# Where the backups of the cluster go, and how the first master returns from them. `backup-faults.nix` reports the errors in these options.
{ config, lib, ... }:
let
  inherit (lib) types;

  cfg = config.services.drover;
  found = import ./backup-faults.nix cfg;
in
{
  options.services.drover.backups = {
    repository = lib.mkOption {
      type = types.nullOr types.nonEmptyStr;
      default = null;
      example = "s3:https://s3.example.org/shop";
      description = ''
        Destination of the backups of all volumes and of the masters: `s3:…`, `rest:…`, `sftp:…`, or a directory that all nodes have
        mounted; see {file}`docs/reference/backups.md`. Set it on one master. {file}`droverd-backups.service` sends it to the cluster
        at each switch and boot, and tries again until that succeeds; neither waits for it. If `null`, the cluster keeps the
        destination that it has.
      '';
    };

    environmentFile = lib.mkOption {
      type = types.nullOr types.externalPath;
      default = null;
      example = lib.literalExpression ''config.sops.secrets."drover/s3.env".path'';
      description = ''
        File on this machine with the credentials of the destination, as lines such as `AWS_ACCESS_KEY_ID=…`. It must not be in the Nix
        store, which every user can read.
      '';
    };

    keyFile = lib.mkOption {
      type = types.nullOr types.externalPath;
      default = null;
      example = lib.literalExpression ''config.sops.secrets."drover/recovery.key".path'';
      description = ''
        File on this machine with the recovery key, which {command}`drover backups key` prints. It decrypts all backups, and nothing
        can be restored without it after the loss of the masters. It must not be in the Nix store, which every user can read.
      '';
    };

    restore = lib.mkOption {
      type = types.bool;
      default = false;
      description = ''
        Whether the machine with {option}`services.drover.master.clusterInit` restores the cluster from
        {option}`services.drover.backups.repository`, instead of creating an empty one. It has no effect if the machine has an
        identity. The other machines then need new join tokens, and the volumes {command}`drover backups restore --all`; see
        {file}`docs/reference/nixos.md`.
      '';
    };

    rehearsal = lib.mkOption {
      type = types.bool;
      default = false;
      description = ''
        Whether {option}`services.drover.backups.restore` makes a copy for practice, which permanently runs no schedules, sends no
        notices, orders no certificates and writes no backups. Its apps do run, with the secrets of the original.
      '';
    };

    sealed = lib.mkOption {
      type = types.bool;
      default = false;
      description = ''
        Whether no task of that copy reaches anything outside the cluster network, permanently. Tasks that drover cannot limit, such as
        those in the network of their node, do not start. It needs {option}`services.drover.backups.rehearsal`.
      '';
    };
  };

  config = lib.mkIf cfg.enable {
    assertions = map (message: {
      assertion = false;
      inherit message;
    }) found.faults;
    inherit (found) warnings;
  };
}
