# Checks of the functions in `drover.lib`, which build nothing. They evaluate systems, so they are among the flake's `systemChecks`.
{ pkgs, functions }:
let
  inherit (pkgs) lib;

  passes = name: pkgs.writeText "drover-${name}" "passed";
  isEqual = found: expected: lib.assertMsg (found == expected) "found ${builtins.toJSON found}\nexpected ${builtins.toJSON expected}";
  fails = value: !(builtins.tryEval value).success;

  # Each of the overlay, the special argument and the secret store would break this module, or change its system, if it were missing.
  apps =
    { config, ... }:
    {
      services.drover.apply.owner = "site";
      services.drover.secrets.key.file = config.vault.path;
      services.drover.apps.a.nixos =
        { inputs, pkgs, ... }:
        {
          imports = [ inputs.module ];
          environment.etc.motd.text = pkgs.greeting;
        };
    };
  overlay = _: _: { greeting = "hello"; };
  specialArgs.inputs.module.system.stateVersion = "26.05";
  vault.options.vault.path = lib.mkOption { default = "/run/vault/key"; };

  clusterWith =
    more:
    functions.mkCluster (
      {
        name = "site";
        inherit apps pkgs specialArgs;
        appliedBy = "a";
        machines.a = {
          imports = [
            ../scenarios/one-machine.nix
            vault
          ];
          services.drover.settings.master.acme.contact = "ops@example.org";
          services.drover.backups = {
            repository = "/mnt/backups";
            keyFile = "/run/vault/recovery.key";
          };
        };
        machines.b = ../scenarios/agent-only.nix;
        # As NixOS' installer writes it, and with an overlay as in the modules for special hardware.
        hardware = _: {
          imports = [ ../../examples/nixos/hardware.nix ];
          networking.hostName = "nixos";
          nixpkgs.hostPlatform = lib.mkDefault pkgs.stdenv.hostPlatform.system;
          nixpkgs.overlays = [ overlay ];
        };
      }
      // more
    );
in
{
  cluster-builds-the-same =
    let
      cluster = clusterWith { };
      inherit (cluster.nixosConfigurations) a b;
      inherit (cluster.test.nodes.a.services.drover) backups settings;
      file = a.config.system.build.droverApps.drvPath;
    in
    assert isEqual cluster.appsFile.drvPath file;
    assert isEqual cluster.test.nodes.a.system.build.droverApps.drvPath file;
    assert lib.hasInfix (builtins.unsafeDiscardStringContext "--push --owner site -f ${cluster.appsFile}") cluster.deploy.text;
    assert isEqual (map (machine: machine.config.networking.hostName) [ a b ]) [ "a" "b" ];
    assert isEqual b.config.services.drover.apps { };
    assert a.config.services.drover.backups.repository != null && isEqual [ backups.repository settings.master.acme ] [ null null ];
    builtins.seq cluster.test.drvPath (passes "cluster-builds-the-same");

  cluster-mistakes =
    let
      other = if pkgs.stdenv.hostPlatform.isx86_64 then "aarch64-linux" else "x86_64-linux";
      foreign = (clusterWith { hardware = _: { nixpkgs.hostPlatform = other; }; }).nixosConfigurations.b.config;
    in
    assert fails (clusterWith { appliedBy = "c"; });
    assert lib.any (entry: !entry.assertion && lib.hasInfix "Set `nixpkgs.pkgs = nixpkgs.legacyPackages.${other}`" entry.message) foreign.assertions;
    # The machine's assertions stop a deployment too: here, it has no root file system.
    assert fails (clusterWith { apps = { }; hardware = _: { system.stateVersion = "26.05"; }; }).deploy.drvPath;
    passes "cluster-mistakes";

  apps-file =
    let
      arguments = {
        inherit specialArgs;
        pkgs = pkgs.extend overlay;
        modules = [ apps ];
      };
      file = functions.appsFile arguments;
      # As in earlier releases.
      plain = functions.deployApp {
        inherit (pkgs.stdenv.hostPlatform) system;
        modules = [
          {
            nixpkgs.config.allowUnfree = true;
            services.drover.apply.owner = "site";
          }
        ];
      };
    in
    assert isEqual file.drvPath (clusterWith { }).appsFile.drvPath;
    assert isEqual file.owner "site";
    assert lib.hasPrefix builtins.storeDir plain.program;
    assert fails (functions.deployApp (arguments // { modules = [ ]; }));
    passes "apps-file";
}
