# Addresses and ports as drover's configuration writes them. It needs only `builtins`.
let
  inherit (builtins)
    bitAnd
    concatStringsSep
    elemAt
    filter
    foldl'
    fromJSON
    head
    isString
    length
    match
    split
    ;

  numbersOf = text: map (digits: fromJSON (head (match "0*([0-9]+)" digits))) (filter isString (split "[-./]" text));
in
rec {
  # "0.0.0.0:7071", "[::]:7071" or "n1:7071".
  hostOf = address: head (match "(.*):[0-9]+" address);
  portOf = address: head (numbersOf (head (match ".*:([0-9]+)" address)));
  isLoopback = address: match "localhost|\\[::1]|127\\..*" (hostOf address) != null;

  # "10000-20000", or "8080" alone.
  rangeOf =
    text:
    let
      ends = numbersOf text;
    in
    {
      from = head ends;
      to = elemAt ends (length ends - 1);
    };

  # The first address of "172.27.64.0/20", which the node has on its bridge.
  gatewayOf =
    subnet:
    let
      number = elemAt (numbersOf subnet);
      size = foldl' (size: _: size * 2) 1 (builtins.genList (bit: bit) (32 - number 4));
      first = (((number 0 * 256 + number 1) * 256 + number 2) * 256 + number 3) / size * size + 1;
    in
    concatStringsSep "." (
      map (weight: toString (bitAnd (first / weight) 255)) [
        16777216
        65536
        256
        1
      ]
    );
}
