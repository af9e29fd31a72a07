# The options that only jobs have, other than their policies.
{ lib, mkMember, ... }:
# The name of the job's attribute.
name:
let
  inherit (lib) types;
in
{
  name = lib.mkOption {
    type = types.nonEmptyStr;
    default = name;
    defaultText = lib.literalMD "the name of the attribute";
    description = "Name of the job.";
  };

  group = mkMember types.nonEmptyStr {
    example = "/shop";
    description = "Group that the job belongs to. The tokens of this group and what nodes allow it apply to the job.";
  };

  description = lib.mkOption {
    type = types.singleLineStr;
    default = "";
    description = "Description of the job.";
  };

  startAt = lib.mkOption {
    type = types.either types.str (types.listOf types.str);
    default = [ ];
    apply = lib.toList;
    example = "Mon..Fri 03:00";
    description = "Schedule as one or more calendar events of {manpage}`systemd.time(7)`, like {option}`systemd.services.<name>.startAt`.";
  };

  schedule = mkMember (types.either types.nonEmptyStr (types.nonEmptyListOf types.nonEmptyStr)) {
    example = "0 3 * * mon-fri";
    description = ''
      Schedule, as an alternative to {option}`startAt`: a cron line, `OnCalendar=` with a calendar event of
      {manpage}`systemd.time(7)`, or a repeating interval such as `R/2024-05-01T02:30:00Z/P1D`. With a list, the job runs at the times
      of all of them.
    '';
  };

  timeZone = mkMember types.nonEmptyStr {
    example = "Europe/Berlin";
    description = ''
      Time zone of {option}`startAt` or {option}`schedule`. If `null`, it is the zone in the schedule itself, otherwise
      {option}`time.timeZone` of this machine, otherwise UTC.
    '';
  };

  after = lib.mkOption {
    type = types.listOf types.nonEmptyStr;
    default = [ ];
    example = [ "extract" ];
    description = ''
      Jobs after which this job runs, as an alternative to a schedule. It runs when each of them has succeeded since its own last
      run, or as {option}`runOn` says. Use names in {option}`services.drover.jobs`. For jobs that are declared elsewhere, use
      {option}`parents`.
    '';
  };
}
