# Functions that the options of both modules use.
{ lib }:
let
  inherit (lib) types;
in
{
  # An option for a field of a definition or a setting. If it is null, the result omits it, and drover's default applies.
  mkMember =
    type: args:
    lib.mkOption (
      {
        type = types.nullOr type;
        default = null;
      }
      // args
    );

  # A number, or a string with a unit. drover checks the unit.
  withUnit = number: types.either number (types.strMatching "[0-9].*" // { description = "string with a unit"; });
}
