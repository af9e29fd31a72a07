# The functions of `drover.lib` that need no flake: `import "${drover}/nixos-module/lib"`. docs/reference/nixos-functions.md describes them.
{
  mkCluster = import ./cluster.nix;

  testCluster = import ./test.nix;

  # A value for `system` in a definition: NixOS with these modules, as the option `nixos` builds it.
  buildSystem =
    {
      pkgs,
      modules,
      name ? "drover",
      specialArgs ? { },
    }:
    (import ../systems/evaluate.nix { inherit modules name pkgs specialArgs; }).config.system.build.toplevel;
}
