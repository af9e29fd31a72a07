# nodes: masters=1 agents=3 vm=false alone=true long=true timeout=600
"""A machine that replaces an edge gets its attributes and its admission, and neither its address nor its commands. No token retires a
machine that responds, or another machine than its creator has named. `nodes remove --gone` removes a machine without a successor."""

successor = agents.pop()
FILE = "/etc/drover/drover.toml"
start_all()
settings = f'[agent]\naddress = "{n2.address}"\nattributes = {{ disk = "ssd" }}\nupgrade.command = "true hunter2"\n'
write_file(n2, FILE, settings + 'tasks.credentials = { "/web" = ["/etc/shop.key"] }\n')
bring_up_cluster()
make_edges([n2])
deploy(site("web.example.org", instances=1, constraints=[["disk", "IS", "ssd"]]))
wait_running("/web", 1)
eventually("n2 has reported its file", lambda: "[edge]" in ask("GET", "/drover/v1/machines/n2")["configuration"]["text"])
token, plain = (n1.succeed(f"drover token create {options} 2>/dev/null").strip() for options in ("--replaces n2", ""))


def replace(options):
    code, output = successor.execute(f"drover node join --master n1 {options} 2>&1")
    successor.log(output)
    return code, output


def rejected(options, reason):
    code, output = replace(options)
    assert code != 0 and reason in output, output
    successor.fail(f"test -e {FILE} || test -e {STATE}/agent/pki/identity.json")


with subtest("a machine that responds is not retired"):
    rejected(f"--replaces n2 --token {token}", "its agent responds")
    assert "its agent responds" in n1.fail("drover nodes remove n2 --gone --yes 2>&1")
    assert "its master responds" in n1.fail("drover nodes remove n1 --gone --yes 2>&1")

cut_power(n2)

with subtest("a token gives only what its creator has named"):
    rejected(f"--replaces n2 --token {plain}", "is not for replacing n2")
    rejected(f"--replaces n3 --token {token}", "replaces n2")
    rejected(f"--token {token}", "replaces n2")
    rejected(f"--replaces n2 --role master --token {token}", "admits no master")

with subtest("the successor serves as an edge, and names what it lacks"):
    code, output = replace(f"--replaces n2 --token {token}")
    assert code == 0 and "hunter2" not in output, output
    for words in ['disk = "ssd"', "agent.upgrade.command", "lacks /etc/shop.key", "agent.address", "n2 is retired"]:
        assert words in output, (words, output)
    agents[:] = [n3, successor]
    wait_whole()
    assert machine_of(wait_running("/web", 1)[0]) is successor
    n1.wait_until_succeeds(f"curl --silent --fail --header 'Host: web.example.org' {successor.name}", timeout=SOON)

with subtest("the same command changes nothing"):
    before = successor.succeed(f"cat {FILE} {STATE}/agent/pki/identity.json")
    assert replace(f"--replaces n2 --token {token}")[0] == 0
    assert successor.succeed(f"cat {FILE} {STATE}/agent/pki/identity.json") == before

with subtest("a machine that has just failed is removed, and no problem is left"):
    cut_power(n3)
    n1.succeed("drover nodes remove n3 --gone --yes")
    agents[:] = [successor]
    wait_whole()
    assert request(n1, "GET", "/drover/v1/machines/n3")[0] == 404
    assert not [warning for warning in status()["warnings"] if "n2" in warning["message"] or "n3" in warning["message"]]

with subtest("an edge that is removed closes its ports, so that visitors try another one"):
    visit = f"curl --silent --max-time 5 --output /dev/null --header 'Host: web.example.org' http://{successor.address}/"
    n1.succeed(visit)
    n1.succeed(f"drover nodes remove {successor.name} --force --yes")
    eventually("it refuses connections", lambda: n1.execute(visit)[0] == 7)
    successor.succeed("systemctl restart droverd-agent")
    eventually("its agent learns it again", lambda: "removed" in successor.succeed("systemctl show --property=StatusText droverd-agent"))
    assert n1.execute(visit)[0] == 7
