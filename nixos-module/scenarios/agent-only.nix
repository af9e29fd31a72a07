# An agent. The machine's secret store provides the token.
{
  services.drover = {
    enable = true;
    settings.name = "a1";
    agent = {
      enable = true;
      images.enable = true;
      volumeFile = "100G";
      upgrade = {
        trustedKeys = [ "deploy-1:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=" ];
        unit = "nixos-upgrade.service";
      };
      join = {
        tokenFile = "/run/secrets/drover-agent-token";
        master = "n1:7071";
      };
    };
    settings.agent = {
      masters = [
        "n1:7071"
        "n2:7071"
        "n3:7071"
      ];
      attributes.rack = "a";
      resources = {
        cpus = 6.0;
        mem = "24G";
        ports = [ "31000-32000" ];
      };
      reserved.jobs.mem = "4G";
      # A backup of this machine needs these.
      tasks = {
        users = [ "root" ];
        writable = [ "/srv/backup" ];
        volumes."/shop" = [ "/etc/ssl" ];
        writable_volumes."/shop" = [ "/srv/shop" ];
        shared.workflows = [ "/srv/workflows" ];
        privileged = [ "/infra" ];
      };
    };
  };
}
