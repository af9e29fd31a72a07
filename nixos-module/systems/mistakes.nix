# A module of each system. It reports what works on a machine, but not in a task. `task` has the options of the app or job; a system that is
# built alone has none. Each warning has a remedy that removes it.
task:
{
  config,
  lib,
  modulesPath,
  options,
  ...
}:
let
  inherit (lib) concatMap filter optional;

  listOf = set: name: lib.defaultTo [ ] set.${name} or null;
  named = lib.concatStringsSep ", ";
  isSet = path: lib.attrByPath (lib.splitString "." path) false config;
  enabledIn = lib.filterAttrs (_: one: one.enable);
  container = lib.defaultTo { } task.container or null;

  # The values that the user's own modules give an option. Those of NixOS' modules are tuning, or are there on every machine.
  ownValues = option: lib.catAttrs "value" (filter (one: !lib.hasPrefix modulesPath (toString one.file)) option.definitionsWithLocations);

  # Ports.

  portsOf = name: list: map toString (filter lib.isInt (lib.catAttrs name list));
  routedPorts = portsOf "port" (listOf task "routes");
  namedPorts = routedPorts ++ portsOf "port" (listOf task "healthChecks") ++ portsOf "containerPort" (listOf container "portMappings");

  isLoopback = host: builtins.match "localhost|127\\..*|\\[?::1]?" host != null;
  listeners = filter (one: lib.elem one.port namedPorts) (import ./listeners.nix { inherit config lib; });
  isHidden = port: lib.all (one: one.port != port || one.hosts != [ ] && lib.all isLoopback one.hosts) listeners;
  loopback = map (
    one:
    "the app names port ${one.port}, but ${one.option} is only ${named one.hosts}, which nothing outside the instance reaches; ${
      one.remedy or "use the address 0.0.0.0"
    }"
  ) (filter (one: isHidden one.port) listeners);

  # Edges speak plain HTTP to the instance.
  inherit (config.services) caddy nginx;
  routedHosts = lib.catAttrs "host" (listOf task "routes");
  redirect = path: remedy: "${lib.showOption ([ "services" ] ++ path)} redirects every request of a route to itself, because edges end HTTPS; ${remedy}";
  redirects =
    lib.optionals (nginx.enable && lib.elem (toString nginx.defaultHTTPListenPort) routedPorts) (
      lib.mapAttrsToList (name: _: redirect [ "nginx" "virtualHosts" name "forceSSL" ] "set it to false") (
        lib.filterAttrs (name: host: host.forceSSL && lib.elem (lib.defaultTo name host.serverName) routedHosts) nginx.virtualHosts
      )
    )
    ++ lib.optionals (caddy.enable && lib.elem "80" routedPorts && !lib.hasInfix "auto_https" caddy.globalConfig) (
      lib.mapAttrsToList (name: host: redirect [ "caddy" "virtualHosts" name ] "name it http://${host.hostName}") (
        lib.filterAttrs (_: host: lib.elem host.hostName routedHosts) caddy.virtualHosts
      )
    );
  certificates = lib.mapAttrsToList (
    name: _:
    "${lib.showOption [ "security" "acme" "certs" name ]} needs the requests of the authority, which edges do not forward by default. The cluster orders the certificates of routes itself; remove it, or `enableACME` of its virtual host"
  ) (lib.filterAttrs (_: certificate: certificate.dnsProvider == null && lib.elem certificate.domain routedHosts) config.security.acme.certs);

  # State.

  volumes = lib.catAttrs "path" (listOf task "volumes") ++ filter lib.isString (lib.catAttrs "containerPath" (listOf container "volumes"));
  isIn = directory: path: lib.hasPrefix "${lib.removeSuffix "/" directory}/" "${path}/";
  isKept = path: lib.any (volume: isIn volume path) volumes;
  # These hold nothing that must outlive a task.
  isDisposable =
    path:
    path == "/var/db"
    || lib.any (directory: isIn directory path) [
      "/bin" "/dev" "/etc" "/lib" "/lib64" "/nix" "/proc" "/root" "/run" "/sys" "/tmp" "/usr"
      "/var/cache" "/var/empty" "/var/lock" "/var/log" "/var/run" "/var/tmp"
    ];

  wordsOf = value: filter (word: lib.isString word && word != "") (builtins.split "[ \t]+" (toString value));
  bare = word: lib.head (builtins.match "[-+'\"]*([^'\"]*).*" word);
  isDynamic = serviceConfig: lib.elem (toString serviceConfig.DynamicUser or "") [ "1" "on" "true" "yes" ];
  # After a colon, an entry has the name of a link.
  directoriesOf = serviceConfig: setting: map (word: lib.head (lib.splitString ":" (bare word))) (wordsOf serviceConfig.${setting} or "");
  ofService =
    { serviceConfig, ... }:
    map (name: "/var/lib/${lib.optionalString (isDynamic serviceConfig) "private/"}${name}") (directoriesOf serviceConfig "StateDirectory")
    ++ map bare (wordsOf serviceConfig.ReadWritePaths or "");
  ofRule = rule: lib.defaultTo [ ] (builtins.match "[ \t]*[dvqQ][ \t]+['\"]?([^ \t'\"]+).*" rule);
  ofSettings = paths: lib.attrNames (lib.filterAttrs (_: types: types ? d) paths);
  written =
    concatMap ofService (lib.attrValues (enabledIn config.systemd.services))
    ++ concatMap ofRule config.systemd.tmpfiles.rules
    ++ concatMap ofSettings (lib.attrValues config.systemd.tmpfiles.settings)
    ++ lib.catAttrs "home" (filter (user: user.createHome && user.isSystemUser) (lib.attrValues config.users.users));
  # A directory above a volume only leads to it.
  lost = lib.unique (
    filter (path: lib.hasPrefix "/" path && !isDisposable path && !isKept path && !lib.any (isIn path) volumes) (map (lib.removeSuffix "/") written)
  );
  outermost = paths: filter (path: !lib.any (other: other != path && isIn other path) paths) paths;

  usesSqlite = service: path: value: isSet "services.${service}.enable" && lib.attrByPath (lib.splitString "." path) null config.services.${service} == value;
  databases =
    filter (service: isSet "services.${service}.enable") [ "mongodb" "postgresql" ]
    ++ optional (isSet "services.mysql.enable" && !isSet "services.mysql.galeraCluster.enable") "mysql"
    ++ filter (service: usesSqlite service "database.type" "sqlite3") [ "forgejo" "gitea" ]
    ++ optional (usesSqlite "grafana" "settings.database.type" "sqlite3") "grafana"
    ++ optional (usesSqlite "nextcloud" "config.dbtype" "sqlite") "nextcloud"
    ++ optional (usesSqlite "vaultwarden" "dbBackend" "sqlite") "vaultwarden";
  ofDatabases = named (map (service: "services.${service}") databases);

  state =
    if !task ? volumes then
      [ ]
    else if lib.all (volume: volume.of or null != null) task.volumes && listOf container "volumes" == [ ] then
      optional (databases != [ ]) "the database of ${ofDatabases} is lost whenever the task stops, because it has no volume; add one at /var to `volumes`, or use a database in another app"
    else if !isKept "/var/lib/nixos" then
      [ "`volumes` does not cover /var, so its state is lost whenever the task stops, and users can get other ids than their files have; add { name = \"var\"; path = \"/var\"; }" ]
    else
      optional (lost != [ ]) "what services write to ${named (outermost lost)} is lost whenever the task stops; use a directory in /var, or add one to `volumes`";

  # systemd keeps the directories of a dynamic user in `private`, and must be able to put a link in their usual place.
  faultsOfDynamicUser =
    service:
    { serviceConfig, ... }:
    let
      faultsIn =
        base: name:
        map (
          volume:
          "the volume at ${volume} keeps ${service}.service from starting, because systemd needs a link there for its DynamicUser; mount the volume at ${base}/private/${name}"
        ) (filter (volume: lib.removeSuffix "/" volume == "${base}/${name}") volumes);
    in
    lib.optionals (isDynamic serviceConfig) (
      lib.concatLists (
        lib.mapAttrsToList (setting: base: concatMap (faultsIn base) (directoriesOf serviceConfig setting)) {
          CacheDirectory = "/var/cache";
          LogsDirectory = "/var/log";
          StateDirectory = "/var/lib";
        }
      )
    );

  # Users.

  inherit (config.services) userborn;
  # A system that is built alone may get a volume, so its faults are only warnings.
  hasState = !task ? volumes || volumes != [ ];
  unnumbered =
    kind: id: lib.mapAttrsToList (name: _: lib.showOption [ "users" kind name id ]) (lib.filterAttrs (_: one: one.enable or true && one.${id} == null) config.users.${kind});
  missingIds = unnumbered "users" "uid" ++ unnumbered "groups" "gid";
  forgetsIds =
    cause: remedy:
    "${cause} numbers the users anew whenever they change, and services then lose access to their files; ${remedy}, or set ${named missingIds}. "
    + "If the app has data already, first save its ids with `drover exec APP -- cp /etc/passwd /etc/group /var/lib/nixos`";
  faultsOfIds = lib.optionals (hasState && missingIds != [ ]) (
    if config.systemd.sysusers.enable then
      [ (forgetsIds "systemd.sysusers.enable" "use services.userborn.enable instead") ]
    else if isSet "services.userborn.enable" && isSet "services.userborn.static" then
      [ (forgetsIds "services.userborn.static" "turn it off") ]
    else
      optional (userborn.enable && !lib.any (volume: isIn volume userborn.passwordFilesLocation) (volumes ++ [ "/var" ])) (
        forgetsIds "userborn, whose files in ${userborn.passwordFilesLocation} are lost with the task," "remove services.userborn.passwordFilesLocation"
      )
  );

  # Several instances.

  hasSeveral = lib.defaultTo 1 task.instances or null > 1 || lib.defaultTo false task.everyNode or null;
  # Each instance needs its own run of these.
  isLocal = name: builtins.match "acme-.*|logrotate|phpsessionclean|systemd-.*" name != null;
  timers = lib.attrNames (
    lib.filterAttrs (
      name: timer: timer.wantedBy != [ ] && !isLocal name && !lib.elem timer.name config.systemd.suppressedSystemUnits
    ) (enabledIn config.systemd.timers)
  );
  several = lib.optionals hasSeveral (
    optional (databases != [ ]) "each instance has a database of its own in ${ofDatabases}, and clients reach any of them; run one instance, or use a database in another app"
    ++ map (
      name: "the timer ${name} fires in each instance; to run its service once, declare a job with `app` and `service`"
    ) timers
  );

  # What only the node can do.

  # Every NixOS has these, for its interactive users.
  usualWrappers = [
    "chfn" "chsh" "dbus-daemon-launch-helper" "fusermount" "fusermount3" "newgidmap" "newgrp" "newuidmap" "passwd" "pkexec" "polkit-agent-helper-1"
    "sg" "su" "unix_chkpwd"
  ];
  wrappers = lib.attrNames (
    lib.filterAttrs (_: wrapper: wrapper.setuid || wrapper.setgid || wrapper.capabilities != "") (enabledIn (removeAttrs config.security.wrappers usualWrappers))
  );
  sysctls = concatMap lib.attrNames (filter lib.isAttrs (ownValues options.boot.kernel.sysctl));
  kernelModules = concatMap (value: if lib.isList value then value else lib.attrNames value) (ownValues options.boot.kernelModules);
  hasEntries = path: lib.attrByPath (lib.splitString "." path) { } config != { };

  node =
    optional (wrappers != [ ]) "security.wrappers gives no privileges in a task, so users other than root cannot rely on ${named wrappers}; do without them, and set security.wrappers.NAME.enable = lib.mkForce false"
    ++ optional (sysctls != [ ]) "boot.kernel.sysctl has no effect in a task; set ${named sysctls} on the nodes"
    ++ optional (kernelModules != [ ]) "boot.kernelModules has no effect in a task; load ${named kernelModules} on the nodes"
    ++ map (path: "${path} has no effect, because a task cannot filter packets; remove it, and use `reachableFrom`") (
      filter isSet [ "networking.firewall.enable" "networking.nftables.enable" "services.fail2ban.enable" ]
    )
    ++ map (path: "${path} cannot work, because a task cannot change its network; use it on the nodes") (
      filter isSet [ "networking.nat.enable" "networking.networkmanager.enable" "systemd.network.enable" ]
      ++ filter hasEntries [ "networking.interfaces" "networking.wg-quick.interfaces" "networking.wireguard.interfaces" "services.openvpn.servers" ]
    )
    ++ map (path: "${path} cannot work, because a task cannot start containers; declare them as apps, with `image` or `nixos`") (
      filter isSet [ "virtualisation.docker.enable" "virtualisation.podman.enable" ] ++ filter hasEntries [ "containers" ]
    )
    ++ optional (lib.any (one: !lib.elem one.fsType [ "none" "tmpfs" ]) (lib.attrValues config.fileSystems)) "fileSystems cannot mount disks or network file systems in a task; use `volumes`, or `container.volumes` for a directory of the nodes"
    ++ optional (ownValues options.networking.hosts != [ ] || ownValues options.networking.extraHosts != [ ])
      "networking.hosts and networking.extraHosts have no effect, because drover writes /etc/hosts; use the names of apps, or the DNS";

  # Files.

  faultsOfEtc = optional (isSet "system.etc.overlay.enable") "system.etc.overlay.enable cannot work, because a task cannot mount its image; set it to false, and do without system.nixos-init and the profiles perlless and bashless. /etc is new at each start anyway";

  faultsOfOwner =
    file:
    let
      parts = lib.splitString ":" file.owner;
      isAmong = all: name: builtins.match "[0-9]+" name != null || lib.any (one: one.name == name) (lib.attrValues all);
      missing = kind: name: optional (!isAmong config.users.${kind} name) "the `owner` of ${file.path} names ${name}, which is not in users.${kind}";
    in
    map (fault: "${fault}; choose another one. A service with DynamicUser reads a file with LoadCredential, without an `owner`") (
      missing "users" (lib.head parts) ++ concatMap (missing "groups") (lib.tail parts)
    );

  faults =
    concatMap faultsOfOwner (filter (file: file.owner or null != null) (listOf task "files"))
    ++ lib.concatLists (lib.mapAttrsToList faultsOfDynamicUser (enabledIn config.systemd.services))
    ++ lib.optionals (task ? volumes) faultsOfIds
    ++ faultsOfEtc;
in
{
  _file = ./mistakes.nix;

  assertions = [
    {
      assertion = options.system.stateVersion.highestPrio < (lib.mkOptionDefault null).priority;
      message = ''
        system.stateVersion is not set. It selects the formats of the data, such as PostgreSQL's major version, so an update of nixpkgs
        could make them unreadable. For a new system, add `system.stateVersion = "${config.system.nixos.release}";` and never change it. For data
        from a machine, use the value of that machine.'';
    }
  ]
  ++ map (message: {
    assertion = false;
    inherit message;
  }) faults;

  warnings = loopback ++ redirects ++ certificates ++ state ++ several ++ node ++ lib.optionals (!task ? volumes) faultsOfIds;
}
