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

      # The machines and the test in the template for `nix flake init`.
      templateTest =
        _:
        ((import ./nixos-module/template/flake.nix).outputs {
          inherit nixpkgs;
          drover = self;
        }).checks.x86_64-linux.cluster;
      templateChecksOf =
        pkgs:
        lib.mapAttrs' (name: machine: {
          name = "template-${name}";
          value = withoutConfiguration (
            _:
            (lib.nixosSystem {
              modules = [
                self.nixosModules.default
                machine
                {
                  # Replaces the machine's own configuration.
                  nixpkgs = { inherit pkgs; };
                  networking.hostName = name;
                  boot.loader.grub.enable = false;
                  fileSystems."/" = {
                    device = "none";
                    fsType = "tmpfs";
                  };
                  system.stateVersion = lib.trivial.release;
                }
              ];
            }).config.system.build.toplevel
          );
        }) (import ./nixos-module/template/machines.nix)
        // {
          template-apps = withoutConfiguration (
            _:
            self.lib.appsFile {
              system = "x86_64-linux";
              modules = [ ./nixos-module/template/apps.nix ];
            }
          );
        };

      smallVmTests = [
        "vm-bad-deploy"
        "vm-nixos-apps"
        "vm-nixos-edge"
        "vm-nixos-switch"
      ];
      vmTestsOf =
        pkgs:
        import ./tests/vm {
          inherit lib pkgs;
          runTest =
            test:
            pkgs.testers.runNixOSTest {
              imports = [ test ];
              defaults.imports = [ self.nixosModules.default ];
            };
        }
        // lib.optionalAttrs (pkgs.stdenv.hostPlatform.system == "x86_64-linux") {
          vm-template = templateTest { };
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
        };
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

      # docs/reference/nixos.md describes these functions.
      lib = {
        # A NixOS VM test of a cluster. Its arguments are { pkgs, name, nodes, testScript, … }.
        testCluster =
          { pkgs, ... }@test:
          pkgs.testers.runNixOSTest {
            imports = [
              ((import ./tests/vm/cluster.nix { inherit lib; }).declared (removeAttrs test [ "pkgs" ]))
            ];
            defaults.imports = [ self.nixosModules.default ];
          };

        # A value for `system` in a definition: NixOS with these modules, as the option `nixos` builds it.
        buildSystem =
          {
            pkgs,
            modules,
            name ? "drover",
          }:
          (import ./nixos-module/systems/evaluate.nix { inherit modules name pkgs; }).config.system.build.toplevel;

        # An app of a flake that pushes and applies `appsFile`. It passes its arguments to `drover apply`.
        deployApp =
          { system, modules }:
          let
            file = self.lib.appsFile { inherit system modules; };
            script = nixpkgs.legacyPackages.${system}.writeShellScript "deploy" ''
              exec ${self.packages.${system}.drover}/bin/drover apply --push --owner ${file.owner} -f ${file} "$@"
            '';
          in
          assert lib.assertMsg (file.owner != null && file.owner != "nixos") "drover.lib.deployApp needs services.drover.apply.owner in its modules";
          {
            type = "app";
            program = "${script}";
            meta.description = "Deploy the apps and jobs";
          };

        # A file for `drover apply` with the apps and jobs that modules declare in services.drover. It needs no machine.
        appsFile =
          { system, modules }:
          let
            inherit
              (lib.nixosSystem {
                inherit system;
                modules = [
                  self.nixosModules.default
                  {
                    boot.isContainer = true;
                    services.drover.enable = true;
                    services.drover.master.enable = true;
                    system.stateVersion = lib.trivial.release;
                  }
                ]
                ++ modules;
              })
              config
              ;
            failed = lib.filter (entry: !entry.assertion) config.assertions;
          in
          if failed == [ ] then
            config.system.build.droverApps // { inherit (config.services.drover.apply) owner; }
          else
            throw (lib.concatMapStringsSep "\n" (entry: entry.message) failed);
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
        }
        // lib.optionalAttrs (pkgs.stdenv.hostPlatform.system == "x86_64-linux") (templateChecksOf pkgs)
        // import ./nixos-module/checks.nix {
          inherit lib pkgs;
          droverModule = self.nixosModules.default;
        }
        # The VM tests with three machines at most, and without systems.
        // lib.genAttrs (lib.intersectLists smallVmTests (lib.attrNames (vmTestsOf pkgs))) (
          name: withoutConfiguration (_: (vmTestsOf pkgs).${name})
        )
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
