# A database with a volume, a generated password and a sidecar, an app with files and a key from the secret store, and a backup.
{ pkgs, ... }:
{
  imports = [ ./one-machine.nix ];

  services.drover = {

    secrets."shop/db-password".generate = true;
    # With sops-nix: config.sops.secrets."shop/api-key".path
    secrets."shop/api-key".file = "/run/secrets/shop/api-key";

    apps."shop/db" = {
      image = "postgres:17";
      mem = "512M";
      env.POSTGRES_USER = "shop";
      env.POSTGRES_PASSWORD.secret = "/shop/db-password";
      volumes = [
        {
          name = "data";
          path = "/var/lib/postgresql/data";
          size = "10G";
        }
      ];
      sidecars = [
        {
          name = "metrics";
          image = "quay.io/prometheuscommunity/postgres-exporter";
          inheritEnv = false;
          env = {
            DATA_SOURCE_URI = "localhost/shop?sslmode=disable";
            DATA_SOURCE_USER = "shop";
            DATA_SOURCE_PASS.secret = "/shop/db-password";
          };
          volumes = [ ];
        }
      ];
    };

    apps."shop/web" = {
      path = [ pkgs.python3 ];
      script = ''exec python3 -m http.server --directory site "$PORT0"'';
      env.SSL_CERT_DIR = pkgs.cacert;
      files = [
        {
          path = "site";
          source = ../template/site;
        }
        {
          path = "shop.ini";
          source = (pkgs.formats.ini { }).generate "shop.ini" { db.host = "db.shop.drover.internal"; };
        }
        {
          path = "api-key";
          secret = "/shop/api-key";
          mode = "0400";
        }
      ];
    };

    jobs.backup = {
      group = "/shop";
      startAt = "02:30";
      image = "postgres:17";
      cmd = "pg_dump -Fc -f /dumps/latest shop";
      env = {
        PGHOST = "db.shop.drover.internal";
        PGUSER = "shop";
        PGPASSWORD.secret = "/shop/db-password";
      };
      volumes = [
        {
          name = "dumps";
          path = "/dumps";
        }
      ];
    };
  };
}
