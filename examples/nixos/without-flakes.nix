# `drover` and `nixpkgs` are the directories of their sources.
{ drover, nixpkgs }:
(import "${drover}/nixos-module/lib").mkCluster {
  name = "site";
  pkgs = import nixpkgs { system = "x86_64-linux"; };
  machines.n1 = ./roles.nix;
  hardware = _: ./hardware.nix;
  apps.services.drover.jobs.hello.script = "echo hello";
  appliedBy = "n1";
}
