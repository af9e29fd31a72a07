{
  description = "drover with other tools for NixOS. docs/guide/nixos-tools.md explains the examples.";

  inputs = {
    nixpkgs.url = "github:NixOS/nixpkgs/nixos-unstable";
    drover.url = "github:drover/drover";
    drover.inputs.nixpkgs.follows = "nixpkgs";
    agenix.url = "github:ryantm/agenix";
    colmena.url = "github:zhaofengli/colmena";
    deploy-rs.url = "github:serokell/deploy-rs";
    impermanence.url = "github:nix-community/impermanence";
    sops-nix.url = "github:Mic92/sops-nix";
  };

  outputs =
    { colmena, deploy-rs, drover, nixpkgs, ... }@inputs:
    let
      inherit (nixpkgs) lib;
      pkgs = nixpkgs.legacyPackages.x86_64-linux;

      clusters = lib.genAttrs [ "agenix" "impermanence" "inputs" "overlay" "sops-nix" ] (name: import ./${name}.nix inputs) // {
        without-flakes = import ./without-flakes.nix { inherit drover nixpkgs; };
      };

      # Evaluates a machine, and checks that it has the apps and the systems that the cluster deploys.
      evaluated =
        cluster: config:
        assert config.system.build.droverApps.drvPath == cluster.appsFile.drvPath;
        config.system.build.toplevel;

      cluster = clusters.inputs;
      inherit (import ./colmena.nix { inherit cluster colmena pkgs; specialArgs = { inherit inputs; }; }) colmenaHive;
      inherit (import ./deploy-rs.nix { inherit cluster deploy-rs; }) deploy;

      derivations =
        lib.mapAttrs (_: cluster: [
          (evaluated cluster cluster.nixosConfigurations.n1.config)
          (evaluated cluster cluster.test.nodes.n1)
          cluster.deploy
          cluster.test
        ]) clusters
        // {
          colmena = [ (evaluated cluster colmenaHive.nodes.n1.config) ];
          deploy-rs = [ deploy.nodes.n1.profiles.system.path ];
        };
    in
    {
      nixosModules.shop.services.nginx.enable = true;

      # `nix flake check` evaluates the examples. It builds none of them.
      checks.x86_64-linux = lib.mapAttrs (
        name: list: pkgs.writeText name (builtins.unsafeDiscardStringContext (lib.concatLines (lib.catAttrs "drvPath" list)))
      ) derivations;
    };
}
