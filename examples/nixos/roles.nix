# The roles of a cluster of one machine.
{
  services.drover = {
    enable = true;
    master.enable = true;
    master.clusterInit = true;
    agent.enable = true;
  };
}
