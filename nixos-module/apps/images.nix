# Finds and replaces the images of apps and jobs, in their options or in their definitions. It needs only `builtins`.
let
  inherit (builtins)
    attrValues
    concatMap
    elem
    filter
    isAttrs
    isList
    isString
    mapAttrs
    unsafeDiscardStringContext
    ;

  # The members in or below which there can be an `image`.
  inner = [
    "container"
    "definition"
    "docker"
    "init"
    "sidecars"
  ];

  of =
    value:
    if isList value then
      concatMap of value
    else if isAttrs value then
      filter (image: !elem image [ null "" ]) [ value.image or null ] ++ concatMap (name: of value.${name} or null) inner
    else
      [ ];

  replace =
    archives: value:
    let
      member =
        name: old:
        if name == "image" && isString old then
          "${archives.${unsafeDiscardStringContext old} or old}"
        else if elem name inner then
          replace archives old
        else
          old;
    in
    if isList value then
      map (replace archives) value
    else if isAttrs value then
      mapAttrs member value
    else
      value;
in
{
  # Replaces each image whose name is in `archives`.
  inherit replace;

  # All that a value of services.drover declares: names and archives.
  declaredBy = cfg: of (filter (task: task.enable or true) (attrValues cfg.apps or { } ++ attrValues cfg.jobs or { }));
}
