# The options that only apps have.
{
  lib,
  membersOf,
  mkMember,
  withUnit,
  ...
}:
# The name of the app's attribute.
name:
let
  inherit (lib) types;

  fields = import ./fields.nix;
  optionsOf = import ./field-options.nix { inherit lib; };

  port = types.submodule {
    options = {
      name = mkMember (types.strMatching "[a-z0-9]([a-z0-9-]*[a-z0-9])?") {
        example = "http";
        description = "Name of the port. If it is `http`, the environment variable {env}`PORT_HTTP` contains the port number.";
      };
      port = lib.mkOption {
        type = types.port;
        default = 0;
        example = 10080;
        description = "Service port on which edges serve this port. If it is 0, drover chooses one.";
      };
      protocol = mkMember (types.enum [
        "tcp"
        "udp"
        "udp,tcp"
      ]) { description = "Transport protocol. If `null`, it is `tcp`."; };
      labels = lib.mkOption {
        type = types.attrsOf types.str;
        default = { };
        description = "Labels of this port.";
      };
    };
  };

  route = types.submodule {
    options = membersOf "routes" // {
      host = lib.mkOption {
        type = types.nonEmptyStr;
        example = "shop.example.org";
        description = "Host name of the requests, or a wildcard for one label: `*.example.org`.";
      };
      path = mkMember (types.strMatching "/.*") {
        example = "/api";
        description = "Only requests for this path and those below it. If `null`, it is `/`.";
      };
      port = mkMember (types.either types.port types.nonEmptyStr) {
        example = 8000;
        description = "Port on which the program listens, or the name of one of {option}`ports`. If `null`, it is the first of those.";
      };
      https = mkMember types.bool { description = "Whether the host name gets a certificate. If `null`, it does."; };
      redirect = mkMember types.bool { description = "Whether HTTP is redirected to HTTPS. If `null`, it is, with {option}`https`."; };
      shared = mkMember types.bool { description = "Whether apps of other top-level groups may use other paths of the host name."; };
    };
  };

  healthCheck = types.submodule {
    options = {
      protocol =
        mkMember
          (types.enum [
            "HTTP"
            "HTTPS"
            "TCP"
            "MESOS_HTTP"
            "MESOS_HTTPS"
            "MESOS_TCP"
            "COMMAND"
          ])
          {
            description = "Kind of the check. If `null`, it is `COMMAND` if {option}`command` is set, and otherwise `HTTP`.";
          };
      path = mkMember types.str {
        example = "/health";
        description = "Path of the request.";
      };
      command = mkMember (types.either types.str (types.submodule { options = optionsOf (fields.of (fields.of fields.app.healthChecks).command); })) {
        example = "test -e ready";
        description = "Shell command that runs in the same way as the task, also as `{ value = …; }`. The check passes if it exits with 0.";
      };
      portIndex = mkMember types.ints.unsigned { description = "Index of one of the app's ports, counted from 0."; };
      port = mkMember types.port { description = "Port number, as an alternative to {option}`portIndex`."; };
      gracePeriodSeconds = mkMember (withUnit types.numbers.nonnegative) {
        description = "How long failures are ignored after the start, until the first success. If `null`, it is 300.";
      };
      intervalSeconds = mkMember (withUnit types.numbers.positive) {
        description = "Time from the end of one check to the start of the next. If `null`, it is 60.";
      };
      timeoutSeconds = mkMember (withUnit types.numbers.positive) {
        description = "A check that takes longer fails. If `null`, it is 20.";
      };
      delaySeconds = mkMember (withUnit types.numbers.nonnegative) {
        description = "Time before the first check, only for `MESOS_…` and `COMMAND`. If `null`, it is 0, but an existing app with 15 keeps that.";
      };
      maxConsecutiveFailures = mkMember types.ints.unsigned {
        description = "Number of failures in a row that are tolerated before the instance is replaced. If `null`, it is 3. With 0 it is never replaced.";
      };
      ignoreHttp1xx = mkMember types.bool {
        description = "Whether to ignore the status codes 100 to 199, instead of treating them as failures.";
      };
      ipProtocol = mkMember (types.enum [
        "IPv4"
        "IPv6"
      ]) { description = "Version of IP, only for `MESOS_…`. If `null`, it is `IPv4`."; };
    };
  };
in
{
  id = lib.mkOption {
    type = types.nonEmptyStr;
    default = name;
    defaultText = lib.literalMD "the name of the attribute";
    example = "/shop/web";
    description = "Id of the app. It is a path; the part before the last `/` is the app's group.";
  };

  instances = mkMember types.ints.unsigned {
    example = 3;
    description = ''
      Number of instances. If `null`, a switch does not change the number, and you can set it with {command}`drover apps scale`.
      A new app then has one instance.
    '';
  };

  standby =
    mkMember
      (types.submodule {
        options = {
          every = mkMember types.nonEmptyStr {
            example = "30s";
            description = "Time between two rounds, each of which renews the standby. If `null`, it is one minute.";
          };
          failover = mkMember types.nonEmptyStr {
            example = "2min";
            description = ''
              After this time without contact with the node of an instance, the leader promotes its standby. The instance then also stops
              when its node reaches no leader for that long. If `null`, only {command}`drover volumes promote` promotes it.
            '';
          };
        };
      })
      {
        example = {
          every = "1min";
        };
        description = ''
          Keeps a copy of the {option}`volumes` of each instance on another node; see {file}`docs/guide/standby.md`. Both nodes need
          reflinks.
        '';
      };

  beforeDeploy = {
    cmd = mkMember types.nonEmptyStr {
      example = "shop migrate";
      description = ''
        Shell command that runs once for each new version, before any instance is replaced. If it fails, so does the switch. It
        has the app's {option}`environment` and {option}`path`.
      '';
    };
    args = mkMember (types.listOf types.str) {
      description = "In place of {option}`cmd`: a program with its arguments, or the arguments of the image's entry point.";
    };
    timeout = mkMember types.nonEmptyStr {
      example = "10min";
      description = "The command fails if it runs longer. If `null`, it has an hour.";
    };
  };

  rollout = {
    deadline = mkMember types.nonEmptyStr {
      example = "5min";
      description = ''
        The rollout of a change fails if no further new instance comes up for this time, and so does the switch. Set
        {option}`services.drover.apply.timeout` to more than that.
      '';
    };
    canary = mkMember types.ints.unsigned {
      example = 1;
      description = "Number of instances of a new version that run in addition to the old ones until they are promoted.";
    };
    promote = mkMember types.nonEmptyStr {
      example = "2min";
      description = ''
        Canaries are promoted when they have been up for this time. If `null`, they wait for {command}`drover apps promote`, and
        the switch reports that as a failure as soon as they are up.
      '';
    };
    maxErrors = mkMember (types.strMatching "[0-9.]+ *%") {
      example = "5%";
      description = "The rollout fails if a larger share of the canaries' requests at the edges gets a 5xx or no response.";
    };
    rollback = mkMember types.bool {
      example = true;
      description = "Whether a failed rollout restores the last healthy version.";
    };
    keepData = mkMember (types.either types.nonEmptyStr (types.enum [ false ])) {
      example = "3d";
      description = ''
        For how long the data from before each new version is kept, so that a rollback can bring it back. If `null`, a system on a
        node with reflinks keeps it for three days. `false` turns that off.
      '';
    };
  };

  everyNode = mkMember types.bool {
    example = true;
    description = ''
      Whether the app has one instance on every node that fits {option}`constraints`. Leave {option}`instances` unset then.
    '';
  };

  restart = mkMember (types.strMatching "never|(always|on-failure)(:[1-9][0-9]*)?") {
    example = "on-failure:3";
    description = ''
      With `on-failure`, an instance that exits with 0 by itself only runs again in a new version.
      With `never`, a failed one is not started again either. A number limits the restarts.
    '';
  };

  portVariables = mkMember types.bool {
    example = false;
    description = "Whether the app gets `HOST`, `PORT` and the other variables of its ports. If `null`, it does.";
  };

  aliases = mkMember (types.listOf types.str) {
    example = [ "postgres" ];
    description = "Further names of the app in its group, on the cluster network.";
  };

  stableAddress = mkMember types.bool {
    example = true;
    description = ''
      Whether the app's name gives one lasting address on the cluster network also if it has several instances. Set it for
      clients that look a name up only once, as nginx does.
    '';
  };

  ports = mkMember (types.listOf (types.coercedTo types.port (number: { port = number; }) port)) {
    example = [ { name = "http"; } ];
    description = ''
      Ports that drover assigns to each instance on its node. The environment variables {env}`PORT0`, {env}`PORT1` and so on
      contain their numbers. If `null`, the app has one port, and on the cluster network none. With `[ ]` it has none.
    '';
  };

  routes = lib.mkOption {
    type = types.listOf route;
    default = [ ];
    example = [ { host = "shop.example.org"; } ];
    description = ''
      Host names and paths under which edges serve the app. With {option}`services.drover.settings.master.acme`, each host name
      gets a certificate. A change replaces no instance.
    '';
  };

  healthChecks = lib.mkOption {
    type = types.listOf healthCheck;
    default = [ ];
    example = [
      {
        path = "/health";
        intervalSeconds = 10;
      }
    ];
    description = ''
      Health checks. An instance gets traffic while it passes all of them, and is replaced if it fails too often. If a new version
      does not pass them, the old one keeps running, unless the app has a volume: then the old one has stopped first.
    '';
  };

  labels = lib.mkOption {
    type = types.attrsOf types.str;
    default = { };
    example.HAPROXY_0_VHOST = "shop.example.org";
    description = ''
      Labels. Those that begin with `HAPROXY_` configure how edges serve the app; see {file}`docs/reference/edges.md`.
    '';
  };

  after = lib.mkOption {
    type = types.listOf types.nonEmptyStr;
    default = [ ];
    example = [ "db" ];
    description = ''
      Apps that must be up before this one is started or replaced in the same deployment. Use names in
      {option}`services.drover.apps`, names of apps in the same group, or ids that begin with `/`. Unlike {option}`dependencies`,
      they are checked during the evaluation.
    '';
  };
}
