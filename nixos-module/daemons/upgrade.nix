# How this machine upgrades itself for `drover nodes upgrade`. The agent runs the command in a transient unit, which a switch leaves alone.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (lib) types;

  cfg = config.services.drover;
  inherit (cfg.agent) upgrade;
  path = lib.makeBinPath [
    config.nix.package
    pkgs.coreutils
  ];
in
{
  options.services.drover.agent.upgrade = {
    trustedKeys = lib.mkOption {
      type = types.listOf (types.strMatching "[^:[:space:]]+:[A-Za-z0-9+/]{43}=");
      default = [ ];
      example = [ "deploy-1:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=" ];
      description = ''
        Public keys of Nix. `drover nodes upgrade --closure` can switch this machine to any system that one of them has signed, so do not
        list the key of a public cache. The machine fetches the system from its substituters, and reboots if the kernel, the initrd or the
        kernel's modules differ. With keys, `settings.agent.trust_closures` is off by default, so the closures of apps need signatures too.
      '';
    };

    unit = lib.mkOption {
      type = types.nullOr (types.strMatching ".+[.]service");
      default = null;
      example = "nixos-upgrade.service";
      description = "A service that `drover nodes upgrade` starts on this machine if it names no closure.";
    };
  };

  config = lib.mkIf (cfg.enable && cfg.agent.enable) {
    services.drover.settings.agent = lib.mkMerge [
      # Other nodes than those that applied a system get it only this way. Without systems, an upgrade must not widen whom a node trusts.
      # With unsigned paths, a master could replace a dependency of a signed system.
      { trust_closures = lib.mkDefault (cfg.agent.systems != [ ] && upgrade.trustedKeys == [ ]); }
      (lib.mkIf (upgrade.unit != null) { upgrade.unit = upgrade.unit; })
      (lib.mkIf (upgrade.trustedKeys != [ ]) {
        upgrade.closure_command = ''PATH=${path}:$PATH exec /bin/sh ${./switch-closure.sh} ${lib.escapeShellArg (toString upgrade.trustedKeys)} "$1"'';
      })
    ];
  };
}
