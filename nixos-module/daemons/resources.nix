# The devices that a node grants to tasks, and its limits for their downloads.
{ lib, ... }:
let
  inherit (lib) types;
  inherit (import ../option-tools.nix { inherit lib; }) mkMember withUnit;

  size = withUnit types.ints.unsigned;
  devicePath = types.strMatching "/dev/.+";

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
  options.services.drover.settings = lib.mkOption {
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
