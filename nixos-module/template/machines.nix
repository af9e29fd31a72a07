# The roles of the machines. The test in flake.nix uses them too, so disks and boot loaders are configured in hosts/.
let
  # Where sops-nix, agenix or your deployment tool puts the files of `drover cluster secrets`.
  secrets = "/run/secrets/drover";

  # Each machine is a master and runs tasks, so the cluster survives the loss of any one.
  common =
    { pkgs, ... }:
    {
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
          images.enable = true;
          # The groups whose apps may be NixOS systems. Narrow it if others deploy to this cluster.
          systems = [ "/" ];
          # Programs for apps and jobs that do not come from Nix.
          path = [ pkgs.python3 ];
        };
      };
    };

  other = {
    imports = [ common ];
    services.drover = {
      master.join.tokenFile = "${secrets}/master-token";
      # n1 applies the apps and jobs. The other machines get their programs from the masters.
      apply.enable = false;
    };
  };
in
{
  # It creates the cluster, applies the apps and jobs, and is the edge.
  n1 = {
    imports = [
      common
      ./apps.nix
    ];
    services.drover = {
      master.clusterInit = true;
      master.authorityFile = "${secrets}/authority";
      apply.minNodes = 3;
      edge.enable = true;
      edge.openFirewall = true;
    };
  };

  n2 = other;
  n3 = other;
}
