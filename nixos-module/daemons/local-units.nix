# systemd.services.NAME.droverApps: services of the machine that need apps of the cluster (docs/reference/local-units.md).
#
# A condition skips such a service while an app is not ready, and the unit of each app starts it. With a requirement instead, a boot and a
# switch would wait for the cluster, or fail.
{ config, lib, ... }:
let
  inherit (lib) types;

  cfg = config.services.drover;

  label = "[a-z0-9]([a-z0-9-]*[a-z0-9])?";
  isId = app: builtins.match "/?${label}([./]${label})*" app != null && !lib.elem (baseNameOf app) [ "restart" "tasks" "versions" ];
  # As `systemd-escape --path`, for the characters of ids.
  instanceOf = app: lib.replaceStrings [ "-" "/" ] [ "\\x2d" "-" ] (lib.removePrefix "/" app);
  fits = app: lib.stringLength (lib.removePrefix "/" app) < 180 && lib.stringLength "droverd-app-watch@${instanceOf app}.service" <= 255;
  appsOf = service: lib.unique (map (lib.removePrefix "/") (lib.filter (app: isId app && fits app) service.droverApps));
  unitsOf = suffix: service: map (app: "droverd-app@${instanceOf app}.${suffix}") (appsOf service);

  dependents = lib.filterAttrs (_: service: service.enable && service.droverApps != [ ]) config.systemd.services;

  # Apps start neither a template, nor a service that only its timer starts.
  isStarted =
    name: service:
    !lib.hasSuffix "@" name && (service.wantedBy ++ service.requiredBy != [ ] || !config.systemd.timers ? ${name});

  faultsOf =
    name: service:
    map (fault: "systemd.services.${lib.strings.escapeNixIdentifier name}.droverApps: ${fault}") (
      map (app: ''"${app}" is no id of an app. Write it like "/shop/db".'') (lib.filter (app: !isId app) service.droverApps)
      ++ map (app: ''"${app}" is too long for the name of a unit, in which each "-" takes 4 of 255 bytes. Rename the app.'') (
        lib.filter (app: isId app && !fits app) service.droverApps
      )
      ++ lib.optional (!(cfg.enable && cfg.agent.enable)) "only an agent has the list of apps. Set services.drover.enable and services.drover.agent.enable."
      ++ lib.optional (cfg.settings.dns.listen == "off") ''the agent follows the apps for its DNS server. Remove services.drover.settings.dns.listen = "off".''
      ++ lib.optional (config.systemd.sockets ? ${name} || config.systemd.paths ? ${name}) "its socket or path unit would fail while an app is not ready. Use `requires` and `after` with ${toString (unitsOf "service" service)} instead."
    );

  service =
    { config, ... }:
    {
      options = {
        droverApps = lib.mkOption {
          type = types.listOf types.str;
          default = [ ];
          example = [ "/shop/db" ];
          description = ''
            Apps of the drover cluster that this service needs. It starts when each has a ready instance, and needs no
            {option}`wantedBy`. Until then every start is skipped, so neither a boot nor a switch waits.
          '';
        };
        stopWithDroverApps = lib.mkOption {
          type = types.bool;
          default = false;
          description = "Whether to stop this service while one of its {option}`droverApps` has no ready instance.";
        };
      };

      config = lib.mkIf (config.droverApps != [ ]) {
        # At a shutdown, the service stops before the target, and so before the tasks, their names and their network.
        after = unitsOf "service" config ++ [ "droverd-backends.target" ];
        unitConfig = {
          ConditionPathExists = map (app: "/run/droverd-app/${app}@/ready") (appsOf config);
          StopPropagatedFrom = lib.mkIf config.stopWithDroverApps (unitsOf "service" config);
        };
      };
    };
in
{
  options.systemd.services = lib.mkOption { type = types.attrsOf (types.submodule service); };

  config = {
    assertions = map (message: {
      assertion = false;
      inherit message;
    }) (lib.concatLists (lib.mapAttrsToList faultsOf dependents));

    systemd.units = lib.mkMerge [
      # The target makes a switch start a new service whose apps are ready already.
      (lib.mapAttrs' (
        _: service: lib.nameValuePair service.name { wantedBy = unitsOf "service" service ++ [ "multi-user.target" ]; }
      ) (lib.filterAttrs isStarted dependents))
      # With a drop-in, the switch that removes an instance also stops it.
      (lib.genAttrs (lib.concatMap (unitsOf "path") (lib.attrValues dependents)) (_: {
        overrideStrategy = "asDropin";
        text = "[Unit]\n";
        wantedBy = [ "paths.target" ];
      }))
    ];
  };
}
