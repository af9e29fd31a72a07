# nodes: masters=3 agents=1 vm=false alone=true long=true timeout=400
"""`drover exec` works through a follower, with TLS and through an agent. When the leader is lost, the client fails and the command stops,
without taking the input that has arrived for all of it."""

node = agents[0]
CA = "/var/lib/droverd/master/pki/ca.pem"
UNITS = "systemctl list-units --all --plain --no-legend 'droverd-exec-*'"
RECEIVE = "trap '' HUP; read line; echo $line; cat && touch whole"

without_settings("api.insecure", "api.anonymous")
bring_up_cluster()
deploy(sleeper("/shop/db", 1))
wait_running("/shop/db", 1)
first = leader()
follower = [master for master in masters if master is not first][0]
write_file(node, "/root/ca.pem", first.succeed(f"cat {CA}"))
write_file(node, "/root/token", first.succeed("drover access create anna --role admin").split()[-1])
node.succeed("head -c 5000000 /dev/urandom > /root/data")
CLIENTS = {
    "leader": f"drover --api-token-file /root/token --ca /root/ca.pem --addr https://{first.name}:7070",
    "follower": f"drover --api-token-file /root/token --ca /root/ca.pem --addr https://{follower.name}:7070",
    "agent": "drover --api-token-file /root/token --addr http://127.0.0.1:7070",
}

for name, client in CLIENTS.items():
    with subtest(f"bytes and the exit code pass through the {name}"):
        node.succeed(f"{client} exec /shop/db -- cat < /root/data | cmp - /root/data")
        assert node.execute(f"{client} exec /shop/db -- sh -c 'exit 7' < /dev/null")[0] == 7

with subtest("an input that does not block is read to its end, and one that cannot be read is an error"):
    unblock = "python3 -c 'import os; os.set_blocking(0, False)'"
    command = f"{CLIENTS['agent']} exec /shop/db -- sh -c 'echo started; cat'"
    node.succeed(f"(until grep -qs started /root/out; do sleep 0.1; done; echo late) | ({unblock}; {command} > /root/out)")
    assert node.succeed("cat /root/out") == "started\nlate\n"
    assert node.execute(f"{command} < /root")[0] == 255

with subtest("when the leader loses its power, each client fails, and each command stops"):
    for name, client in CLIENTS.items():
        line = f"{client} exec /shop/db -- sh -c {shlex.quote(RECEIVE)} <> /root/{name}.in; echo exit $?"
        node.succeed(f"mkfifo /root/{name}.in; sh -c {shlex.quote(line)} > /root/{name} 2>&1 &")
        node.succeed(f"echo started > /root/{name}.in")
        node.wait_until_succeeds(f"grep started /root/{name}", timeout=SOON)
    cut_power(first)
    for name in CLIENTS:
        node.wait_until_succeeds(f"grep 'exit 255' /root/{name}", timeout=60)
    node.wait_until_succeeds(f'test -z "$({UNITS})"', timeout=SOON)
    node.wait_until_succeeds(f"{CLIENTS['agent']} exec /shop/db -- true < /dev/null", timeout=SOON)
    node.succeed(f"{CLIENTS['follower']} exec /shop/db -- test ! -e whole < /dev/null")
