# The options for what a task gets from its node besides its reservation: limits, devices and downloads. `ofTask` has those of apps and jobs,
# and `settings` those of the node.
{
  lib,
  membersOf,
  mkMember,
  withUnit,
}:
let
  inherit (lib) types;

  limit = types.either (withUnit types.numbers.positive) (types.enum [ "unlimited" ]);
  size = withUnit types.ints.unsigned;
  deviceName = types.strMatching "[a-z0-9_-]{1,32}";
  devicePath = types.strMatching "/dev/.+";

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

  deviceOfNode = types.submodule {
    options = {
      shared = mkMember (types.listOf devicePath) {
        example = [ "/dev/nvidiactl" ];
        description = "Device nodes or directories that every task with this device gets.";
      };
      exclusive = mkMember (types.listOf (types.either devicePath (types.nonEmptyListOf devicePath))) {
        example = [ "/dev/nvidia0" ];
        description = "Items that go to one task at a time. Each is a path, or a list of paths that belong together.";
      };
      for = mkMember (types.listOf types.nonEmptyStr) {
        example = [ "/ml" ];
        description = "Apps, groups and jobs that may ask for the device. If `null`, all may, and frameworks too.";
      };
    };
  };

  downloadsOfNode = types.submodule {
    options = {
      max_download_bytes = mkMember size { description = "Largest download. If `null`, it is `\"4G\"`."; };
      max_unpacked_bytes = mkMember size { description = "Largest content of an archive. If `null`, it is `\"8G\"`."; };
      max_files = mkMember types.ints.positive { description = "Largest number of files in an archive. If `null`, it is 200000."; };
      min_free_bytes = mkMember size { description = "Disk space that downloads leave free. If `null`, it is `\"256M\"`."; };
      max_cache_bytes = mkMember size { description = "Size of the cache. If `null`, it is `\"2G\"`."; };
      idle_timeout_seconds = mkMember (withUnit types.ints.positive) {
        description = "A download fails if its server sends nothing for this time. If `null`, it is 60.";
      };
    };
  };
in
{
  ofTask = {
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
  };

  settings = lib.mkOption {
    type = types.submodule {
      options.agent = {
        devices = mkMember (types.attrsOf deviceOfNode) {
          example.fuse.shared = [ "/dev/fuse" ];
          description = "Devices that this machine grants to tasks, by name. The name `gpus` is for the option `gpus` of apps and jobs.";
        };
        downloads = mkMember downloadsOfNode {
          example.max_cache_bytes = "20G";
          description = "Limits for the downloads of tasks on this machine.";
        };
      };
    };
  };
}
