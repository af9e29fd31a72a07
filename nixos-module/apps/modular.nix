# Makes each app a modular service of nixpkgs, as `system.services.NAME` is one. `render-service.nix` converts what such a service sets.
# The files of nixpkgs that define these services are no stable interface, so only this file uses them.
{
  config,
  lib,
  pkgs,
  # The options that apps share with services of NixOS.
  service,
}:
let
  portable = pkgs.path + "/lib/services/lib.nix";
  # Services put more than dependencies into their part for systemd: ghostunnel gets its keys only there.
  forSystemd = pkgs.path + "/nixos/modules/system/service/systemd/service.nix";
  isSupported = builtins.pathExists portable;
  services = import portable { inherit lib; };

  manager =
    { name, ... }:
    let
      directory = "/etc/system-services/${lib.replaceStrings [ "/" ] [ "-" ] (lib.removePrefix "/" name)}";
    in
    {
      options.configData = lib.mkOption {
        type = lib.types.lazyAttrsOf (lib.types.submodule ({ config, ... }: { path = "${directory}/${config.name}"; }));
      };
      # Most apps name their program otherwise.
      config.process.argv = lib.mkOptionDefault [ ];
    };

  # `systemd.service` is a module, which NixOS would evaluate as a part of `systemd.services`.
  unitOf =
    name: app:
    (lib.evalModules {
      modules = [
        app.systemd.services.""
        {
          options = { inherit (service.options) environment path preStart serviceConfig; };
          freeformType = lib.types.lazyAttrsOf lib.types.raw;
          config._module.args = { inherit name; };
        }
      ];
    }).config;
in
{
  # The type of an app with the options of this module.
  typeWith =
    module:
    if isSupported then
      (services.configure {
        serviceManagerPkgs = pkgs;
        extraRootModules = [
          module
          forSystemd
          manager
        ];
        extraRootSpecialArgs.systemdPackage = config.systemd.package;
      }).serviceSubmodule
    else
      lib.types.submodule module;

  # The `app` with only options that jobs have too, and the `faults`, `assertions` and `warnings` of its service.
  convert =
    name: app:
    let
      path = [
        "services"
        "drover"
        "apps"
        name
      ];
      # Services below it are rejected.
      own = app // { services = { }; };
    in
    import ./render-service.nix {
      inherit app;
      option = lib.showOption path;
      unit = if app.process.argv or [ ] == [ ] then { } else unitOf name app;
    }
    // {
      assertions = lib.optionals isSupported (services.getAssertions path own);
      warnings = lib.optionals isSupported (services.getWarnings path own);
    };
}
