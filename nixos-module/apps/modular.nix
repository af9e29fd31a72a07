# Makes an app a modular service of nixpkgs, as `system.services.NAME` is one, if it sets an option of such a service.
# `render-service.nix` converts what the service sets.
#
# The files of nixpkgs that define these services are no stable interface, so only this file uses them, and only for those apps. Imports cannot
# depend on definitions. So each app first has placeholders for the options, and is evaluated again with the real ones if it sets any.
{
  config,
  lib,
  pkgs,
  # The options that apps share with services of NixOS.
  service,
}:
let
  internal =
    file:
    if builtins.pathExists (pkgs.path + file) then
      pkgs.path + file
    else
      throw "An app in services.drover.apps sets an option of modular services, but this nixpkgs has no ${file}. Use `script` or `args`, and `files`.";
  services = import (internal "/lib/services/lib.nix") { inherit lib; };
  # Services put more than dependencies into their part for systemd: ghostunnel gets its keys only there.
  forSystemd = internal "/nixos/modules/system/service/systemd/service.nix";

  # They have no types, so that they accept whatever the real options do.
  placeholders = {
    key = "drover: placeholders for the options of modular services";
    options = lib.mapAttrs (_: lib.mkOption) {
      process = {
        default.argv = [ ];
        description = "As in a modular service of nixpkgs: `process.argv` is the program with its arguments.";
      };
      configData = {
        default = { };
        description = "As in a modular service of nixpkgs: files of each task, each with `text` or `source`.";
      };
      systemd = {
        default = { };
        description = "As in a modular service of nixpkgs: settings of its unit. {file}`docs/reference/nixos.md` lists those that apply.";
      };
      assertions = { default = [ ]; internal = true; };
      meta = { default = { }; internal = true; };
      services = { default = { }; internal = true; };
      warnings = { default = [ ]; internal = true; };
    };
  };

  manager =
    { name, ... }:
    let
      directory = "/etc/system-services/${lib.replaceStrings [ "/" ] [ "-" ] (lib.removePrefix "/" name)}";
    in
    {
      disabledModules = [ { inherit (placeholders) key; } ];
      options.configData = lib.mkOption {
        type = lib.types.lazyAttrsOf (lib.types.submodule ({ config, ... }: { path = "${directory}/${config.name}"; }));
      };
      # An app may only want `configData`, and name its program otherwise.
      config.process.argv = lib.mkOptionDefault [ ];
    };

  detector =
    { extendModules, options, ... }:
    let
      isSet = name: options.${name}.highestPrio < (lib.mkOptionDefault null).priority;
      serviceModules = (services.configure { serviceManagerPkgs = pkgs; extraRootModules = [ forSystemd manager ]; }).serviceSubmodule.getSubModules;
    in
    {
      imports = [ placeholders ];
      # The app as a modular service; null if it is none.
      options._asService = lib.mkOption {
        type = lib.types.raw;
        internal = true;
      };
      # In this order, because the condition of an assertion may read the real options.
      config._asService = if lib.any isSet [ "process" "configData" "systemd" "services" "meta" "assertions" "warnings" ] then (extendModules { modules = serviceModules; }).config else null;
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
  # The type of an app with the options of this module. Its values must go through `complete`.
  typeWith =
    module:
    lib.types.submoduleWith {
      class = "service";
      modules = [ module detector ];
      specialArgs.systemdPackage = config.systemd.package;
    };
  complete = app: removeAttrs (lib.defaultTo app app._asService) [ "_asService" ];

  # The `app` with only options that jobs have too, and the `faults`, `assertions` and `warnings` of its service.
  convert =
    name: app:
    let
      option = lib.showOption [
        "services"
        "drover"
        "apps"
        name
      ];
    in
    import ./render-service.nix {
      inherit app option;
      unit = if app.process.argv == [ ] then { } else unitOf name app;
    }
    // {
      assertions = map (entry: { inherit (entry) assertion; message = "in ${option}: ${entry.message}"; }) app.assertions;
      warnings = map (message: "in ${option}: ${message}") app.warnings;
    };
}
