# The XFS in a file that gives the volumes of a node reflinks.
{ config, lib, ... }:
let
  inherit (lib) types;

  cfg = config.services.drover;
in
{
  options.services.drover.agent.volumeFile = lib.mkOption {
    type = types.nullOr (types.strMatching "[0-9]+(\\.[0-9]+)?[MGT]");
    default = null;
    example = "100G";
    description = ''
      Size of an XFS file system in {file}`/var/lib/droverd/volumes.xfs`, which gives the volumes of this machine reflinks. No file is
      made if the volumes are on XFS or Btrfs already. A larger size enlarges the file; it cannot shrink, and it stays in use if you
      remove this option. Existing volumes are copied into it at the next boot, or at a switch of a drained node. A switch stops no
      task for that: {file}`droverd-volume-file.service` fails instead.
    '';
  };

  config.assertions = lib.optionals cfg.enable [
    {
      assertion = cfg.agent.volumeFile != null -> cfg.agent.enable;
      message = "services.drover.agent.volumeFile needs services.drover.agent.enable.";
    }
  ];
}
