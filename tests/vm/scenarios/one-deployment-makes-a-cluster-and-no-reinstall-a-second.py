# nodes: masters=3 agents=0 vm=false alone=true
"""With the files of `drover cluster secrets`, three machines form a cluster in any order, and the first app is spread over them. A
first master that is installed again joins that cluster. If the others are off at that moment, they keep their log and their tasks."""

# What cloud-init's `runcmd` runs on the first machine, and on the others.
INIT = "drover cluster init --agent --authority-file /root/secrets/authority --peer n1 --peer n2 --peer n3 --peer n9"
JOIN = "drover node join --wait --role master --agent --token-file /root/secrets/master-token --master n1 --master n2 --master n3"
APPLY = "drover apply -f /root/web.json"


def wait_for_line(machine, unit, text):
    machine.wait_until_succeeds(f"journalctl --output=cat --unit={unit} | grep -F {shlex.quote(text)}", timeout=SOON)


def give_token(machine):
    write_file(machine, "/root/secrets/master-token", n1.succeed("cat /root/secrets/master-token").strip() + "\r\n")


def reinstall_n1():
    n1.succeed("systemctl stop droverd-agent droverd-master drover.slice", "find /var/lib/droverd -mindepth 1 -delete")


def voters():
    return {master["name"]: master["id"] for master in status()["masters"] if master["role"] in ("leader", "follower")}


start_all()
note_start()
drover = n1.succeed("dirname $(command -v drover)").strip()
for machine in masters:
    configure(machine)
    # As on a machine without a configuration: the masters are those of its identity.
    machine.succeed("test -L /etc/drover/drover.toml || sed -i '/^masters = /d' /etc/drover/drover.toml")

with subtest("two machines wait for their token, and then for a master"):
    n1.succeed("drover cluster secrets /root/secrets")
    for machine in (n2, n3):
        machine.succeed(f'systemd-run --unit=first-boot --remain-after-exit --setenv=PATH="$PATH" {drover}/{JOIN}')
        wait_for_line(machine, "first-boot", "/root/secrets/master-token")
    give_token(n2)
    wait_for_line(n2, "first-boot", "n1:7071 cannot be reached")

with subtest("the first machine creates the cluster, and its app waits for the others"):
    write_file(n1, "/root/web.json", json.dumps(sleeper("/web", 3)))
    n1.succeed(INIT)
    n1.succeed("drover cluster wait --nodes 2 --timeout 3min")
    code, said = n1.execute("drover cluster wait --nodes 3 --timeout 0s 2>&1")
    assert code == 124 and "2 of 3 nodes up" in said, (code, said)

with subtest("all three are voting masters and agents, and each runs an instance"):
    give_token(n3)
    n1.succeed("drover cluster wait --nodes 3 --timeout 3min", APPLY)
    wait_whole()
    tasks = wait_running("/web", 3)
    assert sorted(task["node"] for task in tasks) == ["n1", "n2", "n3"], tasks
    for machine in (n2, n3):
        machine.wait_until_succeeds("systemctl show --property=SubState first-boot | grep exited", timeout=SOON)

with subtest("the first machine, which started alone, publishes the address at which the others reach it"):
    wanted = {n2.succeed(f"getent ahostsv4 {machine.name}").split()[0] for machine in (n1, n3)}
    eventually("its instance has that address", lambda: wanted <= {task["host"] for task in ask("GET", "/v2/apps/web/tasks")["tasks"]})

with subtest("the first machine is installed again, and the same command joins the cluster"):
    cluster, before = status()["cluster"], voters()
    elsewhere = invocations([task for task in tasks if task["node"] != "n1"])
    (agent_token,) = [token["id"] for token in ask("GET", "/drover/v1/tokens")["tokens"] if token["role"] == "agent"]
    n1.succeed(f"drover token revoke {agent_token}")
    reinstall_n1()
    n1.succeed(INIT)
    after = voters()
    assert status()["cluster"] == cluster and after == {**before, "n1": after["n1"]} and after != before, (before, after)
    n1.succeed("drover cluster wait --nodes 3 --timeout 3min")
    assert elsewhere.items() <= invocations(wait_running("/web", 3)).items()
    (listed,) = n1.succeed("drover token list --no-legend").splitlines()
    assert listed.split()[2:5] == ["master", "any", "never"], listed
    n1.succeed("drover nodes remove n1 --yes")
    wait_whole()

with subtest("a cluster that is created while the other masters are off gets neither their log nor their nodes"):
    units = [unit_facts(machine) for machine in (n2, n3)]
    for machine in (n2, n3):
        machine.succeed("systemctl stop droverd-master")
    reinstall_n1()
    n1.succeed(INIT)
    for machine in (n2, n3):
        wait_for_line(machine, "droverd-agent", "n1 belongs to another cluster")
        wait_for_line(machine, "droverd-agent", "restore a backup")
    for machine in (n2, n3):
        machine.succeed("systemctl start droverd-master")
    n2.succeed("drover cluster wait --nodes 2 --timeout 3min")
    n2.wait_until_succeeds("drover masters list --output json | grep 'n1 belongs to another cluster'", timeout=SOON)
    new, old = api(n1, "GET", "/drover/v1/status"), api(n2, "GET", "/drover/v1/status")
    assert (old["cluster"], old["apps"]["total"]) == (cluster, 1), old
    assert new["cluster"] != cluster and (len(new["masters"]), new["agents"]["states"], new["apps"]["total"]) == (1, {"up": 1}, 0), new
    for machine, had in zip((n2, n3), units):
        assert had and had.items() <= unit_facts(machine).items(), machine.name
