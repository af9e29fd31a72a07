# Runs the scenarios of the lab as NixOS VM tests, on machines with services.drover. The tests `nixos-*.nix` are about NixOS itself.
#
# The first line of a scenario describes its machines (see `lab/scenarios.py`). The nodes have the same settings as those of the lab
# (`node/`).
#
# `runTest` is `pkgs.testers.runNixOSTest` with the module services.drover on every node.
{
  lib,
  pkgs,
  runTest,
}:
let
  inherit (import ./cluster.nix { inherit lib; }) declared;

  # "# nodes: masters=3 agents=3 vm=false" -> { masters = "3"; agents = "3"; vm = "false"; }
  headerOf =
    file:
    let
      first = lib.head (lib.splitString "\n" (builtins.readFile file));
      words = lib.splitString " " (lib.removePrefix "# nodes: " first);
      pair = word: builtins.match "([a-z]+)=([a-z0-9]+)" word;
    in
    if !lib.hasPrefix "# nodes: " first || lib.any (word: pair word == null) words then
      throw "${toString file}: the first line must look like `# nodes: masters=3 agents=3 vm=false`"
    else
      lib.listToAttrs (
        map (word: lib.nameValuePair (lib.elemAt (pair word) 0) (lib.elemAt (pair word) 1)) words
      );

  shapeOf =
    file:
    let
      header = headerOf file;
      masterCount = lib.toInt header.masters;
      agentCount = lib.toInt header.agents;
      names = map (number: "n${toString number}") (lib.range 1 (masterCount + agentCount));
    in
    {
      key = "${header.masters}-${header.agents}";
      inherit names;
      masters = lib.take masterCount names;
      # If there are no machines for agents, the masters are also agents.
      agents = if agentCount == 0 then names else lib.drop masterCount names;
      # The scenario starts `droverd standalone`, which has no configuration.
      isStandalone = agentCount == 0;
    };

  nodeOf = shape: name: {
    imports = [
      (import ./nixos/test-node.nix {
        inherit name;
        inherit (shape) masters agents;
      })
    ];
    environment.etc."drover/drover.toml" = {
      enable = !shape.isStandalone;
      # With a mode it is a file instead of a link to the store, so that scenarios can change it.
      mode = "0644";
    };
    virtualisation.memorySize = 1024;
  };

  # Scenarios with the same number of masters and agents share their machines, because evaluating a machine takes much time and memory.
  machinesOf = lib.mapAttrs (
    _: files:
    let
      shape = shapeOf (lib.head files);
    in
    (runTest {
      name = "drover-machines-${shape.key}";
      nodes = lib.genAttrs shape.names (nodeOf shape);
      testScript = "";
    }).config.nodes
  ) (lib.groupBy (file: (shapeOf file).key) scenarios);

  scenarioTest =
    file:
    let
      shape = shapeOf file;
    in
    runTest {
      name = "drover-${lib.removeSuffix ".py" (baseNameOf file)}";
      meta.maintainers = [ ];

      # `nodes` contains evaluated machines, not modules.
      node.type = lib.types.raw;
      nodes = machinesOf.${shape.key};

      # The time limit of the scenario, and the time to boot its machines.
      globalTimeout = lib.toInt ((headerOf file).timeout or "300") + 600;

      testScript = (import ./prelude.nix).ofScenario shape.masters shape.agents + builtins.readFile file;
    };

  filesOf =
    directory: pattern:
    map (name: directory + "/${name}") (
      lib.filter (name: builtins.match pattern name != null) (
        lib.attrNames (builtins.readDir directory)
      )
    );
  # The scenarios that need nothing of the lab. `scripts.py` writes this list, and `tests/lint` fails if it is outdated.
  scenarios = map (name: ./scenarios + "/${name}.py") (
    lib.splitString "\n" (lib.fileContents ./exported.txt)
  );
  nixosTest = file: runTest (declared (lib.toFunction (import file) { inherit pkgs; }));
  named =
    suffix: make: file:
    lib.nameValuePair "vm-${lib.removeSuffix suffix (baseNameOf file)}" (make file);
in
lib.listToAttrs (
  map (named ".py" scenarioTest) scenarios
  ++ map (named ".nix" nixosTest) (
    filesOf ./. "nixos-.*\\.nix" ++ filesOf ../../nixos-module/scenarios/tests ".*\\.nix"
  )
)
