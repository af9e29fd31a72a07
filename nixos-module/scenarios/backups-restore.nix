# The machine of `backups.nix` after the loss of its disk. It restores the cluster instead of creating one.
{
  imports = [ ./backups.nix ];

  services.drover.backups.restore = true;
}
