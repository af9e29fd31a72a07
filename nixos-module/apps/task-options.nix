# The options for the program, the placement and the reservation, which both apps and jobs have.
{
  lib,
  mkMember,
  withUnit,
  # Image -> its archive.
  archiveOf,
  # The type of any JSON value.
  jsonType,
  ...
}:
let
  inherit (lib) types;
in
{
  enable = lib.mkOption {
    type = types.bool;
    default = true;
    description = "Whether to declare this app or job. If `false`, it is removed from the cluster.";
  };

  command = mkMember (types.either types.str (types.nonEmptyListOf types.str)) {
    example = lib.literalExpression ''[ (lib.getExe pkgs.restic) "backup" "/srv" ]'';
    description = ''
      The program, as an alternative to {option}`script`. It is either a list with the path and the arguments, which runs without a
      shell, or a command line for {command}`/bin/sh -c` on the node. A list cannot use `$PORT0`, the port that drover assigns to an
      app.
    '';
  };

  cmd = mkMember types.nonEmptyStr {
    example = "exec backup /srv";
    description = "A command line for {command}`/bin/sh -c`; the same as {option}`command` with a string.";
  };

  args = mkMember (types.nonEmptyListOf types.str) {
    example = lib.literalExpression ''[ (lib.getExe pkgs.restic) "backup" "/srv" ]'';
    description = ''
      A program with its arguments; the same as {option}`command` with a list. With {option}`image`, they are the arguments of its
      entry point.
    '';
  };

  image = mkMember (types.either types.nonEmptyStr types.path) {
    apply = archiveOf;
    example = "postgres:17";
    description = ''
      An OCI image to run in, on nodes with {option}`services.drover.agent.images.enable`: its name in a registry, or an image of
      `pkgs.dockerTools`, which nodes get through the Nix store. Without {option}`cmd` and {option}`args`, the task runs the program of
      the image.
    '';
  };

  network =
    mkMember
      (types.enum [
        "cluster"
        "host"
        "bridge"
        "none"
      ])
      {
        description = ''
          The network of the tasks. On `cluster`, each has an address of its own, and reaches the apps of its group by their names. If
          `null`, a new app or job has `cluster` with an image or a system, and `host` without; an existing one keeps its network.
        '';
      };

  reachableFrom = lib.mkOption {
    type = types.listOf types.nonEmptyStr;
    default = [ ];
    example = [ "/reports" ];
    description = ''
      Groups, apps and jobs that may connect to the tasks on the cluster network, besides those of the same top-level group. `"/"` means
      all tasks.
    '';
  };

  egress = mkMember (types.listOf types.nonEmptyStr) {
    example = [
      "internet"
      "10.1.2.0/24"
    ];
    description = ''
      What the tasks may connect to outside the cluster network: `"internet"` for public addresses except those of nodes, IPv4 addresses,
      and networks. An empty list allows nothing, and `null` everything. The tasks must be on the cluster network.
    '';
  };

  constraints = lib.mkOption {
    type = types.listOf (types.nonEmptyListOf types.str);
    default = [ ];
    example = [
      [
        "hostname"
        "UNIQUE"
      ]
      [
        "rack"
        "IS"
        "a"
      ]
    ];
    description = ''
      Constraints on the nodes for the tasks. Each is a list of an attribute of the nodes or `hostname`, an operator (`UNIQUE`,
      `CLUSTER`, `GROUP_BY`, `MAX_PER`, `LIKE`, `UNLIKE`, `IS`; for a job also `EQUALS`), and the operator's value.
      {option}`services.drover.settings.agent.attributes` sets the attributes of a node.
    '';
  };

  taskKillGracePeriodSeconds = mkMember (withUnit types.numbers.nonnegative) {
    example = "2min";
    description = "Time between SIGTERM and SIGKILL. If `null`, it is 10 seconds, and 150 for a system.";
  };

  user = mkMember types.nonEmptyStr {
    example = "backup";
    description = ''
      Account on the node under which the task runs. The node must allow it in
      {option}`services.drover.settings.agent.tasks.users`. If `null`, the task gets a dynamic user.
    '';
  };

  credentials = lib.mkOption {
    type = types.attrsOf types.path;
    default = { };
    example.db-password = "/run/secrets/shop/db-password";
    description = ''
      Secrets that are files on the nodes, as an alternative to {option}`services.drover.secrets`.
      The attribute name is the name of the credential, the value is a file on the nodes. The task reads it from
      {file}`$CREDENTIALS_DIRECTORY/<name>`, which no other user can read. The nodes must allow it in
      {option}`services.drover.settings.agent.tasks.credentials`. The file must not be in the Nix store, which every user can read.
    '';
  };

  cpus = mkMember (withUnit types.numbers.nonnegative) {
    example = 0.5;
    description = "Number of CPUs reserved for each task. It is the task's share of a busy node, not an upper limit. If `null`, it is 0.1, but an existing app with 1 keeps that.";
  };

  mem = mkMember (withUnit types.numbers.positive) {
    example = "512M";
    description = "Memory reserved for each task, and its limit unless {option}`resourceLimits.mem` is set. A number is in MiB.";
  };

  disk = mkMember (withUnit types.numbers.nonnegative) {
    example = "10G";
    description = "Disk space of each task. A number is in MiB. It is a limit only with {option}`enforceDisk`.";
  };

  definition = lib.mkOption {
    type = types.attrsOf jsonType;
    default = { };
    description = ''
      Fields of the definition, as in {file}`docs/reference/fields.md`. They override those that result from options.
    '';
  };
}
