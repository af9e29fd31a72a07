# Backups to S3, with files from the secret store. The database writes its own archive every hour, and the cache has no backups.
{
  imports = [ ./one-machine.nix ];

  services.drover = {
    agent.images.enable = true;

    backups = {
      repository = "s3:https://s3.example.org/shop";
      # With sops-nix: config.sops.secrets."drover/s3.env".path
      environmentFile = "/run/secrets/drover/s3.env";
      keyFile = "/run/secrets/drover/recovery.key";
    };

    secrets."shop/db-password".generate = true;

    apps."shop/db" = {
      image = "postgres:17";
      # pg_basebackup needs all WAL that is written while it runs.
      args = [
        "postgres"
        "-c"
        "wal_keep_size=1GB"
      ];
      env.POSTGRES_USER = "shop";
      env.POSTGRES_PASSWORD.secret = "/shop/db-password";
      volumes = [
        {
          name = "data";
          path = "/var/lib/postgresql/data";
        }
      ];
      standby.every = "30s";
      backup = {
        schedule = "@hourly";
        keep.daily = 30;
        cmd = "pg_basebackup -U shop -Ft -X fetch -c fast -D -";
      };
    };

    apps."shop/cache" = {
      image = "redis:8";
      volumes = [
        {
          name = "data";
          path = "/data";
        }
      ];
      backup = false;
    };
  };
}
