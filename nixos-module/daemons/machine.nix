# What the daemons need on a machine: all that differs on NixOS from the files in `units/`. It is a pure function of plain values and
# needs only `builtins`. The module passes the result to the options of NixOS, and the lab builds its NixOS-shaped nodes from it
# (`tests/vm/nixos/machine.nix`).
{
  # The value of services.drover.
  cfg,
  # Package name -> store path, or a value that converts to it.
  pkgs,
  # The store path of drover.toml.
  configFile,
  # systemd.globalEnvironment.
  globalEnvironment,
}:
let
  inherit (builtins)
    attrNames
    concatMap
    concatStringsSep
    filter
    isList
    listToAttrs
    match
    replaceStrings
    toJSON
    ;
  inherit (import ./addresses.nix)
    gatewayOf
    isLoopback
    portOf
    rangeOf
    ;
  units = import ./units.nix;
  inherit (units) stateDir;
  inherit (import ./client-units.nix) appliedFile command preparation sandbox;
  inherit (cfg) settings;

  optionals = condition: list: if condition then list else [ ];
  optionalAttrs = condition: attributes: if condition then attributes else { };
  forEach =
    names: value:
    listToAttrs (
      map (name: {
        inherit name;
        value = value name;
      }) names
    );

  drover = "${cfg.package}/bin/drover";
  flag =
    name: values:
    concatMap (value: [
      name
      value
    ]) (if isList values then values else optionals (values != null) [ values ]);

  # The daemons.

  withDroverd = name: units.service name { "/usr/bin/droverd" = "${cfg.package}/bin/droverd"; };

  # The unit does not name the file that the daemon reads, so a change of the file needs a restart trigger.
  daemon = role: withDroverd "droverd-${role}" // { restartTriggers = [ configFile ]; };

  # Identities.

  # A unit that creates the identity of `role`, and with `withAgent` also that of an agent. When the master starts for the first time,
  # systemd gives the master's directory to its user.
  identity =
    {
      description,
      role,
      withAgent ? false,
      path ? [ ],
      serviceConfig ? { },
      arguments,
    }:
    let
      roles = [ role ] ++ optionals withAgent [ "agent" ];
    in
    preparation {
      inherit description path;
      next = map (role: "droverd-${role}.service") roles;
      unitConfig.ConditionPathExists = map (role: "|!${stateDir}/${role}/pki/identity.json") roles;
      serviceConfig = {
        StateDirectory = "droverd";
        # The command reads the file with the secret itself, wherever it is, and can say that it is missing.
        ProtectHome = "read-only";
        PrivateTmp = "no";
        ExecStart = "${drover} ${
          command (
            arguments
            ++ [
              "--no-start"
              "--wait"
            ]
            ++ flag "--data-dir" stateDir
            ++ flag "--name" settings.name
            ++ optionals (role == "master") (flag "--advertise" settings.master.advertise)
            ++ optionals withAgent [ "--agent" ]
          )
        }";
      }
      // serviceConfig;
    };

  clusterInit = identity {
    description = if restores then "Restore a drover cluster" else "Create a drover cluster";
    role = "master";
    withAgent = cfg.agent.enable;
    # The system's path has restic, and ssh for SFTP.
    path = optionals restores [ "/run/current-system/sw" ];
    serviceConfig =
      # A machine that has applied apps was in a cluster. Its other masters may still run them, even if none responds now.
      optionalAttrs (builtins.length cfg.masters > 1) {
        ExecStartPre = "/bin/sh -c '! test -e ${appliedFile} || echo another machine >${stateDir}/existing-cluster'";
      }
      // optionalAttrs restores sandboxOfRestore;
    arguments = [
      "cluster"
      "init"
    ]
    # The backup contains the authority.
    ++ (if restores then restoreArguments else flag "--authority-file" cfg.master.authorityFile)
    ++ flag "--peer" cfg.masters;
  };

  join =
    role:
    identity {
      description = "Join a drover cluster as ${role}";
      inherit role;
      withAgent = role == "master" && cfg.agent.enable && cfg.agent.join == null;
      arguments = [
        "node"
        "join"
      ]
      ++ flag "--role" role
      ++ flag "--token-file" cfg.${role}.join.tokenFile
      ++ flag "--master" cfg.${role}.join.master;
    };

  # Backups. The lab's machines have only those of these options that they set.

  hasDestination = cfg.backups.repository or null != null;
  restores = hasDestination && cfg.backups.restore or false;
  isRehearsal = restores && cfg.backups.rehearsal or false;
  destination = [
    cfg.backups.repository
  ]
  ++ flag "--env-file" cfg.backups.environmentFile or null
  ++ flag "--key-file" cfg.backups.keyFile;

  restoreArguments = [ "--restore" ] ++ destination ++ optionals isRehearsal [ "--rehearsal" ] ++ optionals (cfg.backups.sealed or false) [ "--sealed" ];

  # restic writes temporary files, and a lock into the repository. The client gives the history to the owner of its directory.
  sandboxOfRestore = {
    SystemCallFilter = sandbox.SystemCallFilter ++ [ "@chown" ];
    PrivateTmp = "yes";
    ReadWritePaths = optionals (match "/.*" cfg.backups.repository != null) [
      (replaceStrings [ "%" ] [ "%%" ] (toJSON "-${cfg.backups.repository}"))
    ];
  };

  # The files can change while no unit does. This unit exits when it has succeeded, so every switch starts it again. It repeats the command
  # itself, because a switch counts a unit as failed while that waits for its restart.
  setDestination = preparation {
    description = "Destination of the backups of the drover cluster";
    next = [ ];
    unitConfig = { };
    serviceConfig = {
      SupplementaryGroups = "drover";
      StateDirectory = "droverd-backups";
      ProtectHome = "read-only";
      PrivateTmp = "no";
      ExecStart = "/bin/sh ${
        command (
          [
            "-c"
            ''pause=5; until "$@"; do sleep $pause; pause=$((pause < 150 ? 2 * pause : 300)); done''
            "sh"
            drover
            "backups"
            "init"
          ]
          ++ destination
          ++ flag "--record" "/var/lib/droverd-backups/destination"
        )
      }";
    };
  };

  # The volume file. The system's path has the programs, also after the option was removed.

  hasVolumeFile = cfg.agent.enable && cfg.agent.volumeFile != null;
  mountVolumes = units.service "droverd-volumes" { "/usr/bin/drover" = drover; } // {
    path = [ "/run/current-system/sw" ];
  };

  # A unit of its own, so that a switch reports its failure, and the agent still starts with the volumes where they are.
  makeVolumeFile = mountVolumes // {
    description = "Make or enlarge the volume file of drover";
    wantedBy = [
      "multi-user.target"
      "droverd-agent.service"
    ];
    before = mountVolumes.before ++ [ "droverd-volumes.service" ];
    unitConfig = { inherit (mountVolumes.unitConfig) RequiresMountsFor StartLimitIntervalSec; };
    serviceConfig = mountVolumes.serviceConfig // {
      RemainAfterExit = "yes";
      ExecStart = "${mountVolumes.serviceConfig.ExecStart} ${cfg.agent.volumeFile}";
    };
  };

  # Tasks.

  # On NixOS, systemd's default PATH contains nothing that a task could use, and each unit has the global environment in its own file.
  # The task's own environment overrides both.
  taskDefaults =
    let
      packages = cfg.agent.path ++ map (name: pkgs.${name}) units.defaultPackages;
      directories = map (package: "${package.bin or package.out or package}/bin") packages;
      names = filter (name: name != "PATH" && globalEnvironment.${name} != null) (attrNames globalEnvironment);
    in
    ''
      [Service]
      ExecSearchPath=${concatStringsSep ":" directories}:/run/current-system/sw/bin
      ${concatStringsSep "\n" (map (name: "Environment=${toJSON "${name}=${globalEnvironment.${name}}"}") names)}
    '';

  # Names, edges and containers.

  resolvesNames = cfg.agent.enable && cfg.agent.resolveNames && settings.dns.listen != "off";
  hasBridge = cfg.agent.enable && cfg.agent.images.enable && cfg.agent.images.bridge.enable;
  # Containers cannot reach the node's loopback addresses, so systemd-resolved also listens on their bridge.
  resolvesOnBridge = resolvesNames && hasBridge;
  gateway = gatewayOf (settings.agent.images.bridge.subnet or "172.27.64.0/20");

  resolved =
    let
      unit = units.service "droverd-resolved" {
        "ip link" = "${pkgs.iproute2}/bin/ip link";
        "ip address" = "${pkgs.iproute2}/bin/ip address";
        "resolvectl" = "${pkgs.systemd}/bin/resolvectl";
      };
      domains = filter (domain: domain != "off") [
        settings.dns.domain
        settings.dns.mesos_domain
      ];
    in
    unit
    // {
      serviceConfig = unit.serviceConfig // {
        Environment = [
          "SERVER=${settings.dns.listen}"
          ''"DOMAINS=${toString (map (domain: "~${domain}") domains)}"''
        ];
      };
    };

  # No unit wants it: the agent starts it when it has written a configuration. On a reload, HAProxy executes the path again by which it was
  # started. That is a link to the version of the last switch, so an upgrade needs only a reload, which interrupts no client.
  haproxy =
    units.service "droverd-haproxy" {
      "/usr/sbin/haproxy" = "/etc/drover/haproxy";
    }
    // {
      restartTriggers = [ cfg.edge.package ];
      # Most updates of nixpkgs change a path in the unit, and a restart would close the ports.
      reloadIfChanged = true;
    };

  # The cluster network. Packets arrive on the link by which the node routes their source, so a strict reverse-path filter passes them.

  hasNetwork = cfg.agent.enable && cfg.agent.network.enable;
  networkLinks = optionals hasNetwork [
    "drover-node"
    "drover-wg"
  ];
  network = settings.master.network;
  opensTunnel = hasNetwork && cfg.agent.network.openFirewall && network.transport != "routes";

  hasPublicApi = settings.master.api_listen != "off" && !isLoopback settings.master.api_listen;
  opensEdge = cfg.edge.enable && cfg.edge.openFirewall;
  offeredPorts = if settings.agent.resources.ports == null then [ "31000-32000" ] else settings.agent.resources.ports;
  taskPorts = optionals (cfg.agent.enable && cfg.agent.openFirewall) (map rangeOf offeredPorts);
in
{
  inherit hasBridge hasPublicApi networkLinks;

  # The agent finds the programs of the cluster network and of backups in the system's path. A master needs restic to be restored.
  systemPackages =
    optionals hasNetwork (
      map (name: pkgs.${name}) [
        "conntrack-tools"
        "iproute2"
        "nftables"
        "wireguard-tools"
        "wireguard-go"
      ]
    )
    ++ optionals ((cfg.agent.enable || cfg.master.enable) && pkgs ? restic) [ pkgs.restic ]
    ++ optionals (hasVolumeFile && pkgs ? xfsprogs) [ pkgs.xfsprogs ];
  kernelModules =
    optionals hasNetwork [ "wireguard" ]
    ++ optionals hasVolumeFile [
      "loop"
      "xfs"
    ];

  services =
    optionalAttrs cfg.master.enable { droverd-master = daemon "master"; }
    // optionalAttrs cfg.agent.enable {
      # The agent runs HAProxy to check each configuration before use.
      droverd-agent = daemon "agent" // {
        path = optionals cfg.edge.enable [ cfg.edge.package ];
        # It is stopped while the volume file is made, and then offers the size of that.
        restartTriggers = [ configFile ] ++ optionals hasVolumeFile [ cfg.agent.volumeFile ];
      };
      droverd-volumes = mountVolumes;
      droverd-withdraw = withDroverd "droverd-withdraw";
      "droverd-app-watch@" = withDroverd "droverd-app-watch@";
      # A restart would stop the services that stop with the app, and a switch would wait for the app.
      "droverd-app@" = withDroverd "droverd-app@" // {
        restartIfChanged = false;
      };
    }
    // optionalAttrs cfg.master.clusterInit { droverd-cluster-init = clusterInit; }
    // optionalAttrs (cfg.master.join != null) { droverd-join-master = join "master"; }
    // optionalAttrs (cfg.agent.join != null) { droverd-join-agent = join "agent"; }
    // optionalAttrs (hasDestination && !isRehearsal) { droverd-backups = setDestination; }
    // optionalAttrs hasVolumeFile { droverd-volume-file = makeVolumeFile; }
    // optionalAttrs resolvesNames { droverd-resolved = resolved; }
    // optionalAttrs cfg.edge.enable { droverd-haproxy = haproxy; };

  sockets = forEach (optionals cfg.agent.enable [ "droverd-dns" ]) units.socket;

  paths = forEach (optionals cfg.agent.enable [ "droverd-app@" ]) units.path;

  targets = forEach (optionals cfg.agent.enable [ "droverd-backends" ]) units.target;

  slices = forEach (optionals cfg.agent.enable [
    "drover"
    "drover-apps"
    "drover-jobs"
    "drover-frameworks"
  ]) units.slice;

  # Path below the directory of units -> text. These names apply to the units of all tasks, of checks with a command, and of `drover exec`.
  dropIns = forEach (optionals cfg.agent.enable [
    "drover-.service.d/10-path.conf"
    "droverd-check-.service.d/10-path.conf"
    "droverd-exec-.service.d/10-path.conf"
  ]) (_: taskDefaults)
  // forEach (optionals cfg.agent.enable [ "drover-.service.d/10-order.conf" ]) (path: builtins.readFile (../../units + "/${path}"));

  # A switch fails if any unit is failed at its end, and that of a crashed task is until the agent has its result. So while a switch runs,
  # which is the parent of this script, systemd unloads such units immediately. The agent then has the result from a signal or the journal.
  activationScripts = optionalAttrs cfg.agent.enable {
    drover-tasks = ''
      case "''${NIXOS_ACTION-}" in switch | test)
        droverDropIn=/run/systemd/system/drover-.service.d/switch-$PPID.conf
        mkdir -p "''${droverDropIn%/*}"
        printf '[Unit]\nCollectMode=inactive-or-failed\n' >"$droverDropIn"
        ${pkgs.systemd}/bin/systemd-run --quiet --collect --property=DefaultDependencies=no --description="drover: end of a switch" \
          --setenv=PATH=${pkgs.coreutils}/bin:${pkgs.systemd}/bin \
          /bin/sh -c "tail --pid=$PPID --sleep-interval=0.2 --follow /dev/null; rm $droverDropIn; systemctl daemon-reload" ||
          rm "$droverDropIn"
      esac
    '';
  };

  # Path below /etc -> the target of the link.
  etc = optionalAttrs cfg.edge.enable { "drover/haproxy" = "${cfg.edge.package}/bin/haproxy"; };

  # Defaults for settings.agent.images.bridge.
  bridgeSettings = {
    plugins = "${pkgs.cni-plugins}/bin";
    iptables = "${pkgs.iptables}/bin/iptables";
  }
  // optionalAttrs resolvesOnBridge { name_servers = [ gateway ]; };

  # For resolved.conf.
  resolver = optionalAttrs resolvesOnBridge { DNSStubListenerExtra = [ gateway ]; };

  # dhcpcd would give the node's ends of these links addresses and routes, such as one for all of 169.254.0.0/16.
  denyInterfaces =
    optionals hasBridge [
      "drover0"
      "veth*"
    ]
    ++ optionals resolvesNames [ "drover-dns*" ]
    ++ networkLinks;

  # For networking.firewall.
  firewall = {
    allowedTCPPorts =
      optionals (cfg.master.enable && cfg.openFirewall) [ (portOf settings.master.cluster_listen) ]
      ++ optionals (cfg.master.enable && cfg.openApiFirewall && hasPublicApi) [ (portOf settings.master.api_listen) ]
      ++ optionals opensEdge (
        filter (port: port != "off") [
          settings.edge.http_port
          settings.edge.https_port
        ]
      );
    allowedTCPPortRanges = taskPorts ++ optionals opensEdge (map rangeOf settings.edge.ports);
    allowedUDPPorts = optionals opensTunnel [ (if network.port == null then 7072 else network.port) ];
    allowedUDPPortRanges = taskPorts;
    interfaces = optionalAttrs resolvesOnBridge {
      drover0.allowedTCPPorts = [ 53 ];
      drover0.allowedUDPPorts = [ 53 ];
    };
    # Used with networking.firewall.filterForward, which already lets published ports pass. The router behind drover-node has its own rules.
    extraForwardRules = concatStringsSep "\n" (
      optionals hasBridge [ ''iifname "drover0" accept'' ]
      ++ optionals hasNetwork [
        ''iifname "drover-node" accept''
        ''oifname "drover-node" accept''
      ]
    );
  };
}
