{
  description = "drover, the init and cron of a cluster of systemd machines";

  inputs.nixpkgs.url = "github:NixOS/nixpkgs/nixos-unstable";

  outputs =
    { self, nixpkgs }:
    let
      inherit (nixpkgs) lib;

      forEachSystem =
        f:
        lib.genAttrs [
          "x86_64-linux"
          "aarch64-linux"
        ] (system: f (nixpkgs.legacyPackages.${system}.extend self.overlays.default));

      # `nix flake check` keeps each check in memory until its end, and a derivation of NixOS refers to its whole configuration. This one keeps
      # only the paths of what `make` returns, and evaluates that again if another attribute is used.
      withoutConfiguration =
        make:
        let
          keep = derivation: {
            names = lib.attrNames derivation;
            paths = lib.getAttrs [ "drvPath" "name" "outPath" "outputName" "outputs" "system" "type" ] derivation;
          };
          kept = keep (make { });
          again = make { };
        in
        builtins.deepSeq kept (lib.genAttrs kept.names (name: again.${name}) // kept.paths);

      functions = import ./nixos-module/lib;

      # The outputs of the template for `nix flake init`, with a stand-in for the machines' own configurations.
      template =
        _:
        (import ./nixos-module/template/flake.nix).outputs {
          inherit nixpkgs;
          drover.lib.mkCluster = cluster: functions.mkCluster (cluster // { hardware = _: ./examples/nixos/hardware.nix; });
        };
      templateChecks =
        lib.mapAttrs' (name: _: {
          name = "template-${name}";
          value = withoutConfiguration (_: (template { }).nixosConfigurations.${name}.config.system.build.toplevel);
        }) (import ./nixos-module/template/machines.nix)
        // {
          template-apps = withoutConfiguration (_: (template { }).packages.x86_64-linux.deploy);
        };

      vmTestsOf =
        pkgs:
        import ./packaging/tests.nix {
          inherit pkgs;
          inherit (pkgs) drover;
        }
        // lib.optionalAttrs (pkgs.stdenv.hostPlatform.system == "x86_64-linux") {
          vm-template = (template { }).checks.x86_64-linux.cluster;
        };

      # What `appsFile` and `deployApp` have in place of a machine.
      declaring =
        {
          modules,
          pkgs ? null,
          system ? pkgs.stdenv.hostPlatform.system,
          specialArgs ? { },
        }:
        lib.nixosSystem {
          inherit pkgs specialArgs system;
          modules = modules ++ [
            self.nixosModules.default
            {
              boot.isContainer = true;
              services.drover = {
                enable = true;
                master.enable = true;
                apply.push = lib.mkForce true;
                nixosSpecialArgs = specialArgs;
                # Only a machine sets them, and their files may come from modules that only it has.
                secrets = lib.mkForce { };
              };
              system.stateVersion = lib.trivial.release;
            }
          ];
        };
    in
    {
      overlays.default = final: _prev: {
        drover = final.callPackage ./packaging/package.nix { };
      };

      packages = forEachSystem (pkgs: {
        inherit (pkgs) drover;
        default = pkgs.drover;
        book = pkgs.callPackage ./packaging/book.nix { };
      });

      # Every VM test: `nix build .#vmTests.vm-NAME`. `nix flake check` does not look here; most of them have six machines.
      legacyPackages = forEachSystem (pkgs: {
        vmTests = vmTestsOf pkgs;
        optionsPage = import ./nixos-module/lib/options-page.nix { inherit pkgs; };
        # `nix build .#systemChecks.NAME`. Each evaluates several systems of NixOS.
        systemChecks = import ./nixos-module/systems/checks.nix {
          inherit lib pkgs;
          machine =
            module:
            lib.nixosSystem {
              modules = [
                self.nixosModules.default
                module
                {
                  nixpkgs = { inherit pkgs; };
                  boot.isContainer = true;
                  system.stateVersion = lib.trivial.release;
                }
              ];
            };
        } // import ./nixos-module/lib/checks.nix { inherit pkgs; functions = self.lib; };
      });

      nixosModules = {
        drover = ./nixos-module;
        default = self.nixosModules.drover;
      };

      templates.default = {
        path = ./nixos-module/template;
        description = "Three machines of a drover cluster, with an app, a job and a test";
      };

      # Six virtual machines with a Python prompt: `test_script()` runs the demonstration, `n1.shell_interact()` opens a shell.
      apps = forEachSystem (pkgs: {
        try = {
          type = "app";
          program = lib.getExe' (vmTestsOf pkgs).vm-nixos-try.driverInteractive "nixos-test-driver";
          meta.description = "A cluster of virtual machines to try drover on";
        };
      });

      # docs/reference/nixos-functions.md describes these functions.
      lib = functions // {
        appsFile = arguments: (import ./nixos-module/lib/deploy.nix (declaring arguments)).appsFile;

        deployApp =
          arguments:
          let
            inherit (import ./nixos-module/lib/deploy.nix (declaring arguments)) appsFile deploy;
          in
          assert lib.assertMsg (!lib.elem appsFile.owner [ null "nixos" ]) "drover.lib.deployApp needs services.drover.apply.owner in its modules";
          {
            type = "app";
            program = lib.getExe deploy;
            meta.description = "Deploy the apps and jobs";
          };
      };

      checks = forEachSystem (
        pkgs:
        {
          inherit (pkgs) drover;

          # The build fails if an option has no description.
          module-options =
            (pkgs.nixosOptionsDoc {
              options =
                (lib.evalModules {
                  modules = [
                    ./nixos-module
                    {
                      _module.check = false;
                      _module.args = {
                        inherit pkgs;
                        # The documentation needs no values, so an empty configuration is enough.
                        utils = import "${nixpkgs}/nixos/lib/utils.nix" {
                          inherit lib pkgs;
                          config = { };
                        };
                      };
                    }
                  ];
                }).options.services.drover;
            }).optionsCommonMark;

          module-options-page = withoutConfiguration (_: (import ./nixos-module/lib/options-page.nix { inherit pkgs; }).check);
        }
        // lib.optionalAttrs (pkgs.stdenv.hostPlatform.system == "x86_64-linux") templateChecks
        // import ./nixos-module/checks.nix {
          inherit lib pkgs;
          droverModule = self.nixosModules.default;
        }
        // lib.mapAttrs (name: _: withoutConfiguration (_: (vmTestsOf pkgs).${name})) pkgs.drover.tests
      );

      devShells = forEachSystem (pkgs: {
        default = pkgs.mkShell {
          inputsFrom = [ pkgs.drover ];
          packages = [
            pkgs.cargo-deny
            pkgs.clippy
            pkgs.rust-analyzer
            pkgs.rustfmt
            pkgs.python3
          ];
        };
      });

      formatter = forEachSystem (pkgs: pkgs.nixfmt-tree);
    };
}
