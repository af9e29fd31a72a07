# The options for what a task gets from its node besides its reservation: limits, devices and downloads.
{
  lib,
  membersOf,
  mkMember,
  withUnit,
}:
let
  inherit (lib) types;

  limit = types.either (withUnit types.numbers.positive) (types.enum [ "unlimited" ]);
  deviceName = types.strMatching "[a-z0-9_-]{1,32}";

  countedDevice = types.submodule {
    options = {
      name = lib.mkOption {
        type = deviceName;
        description = "Name of the device in {option}`services.drover.settings.agent.devices` of the nodes.";
      };
      count = mkMember types.ints.positive { description = "Number of its exclusive items for each task. If `null`, it is 1."; };
    };
  };

  download = types.submodule {
    options = membersOf "fetch" // {
      uri = lib.mkOption {
        type = types.nonEmptyStr;
        example = "https://example.org/model.tar.gz";
        description = "An HTTP or HTTPS address. Without {option}`image`, it can also be the path of a file on the nodes.";
      };
      sha256 = mkMember (types.strMatching "[0-9a-fA-F]{64}") {
        description = "Checksum of the download, as {command}`sha256sum` prints it. If it differs, the task does not start.";
      };
      extract = mkMember types.bool { description = "Whether to unpack an archive. If `null`, it is unpacked."; };
      executable = mkMember types.bool { description = "Whether to make the file executable. It is then not unpacked."; };
      cache = mkMember types.bool { description = "Whether the node keeps the download for later tasks."; };
      destPath = mkMember types.nonEmptyStr {
        example = "bin/tool";
        description = "Path of the file in the directory of the task. If `null`, it is the last part of {option}`uri`.";
      };
    };
  };
in
{
  resourceLimits = {
    cpus = mkMember limit {
      example = 2;
      description = "Number of CPUs that each task may use at most. If `null`, there is no limit.";
    };
    mem = mkMember limit {
      example = "2G";
      description = "Memory that each task may use while its node has it. A number is in MiB. If `null`, the limit is {option}`mem`.";
    };
  };

  enforceDisk = mkMember types.bool {
    description = "Whether {option}`disk` also limits the directory of each task, on file systems with project quotas.";
  };

  gpus = mkMember (types.ints.between 0 1024) {
    example = 1;
    description = "Number of GPUs of each task, from the device `gpus` in {option}`services.drover.settings.agent.devices` of its node.";
  };

  devices = lib.mkOption {
    type = types.listOf (types.either deviceName countedDevice);
    default = [ ];
    example = [
      "fuse"
      {
        name = "fpga";
        count = 2;
      }
    ];
    description = "Other devices of each task, by their names in {option}`services.drover.settings.agent.devices` of the nodes.";
  };

  fetch = lib.mkOption {
    type = types.listOf (types.coercedTo types.nonEmptyStr (uri: { inherit uri; }) download);
    default = [ ];
    example = [ "https://example.org/model.tar.gz" ];
    description = ''
      What the node downloads into the directory of each task before it starts; see {file}`docs/guide/downloads.md`. A string is the `uri`.
    '';
  };
}
