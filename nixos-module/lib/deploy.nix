# What a machine would apply at a switch, for use without a switch. The argument is the evaluation of that machine.
{ config, pkgs, ... }:
let
  inherit (pkgs) lib;
  inherit (config.services.drover) apply package;

  failed = lib.filter (entry: !entry.assertion) config.assertions;
  rehearse = lib.optionalString apply.rehearse " ${lib.escapeShellArgs ([ "--rehearse" ] ++ apply.rehearseFlags)}";
in
rec {
  appsFile =
    if failed == [ ] then
      config.system.build.droverApps // { inherit (apply) owner; }
    else
      throw (lib.concatMapStringsSep "\n" (entry: entry.message) failed);

  # It passes its arguments to `drover apply`.
  deploy = pkgs.writeShellScriptBin "deploy" ''
    exec ${lib.getExe' package "drover"} apply${lib.optionalString apply.push " --push"}${rehearse} --owner ${apply.owner} -f ${appsFile} "$@"
  '';
}
