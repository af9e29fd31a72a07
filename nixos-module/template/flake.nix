{
  description = "Three machines with their apps and jobs";

  inputs = {
    nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.11";
    drover.url = "github:drover/drover";
    drover.inputs.nixpkgs.follows = "nixpkgs";
  };

  outputs =
    { nixpkgs, drover, ... }:
    let
      inherit (nixpkgs) lib;
      machines = import ./machines.nix;
    in
    {
      nixosConfigurations = lib.mapAttrs (
        name: machine:
        lib.nixosSystem {
          system = "x86_64-linux";
          modules = [
            drover.nixosModules.default
            machine
            # The machine's own configuration from /etc/nixos: disks, boot loader, accounts.
            ./hosts/${name}/configuration.nix
            { networking.hostName = lib.mkForce name; }
          ];
        }
      ) machines;

      # `nix run .#deploy` changes the apps and jobs without a switch. It needs DROVER_ADDR and an administrator's DROVER_API_TOKEN_FILE.
      apps.x86_64-linux.deploy = drover.lib.deployApp {
        system = "x86_64-linux";
        modules = [ ./apps.nix ];
      };

      # A test with virtual machines that have the same roles. `nix flake check` runs it.
      checks.x86_64-linux.cluster = drover.lib.testCluster {
        pkgs = nixpkgs.legacyPackages.x86_64-linux;
        name = "cluster";
        nodes = machines;
        testScript = ''
          start_cluster()

          visit = "curl --fail --header 'Host: web.example.org' http://localhost/"

          with subtest("the app runs on two machines, and is reachable from outside and by its name"):
              tasks = wait_running("/web", 2)
              t.assertEqual(len({task["node"] for task in tasks}), 2)
              n1.wait_until_succeeds(visit, timeout=60)
              n2.wait_until_succeeds("getent hosts web.drover.internal", timeout=60)

          with subtest("the job works"):
              n1.succeed("drover jobs run backup --wait")

          with subtest("the app survives the loss of a machine that has an instance"):
              lost = [machine_of(task) for task in tasks if task["node"] != "n1"][0]
              cut_power(lost)
              wait_node(lost, "unreachable")
              eventually("two instances run on the others", lambda: len([task for task in running("/web") if task["node"] != lost.name]) == 2)
              n1.wait_until_succeeds(visit, timeout=60)
        '';
      };
    };
}
