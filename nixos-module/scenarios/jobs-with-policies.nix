# Jobs that catch up, share a database, run on every node, and clean up after a failure.
{
  imports = [ ./one-machine.nix ];

  services.drover.settings.master.history = {
    max_age = "90d";
    runs_per_job = 10000;
    size = "4G";
  };

  services.drover.jobs = {
    export = {
      command = ''exec export --day "$DROVER_JOB_SLOT"'';
      startAt = [
        "Mon..Fri 02:30"
        "Sat,Sun 05:00"
      ];
      missed = "all";
      missedMax = 7;
      retries = 5;
      retryDelay = "30s";
      retryBackoff = 1.5;
      retryDelayMax = "10min";
      disableAfter = 3;
      pools.db = 2;
    };
    unlock = {
      command = "exec export --unlock";
      after = [ "export" ];
      runOn = "failure";
    };
    refresh = {
      command = "exec refresh";
      schedule = [
        "*/10 8-18 * * *"
        "@midnight"
      ];
      missed = "skip";
      startDeadline = "5min";
      overlap = "replace";
      pools.db = 2;
    };
    report-disks = {
      command = "exec df";
      schedule = "@daily";
      spread = "1h";
      everyNode = true;
    };
  };
}
