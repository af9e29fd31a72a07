# What the units have in common that run the client `drover`: to get an identity, to set up backups, or to apply apps. It needs only `builtins`.
let
  inherit (builtins)
    attrNames
    concatStringsSep
    filter
    match
    replaceStrings
    toJSON
    ;

  agent = (import ./units.nix).service "droverd-agent" { };
  filterNames = holds: attributes: removeAttrs attributes (filter (name: !holds name) (attrNames attributes));
in
rec {
  # It exists once the machine has applied apps.
  appliedFile = "/var/lib/drover-apply/applied.json";

  # A command line of a unit in which systemd expands nothing.
  command = words: concatStringsSep " " (map (word: replaceStrings [ "%" "$" ] [ "%%" "$$" ] (toJSON word)) words);

  # The sandbox of the agent, for units that need as little: the network, and writing to StateDirectory=.
  sandbox = filterNames (
    key:
    match "(CapabilityBoundingSet|DevicePolicy|LockPersonality|MemoryDeny|NoNewPrivileges|Private|Protect|ReadOnlyPaths|Restrict|SystemCall|UMask).*" key
    != null
  ) agent.serviceConfig;

  # A unit that runs until something has happened, and then starts the units `next`, which systemd has skipped until then. With Type=exec
  # neither a switch nor the boot waits for it, so machines can be deployed in any order.
  preparation =
    { next, serviceConfig, ... }@unit:
    removeAttrs unit [ "next" ]
    // {
      documentation = [ "https://github.com/drover/drover/blob/main/docs/guide/nixos.md" ];
      wantedBy = [ "multi-user.target" ];
      before = next;
      onSuccess = next;
      wants = [ "network-online.target" ];
      after = [ "network-online.target" ];
      startLimitIntervalSec = 0;
      serviceConfig =
        sandbox
        // {
          Type = "exec";
          Restart = "on-failure";
          RestartSec = "5s";
        }
        // serviceConfig;
    };
}
