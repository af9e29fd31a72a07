# The Python text that precedes the script of a VM test. It needs only `builtins`, so that `tests/vm/scripts.py` checks it without nixpkgs.
# Machines are given as the names of their Python variables.
let
  inherit (builtins) concatStringsSep readFile toJSON;
  triples = list: concatStringsSep ", " (map (one: "(${one.machine}, ${toJSON one.name}, ${toJSON one.file})") list);
in
rec {
  # Lists of the masters and agents, and the functions of `story.py`. `toJSON` quotes the strings,
  # because a JSON string is also a Python string.
  ofScenario = masters: agents: ''
    masters = [${concatStringsSep ", " masters}]
    agents = [${concatStringsSep ", " agents}]
    MASTER_SETTINGS = ${toJSON (readFile ./node/master.toml)}
    AGENT_SETTINGS = ${toJSON (readFile ./node/agent.toml)}
    DECLARED = ${toJSON (readFile ../nix/declared.json)}
    FRAMEWORK = ${toJSON (readFile ../../examples/framework.py)}
    ${readFile ./story.py}
  '';

  # The same with `start_cluster()` and `switch()`, for machines that declare their cluster.
  ofDeclared =
    {
      masters,
      agents,
      founder,
      # `{ machine, name, file }` for each token or authority that a machine waits for. The name is the role, or "authority".
      identities,
      # The same for each secret of services.drover.secrets.
      files,
      # Name -> value, for some of these secrets.
      values,
      # The ids of the apps with a system.
      systems,
    }:
    ofScenario masters agents
    + ''

      def start_cluster():
          """Starts all machines. One creates the cluster, the others join it, and edges are admitted. Returns when all have joined, and the apps with a
          system are deployed, which can take minutes."""
          start_all()
          write_secrets(${toJSON values}, [${triples files}])
          give_secrets(${founder}, [${triples identities}])
          wait_whole()
          for edge in ask("GET", "/drover/v1/edges").get("waiting", {}):
              ask("POST", f"/drover/v1/edges/{edge}/admit")
          for app in ${toJSON systems}:
              eventually(f"{app} is deployed", lambda: not ask("GET", f"/v2/apps{app}")["app"]["deployments"], timeout=900)


      def switch(machine, to="", code=0):
          """Switches to a specialisation, or to the main configuration, like `nixos-rebuild switch`. It must exit with this code.
          Returns its output."""
          system = f"/run/booted-system/specialisation/{to}" if to else "/run/booted-system"
          status, text = machine.execute(f"{system}/bin/switch-to-configuration test 2>&1")
          assert status == code, f"exit {status}, not {code}\n{text}"
          return text


    '';
}
