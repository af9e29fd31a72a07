# The apps and jobs of the cluster.
{ pkgs, ... }:
{
  # The owner of these apps and jobs in the cluster, on all machines that import this file.
  services.drover.apply.owner = "site";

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
  };

  services.drover.apps.web = {
    path = [ pkgs.python3 ];
    script = ''
      exec python3 -m http.server --directory ${./site} "$PORT0"
    '';
    instances = 2;
    cpus = 0.1;
    mem = 64;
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
    labels.HAPROXY_0_VHOST = "web.example.org";
  };

  services.drover.jobs.backup = {
    startAt = "02:30";
    timeZone = "Europe/Berlin";
    script = ''
      echo "nothing to save yet"
    '';
  };
}
