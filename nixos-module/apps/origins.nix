# Which option each definition and its fields come from, so that `check-apps.sh` can name the options in the errors of `drover validate`.
{
  apps,
  jobs,
  notifiers,
}:
let
  inherit (builtins)
    concatLists
    concatMap
    concatStringsSep
    elemAt
    filter
    genList
    isAttrs
    length
    listToAttrs
    ;
  inherit (import ./values.nix) each optionOf quoted when withoutNull;

  idOf = import ./id.nix;

  # A path in a definition, such as "sidecars[0].unit.Nice", and the option below that of the app or job. Both may continue in the same way.
  row = field: option: [ { inherit field option; } ];
  indexed = list: f: concatLists (genList (index: f "[${toString index}]" (elemAt list index)) (length list));

  ofDefinition =
    prefix: below: definition:
    each definition (
      name: value:
      if isAttrs value && isAttrs below.${name} or null then
        ofDefinition "${prefix}${name}." below.${name} value
      else
        row "${prefix}${name}" "definition.${prefix}${name}"
    );

  ofTask =
    task:
    let
      inherit (task) converted others;
      written = option: task.writtenAs.${option} or option;
      renamed = field: option: when (converted ? ${field}) (row field (written option));
      # The items of a list come from `converted` first, and then from the option with the name of the field.
      ofList =
        field: optionOfItem:
        let
          own = converted.${field} or [ ];
        in
        indexed own (index: item: row "${field}${index}" (written (optionOfItem index item)))
        ++ concatLists (genList (index: row "${field}[${toString (length own + index)}]" "${field}[${toString index}]") (length others.${field} or [ ]));
      ofProperties = prefix: serviceConfig: each (withoutNull serviceConfig) (name: _: row "${prefix}unit.${name}" (written "${prefix}serviceConfig.${name}"));
      ofEntries = field: indexed task.${field} or [ ] (index: entry: ofProperties "${field}${index}." entry.serviceConfig or { });
    in
    ofDefinition "" (converted // others) task.definition
    ++ concatMap (field: renamed field "command") [ "args" "arguments" "cmd" "command" ]
    ++ renamed "portDefinitions" "ports"
    ++ renamed "runAsUser" "user"
    ++ renamed "scheduleTimeZone" "timeZone"
    ++ when (task.startAt or [ ] != [ ]) (row "schedule" "startAt")
    ++ when (task.nixos != null) (row "system" "nixos")
    ++ ofList "dependencies" (index: _: "after${index}")
    ++ ofList "parents" (index: _: "after${index}")
    ++ ofList "files" (index: _: "files${index}")
    ++ ofList "environmentVariables" (_: variable: "env.${quoted variable.name}")
    ++ each converted.env or { } (name: _: row "env.${name}" (written "env.${quoted name}"))
    ++ ofProperties "" task.serviceConfig
    ++ when (task.credentials != { }) (row "unit.LoadCredential" "credentials")
    ++ ofEntries "init"
    ++ ofEntries "sidecars";

  entry = definition: option: fields: [ { inherit definition option fields; } ];
  all =
    each apps (name: app: entry "app ${idOf app.id}" (optionOf "apps" name) (ofTask app))
    ++ each jobs (name: job: entry "job ${job.name}" (optionOf "jobs" name) (ofTask job))
    ++ each notifiers (name: _: entry "notifier ${name}" (optionOf "notifiers" name) [ ]);
in
{
  # The name of a definition in the output of `drover validate` -> its option.
  options = listToAttrs (map (one: { name = one.definition; value = one.option; }) all);

  # The table that `check-apps.sh` reads.
  origins = concatStringsSep "" (
    concatMap (
      one:
      [ "${one.definition}\t${one.option}\n" ]
      ++ map ({ field, option }: "${one.definition}\t${one.option}.${option}\t${field}\n") (filter ({ field, option }: field != option) one.fields)
    ) all
  );
}
