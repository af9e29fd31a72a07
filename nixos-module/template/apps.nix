# The apps, jobs and secrets of the cluster.
{ pkgs, ... }:
{
  # Any service of NixOS can be an app. Its /var is a volume. The first user who registers at Forgejo becomes its administrator.
  services.drover.apps."/git" = {
    nixos = {
      services.forgejo.enable = true;
      services.forgejo.settings.server = {
        ROOT_URL = "https://git.example.org/";
        DISABLE_SSH = true;
      };
      system.stateVersion = "26.11";
    };
    routes = [
      {
        host = "git.example.org";
        port = 3000;
      }
    ];
    # An app with a volume stops before its new version starts. If that version is not up in time, the former one returns, with the data
    # as the new version has left it. Back up before a change that migrates the data.
    rollout = {
      deadline = "3min";
      rollback = true;
    };
  };

  # This app has no volume, so its old instances serve until the new ones are up.
  services.drover.apps."/web" = {
    path = [ pkgs.python3 ];
    script = ''
      exec python3 -m http.server --directory ${./site} "$PORT0"
    '';
    instances = 2;
    cpus = 0.1;
    mem = "64M";
    # Spread the instances over the machines.
    constraints = [
      [
        "hostname"
        "GROUP_BY"
      ]
    ];
    healthChecks = [
      {
        path = "/";
        intervalSeconds = 5;
      }
    ];
    routes = [ { host = "web.example.org"; } ];
  };

  # For a value of your own, write `file = "/path/on/n1"` in place of `generate`.
  services.drover.secrets."/report/token".generate = true;

  services.drover.jobs.report = {
    startAt = "02:30";
    timeZone = "Europe/Berlin";
    env.TOKEN.secret = "/report/token";
    script = ''
      echo "the token has ''${#TOKEN} characters"
    '';
  };
}
