# The configuration of a machine that runs the scenarios, in a NixOS VM test and on the lab's NixOS-shaped nodes. It has roles and settings,
# but no identity, as `story.py` expects it. It needs only `builtins`.
{
  name,
  masters,
  agents,
}:
{ pkgs, ... }:
let
  inherit (builtins) elem filter fromTOML length readFile;
  agentsBefore = length (filter (agent: agent < name) agents);
in
{
  services.drover = {
    enable = true;
    openFirewall = true;
    openApiFirewall = true;
    master.enable = elem name masters;
    agent = {
      enable = elem name agents;
      openFirewall = true;
      path = [ pkgs.python3 ];
    };
    settings = {
      master = fromTOML (readFile ../node/master.toml);
      agent = fromTOML (readFile ../node/agent.toml) // {
        masters = map (master: "${master}:7071") masters;
        attributes.rack = if agentsBefore / 2 * 2 == agentsBefore then "a" else "b";
      };
    };
  };
  services.resolved.enable = true;

  environment.systemPackages = [
    pkgs.dig
    pkgs.nftables
    pkgs.python3
    pkgs.tcpdump
  ];
}
