{ cluster, deploy-rs }:
{
  deploy.nodes = builtins.mapAttrs (name: machine: {
    hostname = name;
    sshUser = "root";
    # In seconds. It must be longer than services.drover.apply.timeout.
    activationTimeout = 900;
    profiles.system.path = deploy-rs.lib.x86_64-linux.activate.nixos machine;
  }) cluster.nixosConfigurations;
}
