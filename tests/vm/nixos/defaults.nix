# The defaults of the options of services.drover that `nixos-module/daemons/machine.nix` reads, for the lab, which has no module system. The flake's
# check `module-lab` compares them with the real ones. `config` is the merged configuration of the machine.
{
  name,
  config,
  pkgs,
}:
let
  cfg = config.services.drover;
in
{
  package = pkgs.drover;
  masters = [ ];
  openFirewall = false;
  openApiFirewall = false;
  apps = { };
  jobs = { };
  notifiers = { };
  secrets = { };
  master = {
    enable = false;
    clusterInit = false;
    authorityFile = null;
    join = if cfg.master ? join then { master = cfg.masters; } else null;
  };
  agent = rec {
    enable = false;
    openFirewall = false;
    path = [ ];
    volumeFile = null;
    resolveNames = config.services.resolved.enable or false;
    systems = (import ../../../nixos-module/systems/declared.nix).grantsOf cfg;
    images.enable = (import ../../../nixos-module/apps/images.nix).declaredBy cfg != [ ] || cfg.agent.systems or systems != [ ];
    images.bridge.enable = true;
    network.enable = true;
    network.openFirewall = true;
    join = if cfg.agent ? join then { master = cfg.masters; } else null;
  };
  edge = {
    enable = false;
    openFirewall = false;
    package = pkgs.haproxy;
  };
  apply = {
    enable = cfg.master.enable or false;
    owner = name;
    push = true;
    timeout = "5min";
    minNodes = 0;
    rehearse = false;
    rehearseFlags = [ ];
    address = null;
    tokenFile = null;
    caFile = null;
  };
  settings = {
    inherit name;
    master = {
      api_listen = "127.0.0.1:7070";
      cluster_listen = "0.0.0.0:7071";
      advertise = null;
      network.transport = null;
      network.port = null;
    };
    agent.masters = (if cfg.master.enable or false then [ "127.0.0.1:7071" ] else [ ]) ++ cfg.masters or [ ];
    agent.trust_closures = cfg.agent.systems or ((import ../../../nixos-module/systems/declared.nix).grantsOf cfg) != [ ];
    agent.resources.ports = null;
    dns = {
      listen = "127.0.0.1:8653";
      domain = "drover.internal";
      mesos_domain = "mesos";
    };
    edge = {
      http_port = 80;
      https_port = 443;
      ports = [ "10000-20000" ];
    };
  };
}
