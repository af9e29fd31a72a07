# Modular services with the values that NixOS gives their options, and what `render-service.nix` and `render.nix` make of each.
let
  store = name: "/nix/store/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa-${name}";
  argv = [
    "${store "tunnel"}/bin/tunnel"
    "100% $HOME"
  ];
  systemd = more: {
    lib.escapeSystemdExecArgs = _: "ARGV";
    mainExecStart = "ARGV";
    services."" = { };
    sockets = { };
  } // more;
  # NixOS gives these to every service.
  usual = {
    ExecStart = [ "ARGV" ];
    Restart = "always";
    RestartSec = "5";
    Type = "simple";
  };
  file = enable: name: {
    inherit enable;
    path = "/etc/system-services/web/${name}";
    source = store name;
  };

  cases = {
    plain = { };
    files.app = {
      configData.a = file true "a.conf";
      configData.b = file false "b.conf";
      files = [ { path = "own"; text = "x"; } ];
    };
    unit = {
      app.systemd = systemd { mainExecStart = "ARGV  --key=\${CREDENTIALS_DIRECTORY}/key -v"; };
      app.environment.B = "app";
      app.serviceConfig = { Nice = 5; RuntimeDirectory = null; };
      unit = {
        wantedBy = [ "multi-user.target" ];
        environment = { A = "unit"; B = "unit"; };
        serviceConfig = usual // {
          Type = "notify";
          DynamicUser = true;
          Nice = 1;
          LoadCredential = [ "key:/run/secrets/key" ];
          ReadWritePaths = [ ];
          RuntimeDirectory = "web";
        };
      };
    };
    image.app = {
      image.outPath = store "web.tar.gz";
      configData.a = file true "a.conf";
    };
    specifier.app.systemd = systemd { mainExecStart = "ARGV --unit %n"; };
    other-command.app.systemd = systemd { mainExecStart = "other"; };
    everything-else = {
      app = {
        cmd = "other";
        services.helper = { };
        systemd = systemd { services.timer = { }; sockets."" = { }; };
      };
      unit.requires = [ "db.service" ];
    };
    invalid = {
      app.serviceConfig.Nice = -1;
      unit.serviceConfig = usual // { Nice = 1; StateDirectory = "web"; };
    };
  };
in
builtins.mapAttrs (
  _: case:
  let
    service = import ../../nixos-module/apps/render-service.nix {
      option = "web";
      app = { process = { inherit argv; }; systemd = systemd { }; } // case.app or { };
      unit = case.unit or { serviceConfig = usual; };
    };
    rendered = import ../../nixos-module/apps/render.nix { apps.web = service.app; jobs = { }; };
  in
  {
    definition = builtins.head rendered.spec.apps;
    inherit (rendered) origins;
    faults = service.faults ++ rendered.faults;
  }
) cases
