{ drover, impermanence, nixpkgs, ... }:
drover.lib.mkCluster {
  name = "site";
  pkgs = nixpkgs.legacyPackages.x86_64-linux;
  appliedBy = "n1";
  machines.n1 = ./roles.nix;
  apps = { };

  hardware = _: {
    imports = [ ./hardware.nix impermanence.nixosModules.impermanence ];
    fileSystems."/persist" = { device = "/dev/vda2"; fsType = "xfs"; neededForBoot = true; };

    environment.persistence."/persist".files = [ "/etc/machine-id" ];
    environment.persistence."/persist".directories = [
      "/var/lib/drover"
      "/var/lib/droverd"
      "/var/lib/nixos"
      "/var/log/journal"
      { directory = "/var/lib/drover-apply"; mode = "0700"; }
      { directory = "/var/lib/private"; mode = "0700"; }
    ];
  };
}
