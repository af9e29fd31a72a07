# The VM tests of tests/vm, on machines with this package.
{ pkgs, drover }:
import ../tests/vm {
  inherit (pkgs) lib;
  inherit pkgs;
  runTest =
    test:
    pkgs.testers.runNixOSTest {
      imports = [ test ];
      defaults = {
        imports = [ ../nixos-module ];
        services.drover.package = pkgs.lib.mkDefault drover;
      };
    };
}
