# A database and a web app on the cluster network, with HTTPS. The machine needs no line for that network.
{
  imports = [ ./one-machine.nix ];

  services.drover = {
    agent.images.enable = true;
    edge.enable = true;
    edge.openFirewall = true;
    settings.master.acme.contact = "ops@example.org";
    secrets."shop/db-password".generate = true;

    apps."shop/db" = {
      image = "postgres:17";
      env.POSTGRES_PASSWORD.secret = "shop/db-password";
      reachableFrom = [ "/reports" ];
    };

    apps."shop/web" = {
      image = "registry.example.org/shop:42";
      env.DATABASE = "postgres://postgres@db:5432/postgres";
      routes = [
        {
          host = "shop.example.org";
          port = 8000;
        }
      ];
    };

    jobs.revenue = {
      group = "/reports";
      network = "cluster";
      script = "exec report db.shop.drover.internal";
    };
  };
}
