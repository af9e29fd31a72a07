# Where the services of well-known modules listen. NixOS has no common option for that. Each entry has the `option` that sets the address,
# its `hosts` and its `port`, and perhaps a `remedy`. An option that a release of NixOS lacks gives no entry.
{ config, lib }:
let
  valueOf = path: lib.attrByPath (lib.splitString "." path) null config.services;
  isEnabled = service: lib.defaultTo false (valueOf "${service}.enable");

  entry =
    option: hosts: port:
    lib.optional (hosts != null && port != null) {
      option = "services.${option}";
      # Some options have several, with commas or spaces between them.
      hosts = lib.filter (host: lib.isString host && host != "") (builtins.split "[, ]+" (toString hosts));
      port = toString port;
    };

  # The service has an option for each.
  apart = service: host: port: lib.optionals (isEnabled service) (entry "${service}.${host}" (valueOf "${service}.${host}") (valueOf "${service}.${port}"));

  # One option has HOST:PORT.
  together =
    service: option:
    let
      parts = builtins.match "([^,]*):([0-9]+)" (toString (valueOf "${service}.${option}"));
    in
    lib.optionals (isEnabled service && parts != null) (entry "${service}.${option}" (lib.head parts) (lib.last parts));

  listed = service: option: host: lib.optionals (isEnabled service) (lib.concatMap (one: entry "${service}.${option}" one.${host} or null one.port or null) (lib.defaultTo [ ] (valueOf "${service}.${option}")));
in
lib.concatLists [
  (apart "forgejo" "settings.server.HTTP_ADDR" "settings.server.HTTP_PORT")
  (apart "gitea" "settings.server.HTTP_ADDR" "settings.server.HTTP_PORT")
  (apart "grafana" "settings.server.http_addr" "settings.server.http_port")
  (apart "hedgedoc" "settings.host" "settings.port")
  (apart "home-assistant" "config.http.server_host" "config.http.server_port")
  (apart "immich" "host" "port")
  (apart "keycloak" "settings.http-host" "settings.http-port")
  (apart "loki" "configuration.server.http_listen_address" "configuration.server.http_listen_port")
  (apart "memcached" "listen" "port")
  (apart "mysql" "settings.mysqld.bind-address" "settings.mysqld.port")
  (apart "paperless" "address" "port")
  (apart "prometheus" "listenAddress" "port")
  (apart "prometheus.alertmanager" "listenAddress" "port")
  (apart "uptime-kuma" "settings.HOST" "settings.PORT")
  (together "garage" "settings.s3_api.api_bind_addr")
  (together "miniflux" "config.LISTEN_ADDR")
  (together "ntfy-sh" "settings.listen-http")
  (together "syncthing" "guiAddress")
  (together "victoriametrics" "listenAddress")
  (listed "matrix-synapse" "settings.listeners" "bind_addresses")
  (listed "mosquitto" "listeners" "address")
  (map (one: one // { remedy = "set services.postgresql.enableTCPIP"; }) (apart "postgresql" "settings.listen_addresses" "settings.port"))
  # These are the defaults of the program. A file of variables, or another spelling of the name, can have the address too.
  (lib.optionals (isEnabled "vaultwarden" && toString (valueOf "vaultwarden.environmentFile") == "" && valueOf "vaultwarden.config.rocketAddress" == null) (
    entry "vaultwarden.config.ROCKET_ADDRESS" (lib.defaultTo "127.0.0.1" (valueOf "vaultwarden.config.ROCKET_ADDRESS")) (
      lib.defaultTo 8000 (valueOf "vaultwarden.config.ROCKET_PORT")
    )
  ))
  (lib.concatLists (
    lib.mapAttrsToList (
      name: server: lib.optionals server.enable (entry "redis.servers.${lib.showOption [ name ]}.bind" server.bind server.port)
    ) config.services.redis.servers
  ))
]
