{ drover, nixpkgs, ... }:
drover.lib.mkCluster {
  name = "site";
  hardware = _: ./hardware.nix;
  appliedBy = "n1";
  machines.n1 = ./roles.nix;

  pkgs = import nixpkgs {
    system = "x86_64-linux";
    config.allowUnfree = true;
    overlays = [ (_: prev: { memcached = prev.memcached.overrideAttrs { doCheck = false; }; }) ];
  };

  apps.services.drover.apps."/cache".nixos = {
    services.memcached = { enable = true; listen = "0.0.0.0"; };
    system.stateVersion = "26.11";
  };
}
