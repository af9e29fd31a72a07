# The errors of options that contradict each other, or that mean something else than in a service of NixOS. The definition would silently
# have only one of the values, so `drover validate` cannot find them.
{
  apps,
  jobs,
  # `serviceConfig` -> the field `unit`.
  propertiesOf,
  ...
}:
let
  inherit (builtins)
    any
    attrNames
    concatMap
    head
    intersectAttrs
    isAttrs
    isList
    length
    match
    ;
  inherit (import ./values.nix) attrsOr each fault isInverted isSecret quoted text toList when withoutNull;

  # The paths at which `join` of `render.nix` would drop a value.
  clashesOf =
    one: other:
    if isAttrs one && isAttrs other then
      concatMap (name: map (path: ".${name}${path}") (clashesOf one.${name} other.${name})) (attrNames (intersectAttrs one other))
    else if one == other || isList one && isList other then
      [ ]
    else
      [ "" ];

  ofProperty =
    wrong: property: value:
    let
      words = map text (toList value);
    in
    when (any (word: match ".*%[A-Za-z].*" word != null) words) (
      wrong ".serviceConfig.${property}" "drover does not expand specifiers of systemd such as %n and %S; write the value itself"
    )
    ++ when (length words > 1 && !isInverted (head words) && any isInverted words) (
      wrong ".serviceConfig.${property}" "must be either a list of what is allowed or, with a ~, of what is forbidden; this one mixes both"
    );

  ofTask =
    wrong: task:
    concatMap (path: wrong path "another option gives this field another value; remove one of them") (clashesOf task.converted task.others)
    ++ when (task.nixos != null && task.system != null) (wrong "" "`nixos` and `system` are both set; remove one of them")
    ++ each (withoutNull task.serviceConfig) (ofProperty wrong)
    # The credentials become words `NAME:PATH` of one line.
    ++ each task.credentials (
      name: path: when (match "[^ ]*" (name + toString path) == null) (wrong ".credentials.${quoted name}" "must have no spaces in its name or its path")
    )
    ++ each task.environment (
      variable: value:
      when (isSecret value && (value.secret or null == null) == (value.template or null == null)) (
        wrong ".env.${quoted variable}" "must have exactly one of `secret` and `template`"
      )
    );

  ofSidecar =
    wrong: entry:
    concatMap (path: wrong "${entry.name}: unit${path}: `serviceConfig` gives it another value; remove one of them") (
      clashesOf (attrsOr { } entry.unit or null) (propertiesOf entry.serviceConfig or { })
    );
in
each apps (
  name: app:
  ofTask (fault "apps" name) app ++ concatMap (field: concatMap (ofSidecar (fault "apps" name ".${field}")) app.${field}) [ "init" "sidecars" ]
)
++ each jobs (
  name: job:
  ofTask (fault "jobs" name) job
  ++ when (job.startAt != [ ] && (job.schedule != null || job.definition ? schedule) || job.schedule != null && job.definition ? schedule) (
    fault "jobs" name "" "must have only one of `startAt`, `schedule` and `definition.schedule`"
  )
  ++ when ((job.converted ? parents || job.others.parents or [ ] != [ ]) && job.definition ? parents) (
    fault "jobs" name "" "`definition.parents` would replace `after` and `parents`; remove one of them"
  )
)
