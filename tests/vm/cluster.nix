# Builds NixOS VM tests of drover clusters, for `lib.testCluster` of the flake and for the tests in this directory.
{ lib }:
{
  # A test whose `nodes` declare a complete cluster. Its script can also use `start_cluster()` and `switch()`.
  declared =
    {
      # Test machines have no access to a binary cache. Whether each machine contains the programs of all apps and jobs instead, and not
      # only of those that it declares.
      binaryCache ? false,
      # Name -> value, for the secrets that machines declare with a `file`. The others among them get a random value.
      secrets ? { },
      # Name -> archive, because test machines reach no registry either.
      images ? { },
      ...
    }@test:
    {
      imports = [
        (removeAttrs test [
          "binaryCache"
          "images"
          "secrets"
          "testScript"
        ])
      ];

      defaults =
        {
          config,
          nodes,
          pkgs,
          ...
        }:
        {
          services.drover = { inherit images; };
          # For images, and for closures on the masters and in the stores of the nodes.
          virtualisation.diskSize = lib.mkDefault 8192;
          virtualisation.writableStoreUseTmpfs = lib.mkDefault false;
          # `story.py` uses it for requests to the API.
          environment.systemPackages = [ pkgs.curl ];
          system.extraDependencies =
            lib.attrValues config.services.drover.images
            ++ lib.optionals binaryCache (
              lib.concatMap (node: lib.optional node.services.drover.enable node.system.build.droverApps) (lib.attrValues nodes)
            );
          virtualisation.memorySize = lib.mkDefault (if config.services.drover.agent.systems == [ ] then 1024 else 2048);
        };

      testScript =
        { nodes, ... }@machines:
        let
          variable = lib.replaceStrings [ "-" ] [ "_" ];
          # The Python variables of the machines that satisfy `holds`.
          which =
            holds:
            map variable (
              lib.attrNames (
                lib.filterAttrs (_: node: node.services.drover.enable && holds node.services.drover) nodes
              )
            );
          founders = which (drover: drover.master.clusterInit);
          # The machine, the role and the file for each secret that a machine waits for.
          identities = lib.concatLists (
            lib.mapAttrsToList (
              name: node:
              let
                cfg = node.services.drover;
                files = {
                  authority = cfg.master.authorityFile;
                  master = cfg.master.join.tokenFile or null;
                  agent = cfg.agent.join.tokenFile or null;
                };
              in
              lib.mapAttrsToList (role: file: {
                machine = variable name;
                name = role;
                inherit file;
              }) (lib.filterAttrs (_: file: cfg.enable && file != null) files)
            ) nodes
          );
          # The value of services.drover in each configuration that a machine can have.
          configurations = lib.concatLists (
            lib.mapAttrsToList (
              name: node:
              map (each: { inherit name; } // each.services.drover) ([ node ] ++ lib.catAttrs "configuration" (lib.attrValues node.specialisation))
            ) nodes
          );
          pathOf = name: "/${lib.removePrefix "/" name}";
          values = lib.mapAttrs' (name: lib.nameValuePair (pathOf name)) secrets;
          files = lib.concatMap (
            cfg:
            lib.mapAttrsToList (name: secret: {
              machine = variable cfg.name;
              name = pathOf name;
              inherit (secret) file;
            }) (lib.filterAttrs (_: secret: cfg.enable && cfg.apply.enable && secret.file != null) cfg.secrets)
          ) configurations;
          unknown = lib.subtractLists (lib.catAttrs "name" files) (lib.attrNames values);
          pulled = lib.filter (image: lib.isString image && !lib.hasPrefix "/" image) (
            lib.concatMap (cfg: lib.subtractLists (lib.attrNames cfg.images) ((import ../../nixos-module/apps/images.nix).declaredBy cfg)) configurations
          );
          systems = lib.concatMap (
            node: (import ../../nixos-module/systems/declared.nix).grantsOf { inherit (node.services.drover) apps; }
          ) (lib.filter (node: node.services.drover.enable && node.services.drover.apply.enable) (lib.attrValues nodes));
          conflicts = import ./owners.nix (
            lib.mapAttrsToList (name: node: {
              inherit name;
              owner = if node.services.drover.apply.owner == null then name else node.services.drover.apply.owner;
              options = node.system.build.droverOptions;
              build = builtins.unsafeDiscardStringContext node.system.build.droverApps.drvPath;
            }) (lib.filterAttrs (_: node: node.services.drover.enable && node.services.drover.apply.enable) nodes)
          );
        in
        if lib.length founders != 1 then
          throw "exactly one node must have services.drover.master.clusterInit, but ${toString (lib.length founders)} have it"
        else if conflicts != [ ] then
          throw (lib.concatLines conflicts)
        else if unknown != [ ] then
          throw "`secrets` has ${toString unknown}, which no machine that applies its apps declares with services.drover.secrets.NAME.file"
        else
          lib.warnIf (pulled != [ ]) "the machines of a test reach no registry; give `images` an archive for ${toString (lib.unique pulled)}" (
            (import ./prelude.nix).ofDeclared {
              masters = which (drover: drover.master.enable);
              agents = which (drover: drover.agent.enable);
              founder = lib.head founders;
              files = lib.unique files;
              inherit identities systems values;
            }
          )
          + (if lib.isFunction test.testScript then test.testScript machines else test.testScript);
    };
}
