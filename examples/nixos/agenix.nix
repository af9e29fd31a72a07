{ agenix, drover, nixpkgs, ... }:
drover.lib.mkCluster {
  name = "site";
  pkgs = nixpkgs.legacyPackages.x86_64-linux;
  hardware = _: ./hardware.nix;
  appliedBy = "n1";

  machines.n1 = { config, ... }: {
    imports = [ ./roles.nix agenix.nixosModules.default ];
    age.identityPaths = [ "/etc/ssh/ssh_host_ed25519_key" ];
    age.secrets.authority.file = ./secrets/authority.age;
    services.drover.master.authorityFile = config.age.secrets.authority.path;
  };

  apps = { config, ... }: {
    age.secrets.token.file = ./secrets/token.age;
    services.drover.secrets."/report/token".file = config.age.secrets.token.path;
  };

  # Virtual machines cannot decrypt your secrets. The test writes values of its own into the files.
  test.defaults = { lib, ... }: {
    system.activationScripts = lib.genAttrs [ "agenixInstall" "agenixChown" ] (_: lib.mkForce "");
  };
}
