# A switch first rehearses its change. The database has a standby, and the data from before each version is kept.
{ config, lib, ... }:
{
  imports = [ ./three-masters-second.nix ];

  services.drover = {
    apply.rehearse = true;
    apps."/rehearsed/db" = {
      image = "postgres:17";
      volumes = [
        {
          name = "data";
          path = "/var/lib/postgresql/data";
        }
      ];
      standby = {
        every = "1min";
        failover = "2min";
      };
      rollout.keepData = "3d";
      egress = [ ];
    };
  };

  assertions = [
    {
      assertion = lib.hasInfix "--rehearse" (toString config.systemd.services.droverd-apply.serviceConfig.ExecStart);
      message = "the switch applies without a rehearsal";
    }
  ];
}
