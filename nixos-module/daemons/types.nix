# Types of options for addresses and ports.
{ types, ... }:
{
  listenAddress = types.strMatching ".+:[0-9]+" // {
    description = "address and port, written host:port";
  };
  portRange = types.strMatching "[0-9]+(-[0-9]+)?" // {
    description = "port, or range of ports written first-last";
  };
  portOrOff = types.either (types.enum [ "off" ]) types.port;
}
