# A test for `drover.lib.testCluster` with secrets and images: the shop stores an order, and the chat hears of a job that fails.
{ pkgs, ... }:
let
  # Like the public images, from nixpkgs. `pkgs.dockerTools.pullImage` would get those themselves.
  image =
    name: packages: config:
    pkgs.dockerTools.buildLayeredImage {
      inherit name;
      contents = packages ++ [
        pkgs.coreutils
        pkgs.dockerTools.binSh
        pkgs.dockerTools.fakeNss
        pkgs.dockerTools.usrBinEnv
      ];
      extraCommands = "mkdir -p -m 1777 tmp run/postgresql";
      config = config // {
        Env = [ "PATH=/usr/local/bin:/bin" ];
      };
    };

  startPostgres = pkgs.writeShellScript "start-postgres" ''
    set -e
    export PGDATA=/var/lib/postgresql/data/17
    if [ ! -e $PGDATA/PG_VERSION ]; then
      initdb --username="$POSTGRES_USER" --auth=trust --no-locale
      echo "host all all all scram-sha-256" >> $PGDATA/pg_hba.conf
      printf '%s\n' "alter role $POSTGRES_USER password '$POSTGRES_PASSWORD'" "create database $POSTGRES_USER" | postgres --single postgres
    fi
    exec postgres -h '*'
  '';
in
{
  name = "drover-shop";

  nodes.n1 = {
    imports = [ ../shop.nix ];
    virtualisation.cores = 2;
    virtualisation.memorySize = 3072;
  };

  secrets."ops/chat-url" = "http://127.0.0.1:9000/hooks/ops";
  images."python:3-slim" = image "python" [ pkgs.python3 ] { };
  images."postgres:17" = image "postgres" [ pkgs.postgresql_17 ] {
    Cmd = [ startPostgres ];
    User = "nobody";
  };

  testScript = ''
    start_cluster()
    wait_running("/shop/web", 3, timeout=600)

    with subtest("the shop stores an order"):
        order = "curl --silent --show-error --fail --insecure --resolve shop.example.org:443:127.0.0.1 --data ''' https://shop.example.org/orders"
        number = n1.wait_until_succeeds(order, timeout=60).strip()
        t.assertEqual(number, n1.succeed("drover exec /shop/db -- psql -U shop -At -c 'SELECT max(id) FROM orders'").strip())

    with subtest("the chat, whose address is a secret, hears of a job that fails"):
        n1.succeed("systemd-run --unit=chat ${pkgs.netcat}/bin/nc -k -l 127.0.0.1 9000")
        ask("POST", "/drover/v1/apply", {"jobs": [{"name": "broken", "cmd": "exit 1", "retries": 0}]})
        n1.fail("drover jobs run broken --wait")
        n1.wait_until_succeeds("journalctl --unit=chat | grep 'POST /hooks/ops'", timeout=60)
  '';
}
