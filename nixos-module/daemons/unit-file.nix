# Parses a systemd unit file, so that NixOS machines use the same directives as all other packages.
#
# The result has one attribute set per section. A key that occurs once is a string. A key that occurs several times is the list of its
# values in order, because systemd accumulates them. Continuation lines are an error.
path:
let
  inherit (builtins)
    elemAt
    filter
    foldl'
    head
    isList
    isString
    match
    readFile
    split
    ;

  lines = filter (line: isString line && match " *([#;].*)?" line == null) (split "\n" (readFile path));

  step =
    { section, values }:
    line:
    let
      header = match "\\[(.+)]" line;
      assignment = match "([A-Za-z0-9]+)=(.*[^\\])?" line;
      key = head assignment;
      value = toString (elemAt assignment 1);
      before = values.${section}.${key} or null;
    in
    if header != null then
      {
        section = head header;
        values = {
          ${head header} = { };
        }
        // values;
      }
    else if assignment == null || section == null then
      throw "${toString path}: cannot read the line: ${line}"
    else
      {
        inherit section;
        values = values // {
          ${section} = values.${section} // {
            ${key} = if before == null then value else (if isList before then before else [ before ]) ++ [ value ];
          };
        };
      };
in
(foldl' step {
  section = null;
  values = { };
} lines).values
