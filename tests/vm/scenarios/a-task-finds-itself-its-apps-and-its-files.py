# nodes: masters=1 agents=1 vm=false images=true alone=true nixos=true
"""With and without an image, a task resolves its host name to its own address, and an app before a machine of the same name. A script of
`files` finds what is beside it."""

master, node = masters[0], agents[0]
IMAGE = f'image = "{REGISTRY}/listener"\n'
DATA = 'volumes = [{ name = "data", path = "/data" }]\n'
SIDECAR = 'sidecars = [{ name = "side", cmd = "echo $(hostname) $(hostname -i) > /data/side; exec sleep 999" }]\n'
APPS = {
    "db": IMAGE + DATA + SIDECAR,
    "bridged": IMAGE + DATA + SIDECAR + 'network = "bridge"',
    "open": IMAGE + 'network = "host"\ncontainer.docker.parameters = [{ key = "hostname", value = "mine" }]',
    "plain": 'network = "cluster"',
    "bare": "",
}


def output(app, line):
    return drover_on(master, f"exec /shop/{app} -- sh -c {shlex.quote(line)}")[0].split()


def add_host(line):
    node.succeed(f"cp -L /etc/hosts /etc/new && echo {line} >> /etc/new && mv /etc/new /etc/hosts")


bring_up_with_images()
master.succeed("umoci config --image /root/oci:tools --tag listener --config.env HOST=0.0.0.0 --config.env PORT=8080")
push("listener", "listener")
add_host(f"{master.address} db.example db db-0")
apply_file("".join(f'[[apps]]\nid = "/shop/{name}"\ncmd = "exec sleep 999"\nsettlingSeconds = 0\n{lines}\n' for name, lines in APPS.items()))

with subtest("the host name leads to the task"):
    for app, expect in {"db": "db-0", "bridged": "bridged-0", "open": "mine", "plain": node.name}.items():
        name, address, *links = output(app, "hostname; hostname -i; ip -o -4 address show scope global | tr / ' '")
        assert name == expect and address in links and address != "127.0.0.1", (app, name, address, links)
        if SIDECAR in APPS[app]:
            assert output(app, "cat /data/side") == [name, address]

with subtest("on a bridge an image keeps its HOST, and `why` reports its replaced PORT"):
    assert output("bridged", "echo $HOST $DROVER_NODE_ADDRESS") == ["0.0.0.0", node.address]
    assert "$PORT is not the image's 8080" in " ".join(master.succeed("drover why /shop/bridged").split())

with subtest("a machine hides no app, and keeps its other names"):
    for app in ("db", "open"):
        assert output(app, "grep db.example /etc/hosts") == [master.address, "db.example"], app
    add_host(f"{master.address} later")
    for app in ("plain", "bare"):
        [task] = running(f"/shop/{app}")
        eventually("it follows the node's file", lambda task=task: inside(task, "grep -w later /etc/hosts && ! grep -w db-0 /etc/hosts")[0] == 0)
        found = output(app, "for name in db db-0 db.example; do getent ahostsv4 $name | head -1 | cut -d' ' -f1; done")
        assert [address == master.address for address in found] == [False, False, True], (app, found)

with subtest("a script finds the volume beside it, and one with CRLF is reported"):
    script = '#!/bin/sh\ntest -d "$(dirname "$(realpath "$0")")/data"\n'
    for name, text, code in (("beside", script, 0), ("windows", script.replace("\n", "\r\n"), 1)):
        files = f'files = [{{ path = "run", mode = "0755", text = {json.dumps(text)} }}]'
        apply_file(f'[[jobs]]\nname = "{name}"\ncmd = "./run"\nretries = 0\n{DATA.replace("/data", "data")}{files}')
        status, told = master.execute(f"drover jobs run {name} --wait --timeout 30s 2>&1")
        assert bool(status) == bool(code) == ("the first line of run ends with CRLF" in told), told
