# What the module must know of a job's schedule (docs/reference/jobs.md, "When it runs"). It needs only `builtins`.
let
  matches = pattern: text: builtins.match "[ \t\n]*${pattern}" text != null;
in
{
  # Whether the default time zone applies: not to a repeating interval, and not to a cron line or a calendar event that contains a time zone.
  takesZone = text: !matches "R.*" text && !matches "(CRON_)?TZ=[^ \t\n]+[ \t\n]+.*" text && !matches "OnCalendar=[ \t]*[^ \t].* [A-Za-z][A-Za-z0-9_/+-]*" text;
}
