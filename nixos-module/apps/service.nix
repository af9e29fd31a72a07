# The options that apps and jobs share with services of NixOS, with the same types, and their conversion to a command and an environment.
# `systemdUtils` is not a stable interface of NixOS, so only this file uses it.
{
  config,
  lib,
  pkgs,
  utils,
}:
let
  inherit (utils) systemdUtils;
  defaultPackages = map (name: (pkgs // { systemd = config.systemd.package; }).${name}) (import ../daemons/units.nix).defaultPackages;

  service =
    (systemdUtils.unitOptions.serviceOptions {
      name = "";
      config = { };
    }).options;

  # The task's PATH. It is set only if the task uses programs from the Nix store.
  pathOf =
    task:
    let
      packages = task.path ++ lib.optionals task.enableDefaultPath defaultPackages;
    in
    lib.optionalAttrs (task.script != "" || task.preStart != "" || task.path != [ ]) {
      PATH = "${lib.makeBinPath packages}:${lib.makeSearchPathOutput "bin" "sbin" packages}";
    };
in
{
  options = {
    script = service.script // {
      example = "exec python3 -m http.server $PORT0";
      description = ''
        Shell script that the task runs. It becomes a file in the Nix store, so the nodes need Nix. For nodes without Nix, use
        {option}`command`. End the script with `exec PROGRAM`, so that the program receives the signals.
      '';
    };

    preStart = service.preStart // {
      description = ''
        Shell script that runs before the program, in the same sandbox and with the same limits. If it fails, the task fails.
      '';
    };

    path = service.path // {
      description = ''
        Packages to add to the {env}`PATH` of the task. If neither this option nor {option}`script` is set, the task uses the
        {env}`PATH` of its node.
      '';
    };

    enableDefaultPath = service.enableDefaultPath // {
      description = ''
        Whether to add the default packages of NixOS services, such as coreutils, and bash to the {env}`PATH` of the task.
      '';
    };

    environment = service.environment // {
      example.GREETING = "hello";
      description = ''
        Environment variables. `$` and `%` are ordinary characters in their values. Do not use secrets here: every user of this machine
        and everybody who may read apps and jobs can read the values. Use `env.NAME.secret` for them.
      '';
    };

    serviceConfig = service.serviceConfig // {
      example = {
        MemoryHigh = "100M";
        ReadWritePaths = [ "/srv/backup" ];
      };
      description = ''
        Properties of the task's unit ({manpage}`systemd.exec(5)`, {manpage}`systemd.resource-control(5)`). They loosen or tighten the
        sandbox and the limits of the task. Properties that drover does not allow are rejected with the reason.
      '';
    };

    enableStrictShellChecks = service.enableStrictShellChecks // {
      default = config.systemd.enableStrictShellChecks;
      description = "Whether to check {option}`script` and {option}`preStart` with {command}`shellcheck` during the build.";
    };
  };

  # The task's command: a command line for a shell, or a list of the program and its arguments. Null if there is none.
  commandOf =
    name: task:
    let
      script =
        part: text:
        systemdUtils.lib.makeJobScript {
          name = "${lib.replaceStrings [ "/" ] [ "-" ] (lib.removePrefix "/" name)}-${part}";
          inherit text;
          inherit (task) enableStrictShellChecks;
        };
      program = if task.script == "" then task.command else [ (script "start" task.script) ];
      line = if lib.isList program then "exec ${lib.escapeShellArgs program}" else program;
    in
    if task.preStart == "" || program == null then
      program
    else
      [ (script "prepare-and-start" "${script "pre-start" task.preStart}\n${line}") ];

  environmentOf = task: pathOf task // task.environment;
}
