# expect: keyFile
{ pkgs, ... }:
{
  imports = [ ./one-machine.nix ];

  services.drover.backups = {
    repository = "/mnt/backups";
    keyFile = "${pkgs.writeText "recovery.key" "secret"}";
  };
}
