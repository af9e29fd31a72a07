# Small functions on the values of options, for `render.nix` and its parts. It needs only `builtins`.
let
  inherit (builtins)
    attrNames
    elem
    filter
    isAttrs
    isBool
    isList
    mapAttrs
    match
    ;

  idOf = import ./id.nix;
in
rec {
  without =
    nothing: set:
    removeAttrs set (filter (name: elem set.${name} nothing) (attrNames set));
  withoutNull = without [ null ];
  withoutNullBelow =
    value:
    if isList value then
      map withoutNullBelow value
    else if isAttrs value && !value ? outPath then
      mapAttrs (_: withoutNullBelow) (withoutNull value)
    else
      value;
  # The definition omits empty values, so drover's defaults apply.
  withoutEmpty = without [
    null
    [ ]
    { }
    ""
  ];

  attrsOr = default: value: if isAttrs value then value else default;
  toList = value: if isList value then value else [ value ];

  text =
    value:
    if isBool value then
      (if value then "yes" else "no")
    else
      # `toString` keeps a path as it is. Interpolation would copy the file into the store.
      toString value;

  isInverted = word: match "~.*" word != null;

  # A derivation may have any attribute.
  isSecret = value: (value ? secret || value ? template) && !value ? outPath;
  # Like that of an app, the name of a secret is absolute also without the first slash.
  secretOf = declared: { secret = idOf (toString declared.secret); };
  settingOf = value: if isSecret value then secretOf value else value;

  # The option with this name below services.drover.KIND.
  optionOf = kind: name: "services.drover.${kind}.${quoted name}";
  quoted = name: if match "[A-Za-z_][A-Za-z0-9_-]*" name == null then "\"${name}\"" else name;

  # A list with one error or warning of the option `below` that of an app, a job or the like.
  fault = kind: name: below: why: [ "${optionOf kind name}${below}: ${why}" ];
  when = condition: list: if condition then list else [ ];
  # Concatenates the lists that `f` makes of each name and value.
  each = set: f: builtins.concatMap (name: f name set.${name}) (attrNames set);
}
