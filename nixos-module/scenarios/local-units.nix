# Services of the machine that need apps of the cluster.
{
  imports = [ ./one-machine.nix ];
  services.resolved.enable = true;

  systemd.services.report = {
    droverApps = [
      "/shop/db"
      "/shop/mail-queue.v2"
    ];
    stopWithDroverApps = true;
    script = "exec report --database db.shop.drover.internal";
  };

  # A service of NixOS.
  services.nginx.enable = true;
  systemd.services.nginx.droverApps = [ "shop/db" ];

  # Only its timer starts it.
  systemd.services.vacuum = {
    droverApps = [ "/shop/db" ];
    startAt = "weekly";
    unitConfig.ConditionPathExists = "/srv/shop";
    script = "exec vacuumdb --all --host db.shop.drover.internal";
  };
}
