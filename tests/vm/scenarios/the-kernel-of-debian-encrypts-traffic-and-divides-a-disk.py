# nodes: masters=1 agents=1 vm=true emulated=true alone=true long=true systemd=252 timeout=1500
"""On Debian's own kernel, its WireGuard carries a request between tasks on two nodes, and tasks of different apps divide a busy disk by their
`IOWeight`. Five tasks that allocate and fork without end harm nothing else."""


def on(machine):
    return {"constraints": [["hostname", "IS", machine.name]], "mem": 64, "cpus": 0.1}


start_all()
note_start()
# An emulated processor is many times slower, and shares its real one with other labs, but its clock is not.
write_file(n1, "/etc/systemd/system/droverd-master.service.d/slow.conf", "[Service]\nWatchdogSec=2min\n")
n1.succeed("systemctl daemon-reload")
write_file(n1, "/etc/drover/drover.toml", '[master]\nagent_timeout = "2min"\n')
n1.succeed("drover cluster init --agent")
join(n2, "agent")

with subtest("a task gets a page from a task on the other node"):
    web = sleeper("/shop/web", 1, network="cluster", cmd="echo welcome > index.html; exec python3 -m http.server 80", **on(n1))
    asks = "until curl --silent --fail --max-time 20 web; do sleep 3; done; exec sleep infinity"
    client = sleeper("/shop/client", 1, network="cluster", cmd=asks, **on(n2))
    ask("POST", "/drover/v1/apply", {"apps": [web, client]})
    eventually("it has the page", lambda: "welcome" in app_journal("/shop/client"))

with subtest("the kernel's WireGuard has carried it"):
    for machine in (n1, n2):
        machine.fail("pgrep wireguard-go")
        [link] = json.loads(machine.succeed("nsenter --net=/run/drover-network/router ip -json -stats link show type wireguard"))[-1:]
        assert link["stats64"]["rx"]["packets"] >= 5 and link["stats64"]["tx"]["packets"] >= 5, link

with subtest("two apps that read as fast as they can divide the disk 1:8"):
    # The kernel divides a disk whose speed it knows. This one is declared to be slow.
    disk = n2.succeed("cat /sys/block/nvme0n1/dev").strip()
    n2.succeed("dd if=/dev/zero of=/opt/data bs=1M count=64 conv=fsync")
    reads = "while :; do dd if=/opt/data of=/dev/null bs=64K iflag=direct status=none; done"
    files = ""
    for app, weight in [("/a/light", "100"), ("/b/heavy", "800")]:
        deploy(sleeper(app, 1, cmd=reads, unit={"IOWeight": weight}, **on(n2)))
        files += f" /sys/fs/cgroup{n2.get_unit_property(wait_running(app, 1)[0]['unit'], 'ControlGroup')}/io.stat"
    n2.succeed(
        f"echo {disk} rbps=4000000 rseqiops=10000 rrandiops=10000 > /sys/fs/cgroup/io.cost.model",
        f"echo {disk} enable=1 ctrl=user min=100 max=100 > /sys/fs/cgroup/io.cost.qos",
    )

    def is_divided():
        sample = f"grep --no-filename --only-matching 'rbytes=[0-9]*' {files}"
        read = [int(word.partition("=")[2]) for word in n2.succeed(f"{sample}; sleep 10; {sample}").split()]
        light, heavy = read[2] - read[0], read[3] - read[1]
        log.log(f"{light >> 10} and {heavy >> 10} KiB")
        return light > 0 and 0.8 <= heavy / light / 8 <= 1.2

    eventually("the ratio is 1:8", is_divided, timeout=90)
    n2.succeed(f"echo {disk} enable=0 > /sys/fs/cgroup/io.cost.qos")
    for app in ("/a/light", "/b/heavy"):
        ask("DELETE", f"/v2/apps{app}?force=true")
    eventually("they have stopped", lambda: len(task_units(n2)) == 1)

# Last: with its share of an emulated processor, the master would take minutes to stop these tasks.
with subtest("five tasks allocate and fork: no daemon restarts, and the page is still served"):
    others = f"systemctl show --property=MainPID droverd-master droverd-agent droverd-resolver {running('/shop/web')[0]['unit']}"
    before, [client] = n1.succeed(others), running("/shop/client")
    greedy = "import os\nhoard = []\nwhile True:\n  hoard.append(b'x' * (16 << 20))\n  os.fork()"
    deploy(sleeper("/greedy", 5, cmd=None, args=["python3", "-c", greedy], resourceLimits={"mem": "unlimited"}, **on(n1)))
    while int(n1.succeed("grep oom_group_kill /sys/fs/cgroup/drover.slice/memory.events").split()[1]) < 5:
        assert inside(client, "curl --silent --show-error --max-time 60 web") == (0, "welcome")
    assert n1.succeed(others) == before
    assert "CONSTRAINT_NONE" not in n1.succeed("dmesg | grep constraint="), "the whole machine has run out of memory"
