# Converts the options that an app has as a modular service of nixpkgs to its other options, and reports what it cannot convert. Like
# `render.nix`, it needs only `builtins`.
{
  # The name of the app's option, for errors.
  option,
  app,
  # The evaluated `systemd.service`.
  unit ? { },
}:
let
  inherit (builtins)
    attrNames
    attrValues
    concatMap
    concatStringsSep
    elem
    filter
    genList
    isString
    length
    listToAttrs
    match
    split
    stringLength
    substring
    ;

  argv = app.process.argv or [ ];
  data = filter (file: file.enable) (attrValues app.configData or { });
  unless = condition: list: if condition then [ ] else list;

  # What `systemd.mainExecStart` adds to `process.argv`; null if it is another command.
  added =
    let
      own = app.systemd.lib.escapeSystemdExecArgs argv;
      line = app.systemd.mainExecStart;
    in
    if !app ? systemd || line == own then
      ""
    else if substring 0 (stringLength own + 1) line == "${own} " then
      substring (stringLength own) (stringLength line) line
    else
      null;
  # These mean the same to systemd, and to a shell in double quotes.
  isPlain = added != null && match "([-A-Za-z0-9_ =/.,:+@]|[$][{][A-Za-z_][A-Za-z0-9_]*[}])*" added != null;
  # `split` loses the store paths that a string depends on; the empty substring has them.
  quoted = substring 0 0 added + toString (map (word: ''"${word}"'') (filter (word: isString word && word != "") (split " " added)));
  command =
    if added == "" || !isPlain then
      argv
    else
      [
        "/bin/sh"
        "-c"
        ''exec "$@" ${quoted}''
        "sh"
      ]
      ++ argv;

  # drover does these in its own way: it restarts tasks, replaces them instead of reloading, and gives them a user and a directory.
  ownProperties = [
    "DynamicUser"
    "ExecReload"
    "ExecStart"
    "Restart"
    "RestartSec"
    "RuntimeDirectoryMode"
    "RuntimeDirectoryPreserve"
    "StateDirectoryMode"
  ];
  given = unit.serviceConfig or { };
  isUnused = name: elem name ownProperties || given.${name} == [ ] || (name == "Type" && given.Type == "simple");
  properties = removeAttrs given (filter isUnused (attrNames given));

  # The options of the unit that are converted, and those that only describe it or order it among the units of one machine.
  unitOptions = [
    "environment"
    "path"
    "preStart"
    "serviceConfig"
    "after"
    "before"
    "description"
    "documentation"
    "unitConfig"
    "wantedBy"
    "wants"
  ];

  # Nodes fetch the store paths that a definition names, and not those in the content of its files.
  sources = { DROVER_CONFIG_DATA = concatStringsSep " " (map (file: "${file.source}") data); };
  fromUnit =
    merged: own: values:
    map (name: { name = "${merged}.${name}"; value = "systemd.service.${own}.${name}"; }) (attrNames (removeAttrs values (attrNames app.${own} or { })));
  fault = member: why: [ "${option}.${member}: ${why}" ];
in
{
  app =
    app
    // {
      files = app.files or [ ] ++ map (file: { inherit (file) path source; }) data;
      environment = unit.environment or { } // (if data == [ ] || app.image or null != null then { } else sources) // app.environment or { };
      writtenAs = listToAttrs (
        fromUnit "env" "environment" unit.environment or { }
        ++ fromUnit "serviceConfig" "serviceConfig" properties
        ++ genList (index: { name = "files[${toString (length app.files or [ ] + index)}]"; value = "configData"; }) (length data)
        ++ unless (argv == [ ]) [ { name = "command"; value = "process.argv"; } ]
      );
    }
    // (
      if argv == [ ] then
        { }
      else
        {
          inherit command;
          path = app.path or [ ] ++ unit.path or [ ];
          preStart = concatStringsSep "\n" (filter (text: text != "") [ unit.preStart or "" app.preStart or "" ]);
          serviceConfig = properties // app.serviceConfig or { };
        }
    );

  faults =
    concatMap (name: fault "services.${name}" "an app is one service; declare this one as an app of its own") (attrNames app.services or { })
    ++ unless (argv == [ ]) (
      concatMap (name: fault name "`process.argv` is set too; remove one of them") (
        filter (name: !elem app.${name} or null [ null "" ]) [ "args" "cmd" "command" "script" ]
      )
      ++ unless (isPlain && length (given.ExecStart or [ ]) <= 1) (
        fault "systemd.mainExecStart" "must be the only command, and `process.argv` followed by plain words and \${VARIABLES}"
      )
      ++ unless (added == "" || app.image or null == null) (
        fault "systemd.mainExecStart" "cannot add arguments with an `image`; use `process.argv`"
      )
      ++ concatMap (name: fault "systemd.services.${name}" "an app is one unit; declare this one as an app or a job") (
        filter (name: name != "") (attrNames app.systemd.services or { })
      )
      ++ unless (app.systemd.sockets or { } == { }) (
        fault "systemd.sockets" "tasks get no sockets from systemd; let the program listen itself"
      )
      ++ concatMap (name: fault "systemd.service.${name}" "an app does not have this option of NixOS' services") (
        attrNames (removeAttrs unit unitOptions)
      )
    );
}
