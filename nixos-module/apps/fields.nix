# The fields of definitions, from the schema of the API. It needs only `builtins`.
let
  inherit (builtins)
    attrNames
    elemAt
    filter
    fromJSON
    length
    readFile
    ;

  inherit ((fromJSON (readFile ../../daemon/api/openapi.json)).components) schemas;

  # Name -> schema, for an object, the items of a list, or the last alternative. Deprecated fields have no effect.
  of =
    schema:
    let
      last = if schema ? anyOf then elemAt schema.anyOf (length schema.anyOf - 1) else schema;
      all = (last.items or last).properties or { };
    in
    removeAttrs all (filter (name: all.${name}.deprecated or false) (attrNames all));
in
{
  inherit of;
  app = of schemas.AppDefinition;
  job = of schemas.JobDefinition;
  notifier = of schemas.NotifierDefinition;
}
