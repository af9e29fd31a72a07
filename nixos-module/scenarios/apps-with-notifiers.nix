# A job that reports its failures to a chat and by mail, and an app with a GPU, a download and room to burst.
{
  imports = [ ./one-machine.nix ];

  services.drover = {
    # With sops-nix: config.sops.secrets."ops/chat-url".path
    secrets."ops/chat-url".file = "/run/secrets/ops/chat-url";
    secrets."ops/smtp".file = "/run/secrets/ops/smtp";
    secrets."ops/backup-ping".file = "/run/secrets/ops/backup-ping";

    notifiers.chat = {
      webhook.secret = "/ops/chat-url";
      format = "slack";
      nodes = true;
      covers = [ "/shop" ];
    };
    notifiers.mail.mail = {
      server = "smtp.example.org";
      from = "drover@example.org";
      to = [ "ops@example.org" ];
      user = "drover";
      password.secret = "/ops/smtp";
    };
    notifiers.record.job = "record";

    jobs.backup = {
      command = "exec backup /srv";
      schedule = "30 2 * * *";
      disk = "1G";
      enforceDisk = true;
      notify = [
        "chat"
        "mail"
      ];
      ping.secret = "/ops/backup-ping";
    };
    # It has no schedule: its notifier starts it.
    jobs.record.command = ''echo "$DROVER_NOTICE_TEXT"'';

    apps."ml/serve" = {
      command = "exec ./serve model";
      mem = "1G";
      resourceLimits = {
        cpus = "unlimited";
        mem = "4G";
      };
      gpus = 1;
      devices = [ "fuse" ];
      fetch = [
        {
          uri = "https://example.org/model.tar.gz";
          cache = true;
        }
        {
          uri = "https://example.org/serve";
          executable = true;
        }
      ];
      notify = [ "record" ];
      notifyAfter = "5min";
    };

    settings.agent.devices = {
      fuse.shared = [ "/dev/fuse" ];
      gpus = {
        shared = [ "/dev/nvidiactl" ];
        exclusive = [
          "/dev/nvidia0"
          "/dev/nvidia1"
        ];
        for = [ "/ml" ];
      };
    };
    settings.agent.downloads.max_cache_bytes = "20G";
    settings.master.limits.named_metrics = 2000;
  };
}
