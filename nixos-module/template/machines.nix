# The roles of the machines. The test uses them too, so disks and boot loaders are configured in hosts/.
let
  # The directory on the machines with the files that must stay out of git and out of the Nix store.
  secrets = "/var/lib/secrets/drover";

  # Each machine is a master and runs tasks, so the cluster keeps working if one is lost.
  common = {
    # For the names of apps, such as web.drover.internal.
    services.resolved.enable = true;

    services.drover = {
      enable = true;
      masters = [
        "n1:7071"
        "n2:7071"
        "n3:7071"
      ];
      openFirewall = true;
      master.enable = true;
      agent = {
        enable = true;
        openFirewall = true;
        # The groups whose apps may be NixOS systems. Narrow it if others deploy to this cluster.
        systems = [ "/" ];
      };
      # HTTPS: each host name in the routes of apps gets a certificate from Let's Encrypt. This accepts its terms of service.
      settings.master.acme.contact = "ops@example.org";
    };
  };

  other = {
    imports = [ common ];
    services.drover.master.join.tokenFile = "${secrets}/master-token";
  };
in
{
  n1 = {
    imports = [ common ];
    services.drover = {
      master.clusterInit = true;
      master.authorityFile = "${secrets}/authority";

      # The first apps wait for all three machines, so that they are spread over them.
      apply.minNodes = 3;
      # How long a switch waits for the apps. It is enough for a rollout of apps.nix and its rollback.
      apply.timeout = "10min";

      # Traffic from outside enters here, on ports 80 and 443. While n1 is down, visitors reach no app, unless you make more machines edges.
      edge.enable = true;
      edge.openFirewall = true;

      # Every volume and the masters are backed up daily.
      backups = {
        repository = "s3:https://s3.example.org/site";
        environmentFile = "${secrets}/s3.env";
        keyFile = "${secrets}/recovery.key";
      };
    };
  };

  n2 = other;
  n3 = other;
}
