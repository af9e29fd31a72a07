# An app and a job in images. Both have the same options for what a task runs, with the names and units of definition files.
{
  imports = [ ./one-machine.nix ];

  services.drover = {
    agent.images.enable = true;

    apps."shop/cache" = {
      image = "redis:8";
      args = [
        "--maxmemory"
        "200mb"
      ];
      env.TZ = "UTC";
      mem = "256M";
      healthChecks = [
        {
          command = "redis-cli ping";
          intervalSeconds = "30s";
        }
      ];
    };

    jobs.flush-cache = {
      group = "/shop";
      schedule = "0 6 * * *";
      image = "redis:8";
      cmd = ''redis-cli -h "$CACHE" flushall'';
      env.CACHE = "cache.shop.drover.internal";
      cpus = "100m";
      taskKillGracePeriodSeconds = "1min";
    };
  };
}
