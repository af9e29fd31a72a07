{ drover, nixpkgs, ... }@inputs:
drover.lib.mkCluster {
  name = "site";
  pkgs = nixpkgs.legacyPackages.x86_64-linux;
  hardware = _: ./hardware.nix;
  appliedBy = "n1";
  machines.n1 = ./roles.nix;

  specialArgs = { inherit inputs; };

  apps.services.drover.apps."/shop".nixos = { inputs, ... }: {
    imports = [ inputs.self.nixosModules.shop ];
    system.stateVersion = "26.11";
  };
}
