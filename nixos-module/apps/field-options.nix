# Makes options from the schemas of fields (`fields.nix`), for those that have no written one. `render.nix` passes their values on unchanged,
# and `drover validate` checks what the types do not.
{ lib }:
let
  inherit (lib) types;

  fields = import ./fields.nix;

  simple = {
    inherit (types) number;
    boolean = types.bool;
    integer = types.int;
    string = types.str;
  };

  typeOf =
    schema:
    if schema ? anyOf then
      types.oneOf (map typeOf schema.anyOf)
    else if schema ? enum then
      types.enum schema.enum
    else if schema ? items then
      types.listOf (typeOf schema.items)
    else if schema ? properties then
      types.submodule { options = optionsOf (fields.of schema); }
    else if schema.type == "object" then
      types.attrsOf (typeOf schema.additionalProperties)
    # Text that needs no quotes in TOML or YAML, but does in JSON.
    else if schema.type == [ "string" "number" "boolean" ] then
      types.coercedTo (types.either types.number types.bool) builtins.toJSON types.str
    else
      types.oneOf (map (name: simple.${name}) (lib.toList schema.type));

  optionsOf = lib.mapAttrs (
    _: schema:
    lib.mkOption {
      type = types.nullOr (typeOf schema);
      default = null;
      # Those of the schema are plain text.
      description = lib.escape [ "\\" "*" "<" "[" ] schema.description;
    }
  );
in
optionsOf
