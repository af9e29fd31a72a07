# The machines of a cluster, the program that deploys its apps, and its test. The last two are derived from the machines, so that all three
# build the same programs and systems.
{
  # The owner of the apps and jobs in the cluster.
  name,
  pkgs,
  # Evaluates a machine. That of nixpkgs' flake also gives the machine its version, and that nixpkgs in its registry.
  nixosSystem ? arguments: import (pkgs.path + "/nixos/lib/eval-config.nix") ({ inherit (pkgs) lib; system = null; } // arguments),
  # Further arguments of the modules of the machines and of the apps' systems.
  specialArgs ? { },
  # Host name -> module.
  machines,
  # Host name -> the module with what a virtual machine cannot use, such as disks.
  hardware ? _: { },
  # The module with the apps and jobs, and the machine that imports and applies it.
  apps,
  appliedBy,
  # Further arguments of `testCluster`.
  test ? { },
}:
let
  inherit (pkgs) lib;

  withoutHardware = lib.mapAttrs (host: machine: {
    _file = "the machine ${host} of drover.lib.mkCluster";
    imports = [
      ../.
      machine
    ]
    ++ lib.optionals (host == appliedBy) [
      apps
      {
        # Also without any app, so that a switch removes the last one.
        services.drover.apply.enable = true;
        services.drover.apply.owner = lib.mkDefault name;
      }
    ];
    # NixOS' installer calls every machine "nixos".
    networking.hostName = lib.mkForce host;
    # These two belong to one nixpkgs, and a system can have another.
    services.drover.nixosSpecialArgs = removeAttrs specialArgs [ "lib" "pkgs" ];
  }) machines;

  modules = lib.mapAttrs (host: module: { imports = [ module (hardware host) ]; }) withoutHardware;

  withPackages =
    { config, options, ... }:
    let
      wanted = config.nixpkgs.hostPlatform.system;
      given = config.nixpkgs.pkgs.stdenv.hostPlatform.system;
    in
    {
      nixpkgs.pkgs = lib.mkDefault pkgs;
      # NixOS would ignore the platform.
      assertions = [
        {
          assertion = options.nixpkgs.hostPlatform.isDefined -> wanted == given;
          message = "${config.networking.hostName} is ${wanted}, but its packages are for ${given}. Set `nixpkgs.pkgs = nixpkgs.legacyPackages.${wanted}` in its module.";
        }
      ];
    };

  nixosConfigurations = lib.mapAttrs (
    _: module:
    nixosSystem {
      inherit specialArgs;
      modules = [
        module
        withPackages
      ];
    }
  ) modules;

  # A test can have a network, and must not reach the real authority or the real backups. `lib.mkForce` overrides this.
  off = lib.mkOverride 75;
  virtual = host: module: {
    imports = [ module ];
    # These include the overlays of the machine's own modules.
    _module.args.pkgs = lib.mkForce nixosConfigurations.${host}.pkgs;
    services.drover.settings.master.acme = off null;
    services.drover.backups = lib.mapAttrs (_: off) {
      repository = null;
      environmentFile = null;
      keyFile = null;
      restore = false;
      rehearsal = false;
      sealed = false;
    };
  };
in
assert lib.assertMsg (machines ? ${appliedBy})
  "drover.lib.mkCluster: `appliedBy` is \"${appliedBy}\", but it must be one of `machines`: ${toString (lib.attrNames machines)}";
{
  inherit modules nixosConfigurations;
  inherit (import ./deploy.nix nixosConfigurations.${appliedBy}) appsFile deploy;

  test = import ./test.nix (
    {
      inherit name pkgs;
      testScript = "start_cluster()";
    }
    // test
    // {
      imports = test.imports or [ ] ++ [
        {
          node = {
            inherit specialArgs;
            pkgsReadOnly = false;
          };
          nodes = lib.mapAttrs virtual withoutHardware;
        }
      ];
    }
  );
}
