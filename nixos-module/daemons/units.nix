# Converts the unit files in `units/` to the options of NixOS. It needs only `builtins`.
let
  inherit (builtins)
    attrNames
    attrValues
    filter
    isList
    isString
    mapAttrs
    match
    replaceStrings
    split
    ;

  read = name: import ./unit-file.nix (../../units + "/${name}");
  words = value: filter (word: isString word && word != "") (split " " value);

  # These use the options of NixOS, so that other modules can add to them.
  common = unit: {
    description = unit.Unit.Description;
    documentation = words unit.Unit.Documentation;
    before = words (unit.Unit.Before or "");
    after = words (unit.Unit.After or "");
    wants = words (unit.Unit.Wants or "");
    unitConfig = removeAttrs unit.Unit [
      "Description"
      "Documentation"
      "Before"
      "After"
      "Wants"
    ];
  };
in
{
  # Fixed, because StateDirectory= and ConditionPathExists= of the units contain it.
  stateDir = "/var/lib/droverd";

  # The packages in the PATH of tasks: those of NixOS services, and a shell.
  defaultPackages = [
    "coreutils"
    "findutils"
    "gnugrep"
    "gnused"
    "systemd"
    "bash"
  ];

  # `replacements` maps texts in the unit's commands, such as the paths of programs, to those on NixOS.
  service =
    name: replacements:
    let
      unit = read "${name}.service";
      replace = replaceStrings (attrNames replacements) (attrValues replacements);
    in
    common unit
    // {
      wantedBy = words (unit.Install.WantedBy or "");
      serviceConfig = mapAttrs (
        key: value:
        if match "Exec.*" key == null then
          value
        else if isList value then
          map replace value
        else
          replace value
      ) unit.Service;
      # Restart in one step, which takes milliseconds, instead of a stop and a later start.
      stopIfChanged = false;
    };

  slice =
    name:
    let
      unit = read "${name}.slice";
    in
    common unit // { sliceConfig = unit.Slice; };

  target = name: common (read "${name}.target");

  # A template, which no unit wants.
  path =
    name:
    let
      unit = read "${name}.path";
    in
    common unit // { pathConfig = unit.Path; };

  # No unit wants it.
  socket =
    name:
    let
      unit = read "${name}.socket";
    in
    common unit // { socketConfig = unit.Socket; };
}
