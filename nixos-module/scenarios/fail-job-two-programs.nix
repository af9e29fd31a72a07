# expect: jobs\.backup: `command` and `cmd` are both set
{
  imports = [ ./one-machine.nix ];
  services.drover.jobs.backup = {
    command = "backup";
    cmd = "backup --all";
    startAt = "02:30";
  };
}
