{ cluster, colmena, pkgs, specialArgs }:
{
  colmenaHive = colmena.lib.makeHive (
    cluster.modules // { meta = { nixpkgs = pkgs; inherit specialArgs; }; }
  );
}
