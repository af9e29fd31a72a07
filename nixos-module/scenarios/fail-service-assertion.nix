# expect: in services\.drover\.apps\.tunnel: At least one access control flag
{ pkgs, ... }:
{
  imports = [ ./one-machine.nix ];
  services.drover.apps.tunnel = {
    imports = [ pkgs.ghostunnel.services.default ];
    ghostunnel = {
      listen = "0.0.0.0:8443";
      target = "localhost:8000";
      cacert = null;
    };
  };
}
