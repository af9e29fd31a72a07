# Apps that are modular services, and images of dockerTools, which need no registry.
{ lib, pkgs, ... }:
let
  image = {
    name = "hello";
    config.Cmd = [ (lib.getExe pkgs.hello) ];
  };
in
{
  imports = [ ./one-machine.nix ];

  services.drover = {
    agent.images.enable = true;
    settings.agent.tasks.credentials."/shop" = [ "/run/secrets/shop" ];

    apps."shop/tunnel" = {
      imports = [ pkgs.ghostunnel.services.default ];
      ghostunnel = {
        listen = "0.0.0.0:8443";
        target = "site:8000";
        unsafeTarget = true;
        disableAuthentication = true;
        cert = "/run/secrets/shop/cert.pem";
        key = "/run/secrets/shop/key.pem";
      };
      network = "cluster";
      aliases = [ "gate" ];
      instances = 2;
    };

    apps."shop/site" =
      { config, ... }:
      {
        process.argv = [
          (lib.getExe pkgs.python3)
          "-m"
          "http.server"
          "--directory"
          (dirOf config.configData."www/index.html".path)
        ];
        configData."www/index.html".text = "Hello\n";
        network = "cluster";
      };

    apps."shop/cache".image = pkgs.dockerTools.buildLayeredImage {
      name = "cache";
      config.Cmd = [ (lib.getExe' pkgs.memcached "memcached") ];
      config.User = "1000";
    };

    jobs.built.image = pkgs.dockerTools.buildImage image;
    jobs.streamed.image = pkgs.dockerTools.streamLayeredImage image;
  };
}
