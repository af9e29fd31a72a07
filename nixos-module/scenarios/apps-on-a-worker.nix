# An agent that imports the apps of the cluster, so that their programs are in its Nix store. Another machine applies them.
{ config, lib, ... }:
{
  imports = [
    ./agent-only.nix
    ../template/apps.nix
  ];

  services.drover.apply.enable = false;

  assertions = [
    {
      assertion = lib.elem config.system.build.droverPrograms config.system.extraDependencies;
      message = "the programs of the apps are not protected from garbage collection";
    }
    {
      assertion = !(config.systemd.services ? droverd-apply);
      message = "the agent applies the apps";
    }
  ];
}
