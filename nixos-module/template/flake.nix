{
  description = "Three machines with their apps and jobs";

  inputs = {
    nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.11";
    drover.url = "github:drover/drover";
    drover.inputs.nixpkgs.follows = "nixpkgs";
  };

  outputs =
    { nixpkgs, drover, ... }@inputs:
    let
      cluster = drover.lib.mkCluster {
        # The owner of the apps and jobs in the cluster.
        name = "site";
        # Overlays and settings such as `config.allowUnfree` belong here.
        pkgs = import nixpkgs { system = "x86_64-linux"; };
        inherit (nixpkgs.lib) nixosSystem;
        specialArgs = { inherit inputs; };

        machines = import ./machines.nix;
        # Each machine's own configuration from /etc/nixos: disks, boot loader, accounts. The test leaves it out.
        hardware = name: ./hosts/${name}/configuration.nix;

        apps = ./apps.nix;
        appliedBy = "n1";

        test.testScript = builtins.readFile ./test.py;
      };
    in
    {
      inherit (cluster) nixosConfigurations;

      packages.x86_64-linux = {
        # `nix run .#deploy` changes the apps and jobs without a switch.
        inherit (cluster) deploy;
        # `nix shell .#drover` gives you the client, in the version of the machines.
        drover = cluster.nixosConfigurations.n1.config.services.drover.package;
      };

      # `nix flake check` runs the machines as virtual machines.
      checks.x86_64-linux.cluster = cluster.test;
    };
}
