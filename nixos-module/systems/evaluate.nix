# Evaluates NixOS modules as a system that drover boots as a task (docs/reference/systems.md). `config.system.build.toplevel` of the result
# is the value of `system` in a definition.
{
  # Its packages, and the nixpkgs of its NixOS.
  pkgs,
  modules,
  specialArgs ? { },
  # A part of the name of its store path.
  name,
  # The path of the option with the modules. Messages begin with it.
  prefix ? [ ],
  # The options of its app or job, for `mistakes.nix`.
  task ? { },
  # The services that jobs run. Their timers are left out.
  servicesOfJobs ? [ ],
}:
let
  inherit (pkgs) lib;

  label = if prefix == [ ] then name else lib.showOption prefix;

  own =
    { config, ... }:
    {
      _file = ./evaluate.nix;

      # Otherwise they would look like those of the machine.
      options.assertions = lib.mkOption { apply = map (entry: entry // { message = "${label}: ${entry.message}"; }); };
      options.warnings = lib.mkOption { apply = map (message: "${label}: ${message}"); };

      config = {
        nixpkgs = { inherit pkgs; };
        system.name = lib.mkDefault (lib.strings.sanitizeDerivationName (lib.removePrefix "/" name));
        systemd.suppressedSystemUnits = lib.catAttrs "name" (lib.concatMap ((import ./timers.nix).of config) servicesOfJobs);
      };
    };
in
import (pkgs.path + "/nixos/lib/eval-config.nix") {
  inherit lib prefix specialArgs;
  system = null;
  modulesLocation = null;
  modules = modules ++ [
    own
    ./profile.nix
    (import ./mistakes.nix task)
  ];
}
