# expect: keyFile: must be set
{
  imports = [ ./one-machine.nix ];

  services.drover.backups.repository = "/mnt/backups";
}
