# A NixOS VM test of a cluster. Its arguments are { pkgs, name, nodes, testScript, … }.
{ pkgs, ... }@test:
pkgs.testers.runNixOSTest {
  imports = [ ((import ../../tests/vm/cluster.nix { inherit (pkgs) lib; }).declared (removeAttrs test [ "pkgs" ])) ];
  defaults.imports = [ ../. ];
}
