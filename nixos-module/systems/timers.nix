# Finds the timers of a service in the configuration of a system, and converts them to schedules of a job. It needs only `builtins`.
let
  inherit (builtins)
    all
    attrValues
    concatMap
    elemAt
    filter
    foldl'
    fromJSON
    head
    isList
    match
    split
    ;

  unitOf = service: if match ".*\\.service" service == null then "${service}.service" else service;

  # For systemd, an empty value removes the earlier ones.
  valuesOf = setting: foldl' (kept: value: if value == "" then [ ] else kept ++ [ (toString value) ]) [ ] (if isList setting then setting else [ setting ]);

  # The units of systemd.time(7) from a second to a week.
  secondsOfUnit = {
    "(s|sec|seconds?)?" = 1;
    "m|min|minutes?" = 60;
    "h|hr|hours?" = 3600;
    "d|days?" = 86400;
    "w|weeks?" = 604800;
  };

  # The length of a time span; 0 if it has other units or fractions.
  secondsOf =
    span:
    let
      pieces = split " *([1-9][0-9]*|0) *([a-z]*) *" span;
      parts = filter isList pieces;
      unitsOf = part: filter (pattern: match pattern (elemAt part 1) != null) (builtins.attrNames secondsOfUnit);
    in
    if all (piece: if isList piece then unitsOf piece != [ ] else piece == "") pieces then
      foldl' (sum: part: sum + fromJSON (head part) * secondsOfUnit.${head (unitsOf part)}) 0 parts
    else
      0;
in
{
  inherit unitOf;

  # The values of `systemd.timers` that start this service.
  of =
    config: service:
    filter (timer: timer.enable && timer.timerConfig.Unit or "${head (match "(.*)\\.timer" timer.name)}.service" == unitOf service) (
      attrValues config.systemd.timers
    );

  # Empty if drover has no schedule with the times of this timer. The start of an interval is fixed, so that the job stays the same.
  schedulesOf =
    { timerConfig, ... }:
    let
      events = valuesOf timerConfig.OnCalendar or [ ];
      periods = map secondsOf (concatMap (name: valuesOf timerConfig.${name} or [ ]) [ "OnUnitActiveSec" "OnUnitInactiveSec" ]);
    in
    if events != [ ] then
      map (event: "OnCalendar=${event}") events
    else if all (seconds: seconds > 0) periods then
      map (seconds: "R/2001-01-01T00:00:00Z/PT${toString seconds}S") periods
    else
      [ ];
}
