# The options for the policies of a job (docs/reference/policies.md). Each is the field of the same name in the definition.
{ lib, mkMember }:
let
  inherit (lib) types;

  duration = types.strMatching "[0-9P].*" // { description = "duration with a unit"; };
in
{
  missed = mkMember (types.enum [
    "latest"
    "skip"
    "all"
  ]) { description = "Which missed slots still get a run: the newest, none, or all up to {option}`missedMax`. If `null`, it is `latest`."; };

  missedMax = mkMember (types.ints.between 1 1000) {
    description = "Number of missed slots that get a run if {option}`missed` is `all`. If `null`, it is 100.";
  };

  startDeadline = mkMember duration {
    example = "10min";
    description = "A slot is skipped if its run has not been launched this long after it was due.";
  };

  overlap =
    mkMember
      (types.enum [
        "wait"
        "skip"
        "replace"
        "allow"
      ])
      {
        description = "What happens to a slot while a run is active: it waits, is skipped, replaces that run, or runs too. If `null`, it is `wait`.";
      };

  retries = mkMember types.ints.unsigned { description = "Number of attempts after the first. If `null`, it is 2."; };

  retryDelay = mkMember duration {
    example = "30s";
    description = "Delay before the first retry. If `null`, it is one minute.";
  };

  retryBackoff = mkMember (types.numbers.between 1 10) {
    example = 2;
    description = "Factor by which the delay grows with each retry. If `null`, it is 1.";
  };

  retryDelayMax = mkMember duration {
    example = "10min";
    description = "Longest delay that {option}`retryBackoff` leads to. If `null`, it is one hour.";
  };

  disableAfter = mkMember types.ints.positive {
    example = 5;
    description = "Number of failed runs in a row after which drover disables the job. {command}`drover jobs enable` enables it again.";
  };

  pools = lib.mkOption {
    type = types.attrsOf types.ints.positive;
    default = { };
    example.db = 2;
    description = "Pools of the job's {option}`group`, with their sizes. An attempt waits until fewer runs than that are active in each.";
  };

  spread = mkMember duration {
    example = "10min";
    description = ''
      Every start is delayed by a fixed part of this time, which follows from the name of the job, as with `RandomizedDelaySec` and
      `FixedRandomDelay` of a timer.
    '';
  };

  everyNode = mkMember types.bool { description = "Whether each start makes one run on every node that fits {option}`constraints`."; };

  runOn = mkMember (types.enum [
    "success"
    "failure"
    "always"
  ]) { description = "When the job follows those in {option}`after`: all have succeeded, one has failed, or all have ended. If `null`, it is `success`."; };
}
