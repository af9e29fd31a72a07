# The services with which a machine applies its apps and jobs. Like `../daemons/machine.nix`, it needs only `builtins`, and the lab uses it too.
{
  # The value of services.drover.
  cfg,
  # Package name -> store path, or a value that converts to it.
  pkgs,
  # The store paths of the definitions of apps and jobs, and of `set-secrets.sh`.
  appsFile,
  secretsScript,
}:
let
  inherit (builtins)
    attrNames
    concatMap
    elemAt
    filter
    foldl'
    head
    isList
    match
    split
    ;
  inherit (import ../daemons/client-units.nix) appliedFile command preparation;
  units = import ../daemons/units.nix;

  optionals = condition: list: if condition then list else [ ];
  optionalAttrs = condition: attributes: if condition then attributes else { };

  drover = "${cfg.package}/bin/drover";

  declaresAny = cfg.apps != { } || cfg.jobs != { } || cfg.notifiers != { };
  awaitsNodes = cfg.apply.enable && declaresAny && cfg.apply.minNodes > 0;

  rehearse = if cfg.apply.rehearse then " ${command ([ "--rehearse" ] ++ cfg.apply.rehearseFlags)}" else "";

  applyUnit = units.service "droverd-apply" {
    "/usr/bin/drover" = drover;
    # If the definitions differ between two generations, so does the unit: a switch or rollback restarts it, and fails if it fails.
    "/etc/drover/apps.d" = "${appsFile}";
    # Without a configured host name, systemd inserts the one at run time.
    "%H" = if cfg.apply.owner == null then "%H" else cfg.apply.owner;
    " --push" = if cfg.apply.push then " --push" else "";
    " --record" = "${rehearse} --timeout ${cfg.apply.timeout} --record";
  };
  nodesFile = "/var/lib/drover-apply/has-nodes";

  token = optionalAttrs (cfg.apply.tokenFile != null) { LoadCredential = [ "token:${cfg.apply.tokenFile}" ]; };
  client =
    optionalAttrs (cfg.apply.address != null) { DROVER_ADDR = cfg.apply.address; }
    // optionalAttrs (cfg.apply.tokenFile != null) { DROVER_API_TOKEN_FILE = "%d/token"; }
    // optionalAttrs (cfg.apply.caFile != null) { DROVER_CACERT = "${cfg.apply.caFile}"; };

  apply = applyUnit // {
    # A switch first restarts units, and then starts what the targets want. After a restart that has failed, it would so deploy a bad version
    # a second time, and undo its rollback.
    stopIfChanged = true;
    unitConfig =
      removeAttrs applyUnit.unitConfig [
        "ConditionDirectoryNotEmpty"
        "ConditionPathExists"
      ]
      # Without any declarations it still runs once, to remove the previous ones.
      // optionalAttrs (!declaresAny || awaitsNodes) {
        ConditionPathExists = [ "|${appliedFile}" ] ++ optionals awaitsNodes [ "|${nodesFile}" ];
      };
    serviceConfig =
      applyUnit.serviceConfig
      // token
      # The masters reject a definition that names a missing secret.
      // optionalAttrs hasSecrets {
        ExecStart = [
          setSecrets
          applyUnit.serviceConfig.ExecStart
        ];
      };
    environment = client;
  };

  hasSecrets = cfg.apply.enable && cfg.secrets != { };

  # With `+` it runs outside the sandbox: the files may be anywhere, and belong to any user.
  setSecrets =
    let
      seconds = {
        s = 1;
        min = 60;
        h = 3600;
        d = 86400;
      };
      timeout = foldl' (sum: part: sum + builtins.fromJSON (head part) * seconds.${elemAt part 1}) 0 (
        filter isList (split "0*([0-9]+)(s|min|h|d)" cfg.apply.timeout)
      );
      wordsOf =
        name:
        let
          secret = cfg.secrets.${name};
          path = "/${head (match "/*(.*[^/])/*" name)}";
        in
        if secret.generate or false then
          [ "generated" path (toString secret.length or 32) ]
        else
          [ (if secret.raw or false then "raw" else "text") path (toString secret.file) ];
    in
    "+${pkgs.bash}/bin/bash ${secretsScript} ${drover} ${toString timeout} ${command (concatMap wordsOf (attrNames cfg.secrets))}";

  # The file of a secret can change while no unit does. This unit never stays active, so every switch starts it again.
  secrets = apply // {
    description = "Secrets that this machine declares";
    documentation = [ "https://github.com/drover/drover/blob/main/docs/guide/nixos.md" ];
    after = apply.after ++ [ "droverd-apply.service" ];
    unitConfig = removeAttrs apply.unitConfig (optionals (!awaitsNodes) [ "ConditionPathExists" ]);
    serviceConfig = removeAttrs apply.serviceConfig [ "RemainAfterExit" ] // {
      ExecStart = setSecrets;
    };
  };

  # The masters can lose closures while no definition changes, because their backups lack them. This unit runs at
  # every switch, and nothing waits for it. It stops trying if the files are invalid or the token is not an administrator's.
  pushClosures = preparation {
    description = "Closures of the apps and jobs that this machine declares";
    next = [ ];
    unitConfig = { };
    serviceConfig = token // {
      inherit (applyUnit.serviceConfig) ProtectHome SupplementaryGroups;
      ExecStart = "/bin/sh ${
        command [
          "-c"
          ''pause=5; until "$@"; do case $? in 2 | 77) exit 0 ;; esac; sleep $pause; pause=$((pause < 150 ? 2 * pause : 300)); done''
          "sh"
          drover
          "closures"
          "push"
          "-f"
          "${appsFile}"
        ]
      }";
    };
    environment = client;
  };

  awaitNodes = preparation {
    description = "Wait for the nodes of a new drover cluster";
    next = [ "droverd-apply.service" ];
    unitConfig.ConditionPathExists = [
      "!${appliedFile}"
      "!${nodesFile}"
    ];
    serviceConfig = token // {
      inherit (applyUnit.serviceConfig) StateDirectory StateDirectoryMode SupplementaryGroups;
      ExecStart = "/bin/sh -c '${drover} cluster wait --nodes ${toString cfg.apply.minNodes} && : >${nodesFile}'";
    };
    environment = client;
  };
in
optionalAttrs cfg.apply.enable { droverd-apply = apply; }
// optionalAttrs (cfg.apply.enable && cfg.apply.push && declaresAny) {
  droverd-closures = pushClosures // {
    after = apply.after ++ [ "droverd-apply.service" ];
  };
}
// optionalAttrs hasSecrets { droverd-secrets = secrets; }
// optionalAttrs awaitsNodes { droverd-await-nodes = awaitNodes; }
