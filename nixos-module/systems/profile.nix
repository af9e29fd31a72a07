# What every system has that drover boots as a task: NixOS without the parts for a machine, a network of its own and logins.
# drover adds the forwarding of the journal and the task's variables at run time.
{
  config,
  lib,
  modulesPath,
  options,
  pkgs,
  ...
}:
let
  inherit (lib) mkDefault mkForce;

  inherit (config.services) logrotate userborn;
  housekeeping = [
    "/var/log/btmp"
    "/var/log/wtmp"
  ];

  # With userborn or sysusers, these services do the work of activation scripts.
  activators = [
    "agenix-install-secrets"
    "sops-install-secrets"
    "sops-install-secrets-for-users"
    "userborn"
  ];
  keepsPasswd = userborn.enable && !userborn.static or false;
  fixed = id: all: lib.escapeShellArg (toString (map (one: "${one.name}:${toString one.${id}}") (lib.filter (one: one.enable or true && one.${id} != null) (lib.attrValues all))));
in
{
  imports = [ (modulesPath + "/profiles/minimal.nix") ];

  boot.isContainer = true;

  # These are in the store path, so each commit of nixpkgs would restart the system, even if none of its programs has changed.
  system.nixos = {
    label = config.system.nixos.release;
    revision = null;
    versionSuffix = "";
  };

  # drover replaces the task instead of switching it, and its store is read-only.
  nix.enable = mkDefault false;
  system.disableInstallerTools = mkDefault true;
  system.switch.enable = mkDefault false;

  # drover mounts these.
  boot.nixStoreMountOpts = mkForce [ ];
  boot.specialFileSystems = mkForce { };
  environment.etc = {
    hostname.enable = false;
    hosts.enable = false;
    "resolv.conf".enable = false;
  };

  # drover configures the network, and root may not change it.
  networking = {
    dhcpcd.enable = mkDefault false;
    firewall.enable = mkDefault false;
    resolvconf.enable = false;
    useDHCP = mkDefault false;
    useHostResolvConf = false;
  };

  # There is no console.
  services.logind.enable = mkDefault false;
  users.manageLingering = mkDefault config.services.logind.enable;
  systemd.enableEmergencyMode = mkDefault false;
  systemd.services.console-getty.enable = false;
  systemd.targets.getty.enable = false;

  # On a machine, logind starts D-Bus. `systemd-run --wait` needs it, as in nextcloud-occ.
  systemd.sockets.dbus.wantedBy = [ "sockets.target" ];

  # These are about the kernel and the disks, which belong to the node.
  boot.bcache.enable = mkDefault false;
  boot.kexec.enable = mkDefault false;
  services.fstrim.enable = mkDefault false;
  systemd.coredump.enable = mkDefault false;
  systemd.oomd.enable = mkDefault false;
  systemd.services.systemd-sysctl.enable = false;
  systemd.shutdownRamfs.enable = mkDefault false;
  # It is made from the kernel's configuration, so each new kernel would restart the system.
  environment.etc."sysctl.d/55-nixos-aslr-entropy.conf".enable = false;

  fonts.fontconfig.enable = mkDefault false;
  programs.fuse.enable = mkDefault false;
  programs.nano.enable = mkDefault false;

  # No program can gain privileges. Links take the place of the wrappers, so that root can still call them, as PAM does.
  security.enableWrappers = false;
  security.sudo.enable = mkDefault false;
  systemd.tmpfiles.settings.drover-wrappers = lib.mapAttrs' (
    _: wrapper: lib.nameValuePair "${config.security.wrapperDir}/${wrapper.program}" { L.argument = "${wrapper.source}"; }
  ) (lib.filterAttrs (_: wrapper: wrapper.enable) config.security.wrappers);

  # The store belongs to nobody here, and ssh and logrotate reject a configuration that does not belong to root. With a mode, it is a copy.
  programs.ssh.systemd-ssh-proxy.enable = mkDefault false;
  environment.etc."logrotate.conf" = lib.mkIf logrotate.enable {
    source = options.services.logrotate.configFile.default;
    mode = "0444";
  };
  services.logrotate = {
    configFile = mkDefault "/etc/logrotate.conf";
    # Logs in /var would otherwise fill the volume. It overrides the minimal profile.
    enable = lib.mkOverride 900 (removeAttrs logrotate.settings housekeeping != { });
  };

  # A machine boots although an activation script has failed. Here no service starts then, and the task fails, because drover watches
  # what multi-user.target pulls in.
  systemd.services.drover-activation = {
    description = "Result of the activation scripts";
    requiredBy = [ "sysinit.target" ];
    wantedBy = [ "multi-user.target" ];
    before = [ "sysinit.target" ];
    wants = map (name: "${name}.service") (lib.filter (name: config.systemd.services ? ${name}) activators);
    unitConfig.DefaultDependencies = false;
    serviceConfig = {
      Type = "oneshot";
      RemainAfterExit = true;
      ExecStart = "${pkgs.runtimeShell} ${./check-activation.sh} /run/log/stage-2-init.log";
    };
  };
  # After an `exit` in such a script, init finds no systemd. This line becomes the reason of the task.
  boot.postBootCommands = lib.mkAfter ''
    [ -e /run/current-system ] || echo "the activation has failed, because one of its scripts has called exit; the log has their output"
  '';

  # /etc is new at each start.
  services.userborn.passwordFilesLocation = lib.mkIf keepsPasswd (mkDefault "/var/lib/nixos");
  # Scripts run in the order of their names. With userborn, the script `users` must stay empty, so it cannot depend on this one.
  system.activationScripts."00-drover-ids" = lib.mkIf (keepsPasswd || !userborn.enable && !config.systemd.sysusers.enable) ''
    PATH=$PATH:${pkgs.gawk}/bin ${pkgs.runtimeShell} ${./carry-ids.sh} /var/lib ${
      if keepsPasswd then "${lib.escapeShellArg userborn.passwordFilesLocation} ${lib.getExe userborn.package} ${fixed "uid" config.users.users} ${fixed "gid" config.users.groups}" else "/var/lib/nixos"
    }
  '';
  services.openssh.hostKeys = mkDefault (
    map (key: key // { path = "/var/lib/ssh/${baseNameOf key.path}"; }) options.services.openssh.hostKeys.default
  );
}
