{ drover, nixpkgs, sops-nix, ... }:
drover.lib.mkCluster {
  name = "site";
  pkgs = nixpkgs.legacyPackages.x86_64-linux;
  hardware = _: ./hardware.nix;
  appliedBy = "n1";

  machines.n1 = { config, ... }: {
    imports = [ ./roles.nix sops-nix.nixosModules.sops ];
    sops.defaultSopsFile = ./secrets/secrets.yaml;
    sops.age.sshKeyPaths = [ "/etc/ssh/ssh_host_ed25519_key" ];
    sops.secrets.authority = { };
    services.drover.master.authorityFile = config.sops.secrets.authority.path;
  };

  apps = { config, ... }: {
    sops.secrets.token = { };
    services.drover.secrets."/report/token".file = config.sops.secrets.token.path;
  };

  # Virtual machines cannot decrypt your secrets. The test writes values of its own into the files.
  test.defaults = { lib, ... }: { system.activationScripts.setupSecrets = lib.mkForce ""; };
}
