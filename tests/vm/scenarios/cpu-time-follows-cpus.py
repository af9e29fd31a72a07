# nodes: masters=1 agents=0 vm=true images=true alone=true systemd=257 timeout=900
"""Busy tasks divide the CPU by their `cpus`, whether they belong to apps, groups, jobs or frameworks, and with or without an image. That also
holds after scaling, a resize and a restart of the agent. A weight that an operator gives a slice stays."""

SPIN = "while :; do :; done"


def spinner(app, cpus, **more):
    deploy(sleeper(app, 1, cpus=cpus, cmd=SPIN, mem=32, **more))
    return wait_running(app, 1)[0]


def remove(app):
    ask("DELETE", f"/v2/apps{app}")
    eventually(f"{app} has stopped", lambda: not tasks_of(app))


def first_running(query):
    return eventually("its task runs", lambda: ask("GET", f"/drover/v1/tasks?{query}&state=running")["tasks"])[0]


def require_ratio(one, other, ratio):
    """The second task gets `ratio` times the CPU time of the first, within a fifth."""
    files = " ".join(f"'/sys/fs/cgroup{n1.get_unit_property(task['unit'], 'ControlGroup')}/cpu.stat'" for task in (one, other))
    sample = f"grep --no-filename usage_usec {files}"

    def follows():
        used = [int(word) / 1e6 for word in n1.succeed(f"{sample}; sleep 4; {sample}").split()[1::2]]
        first, second = used[2] - used[0], used[3] - used[1]
        log.log(f"{first:.2f} and {second:.2f} CPU seconds, for 1:{ratio}")
        return first > 0 and 0.8 <= second / first / ratio <= 1.2

    # The slices follow a change a moment later.
    eventually(f"the ratio is 1:{ratio}", follows, timeout=40)


start_all()
n1.succeed("insmod /usr/lib/lab-modules/overlay.ko")
start_registry(n1)
write_file(n1, "/etc/drover/registry", "shop:secret\n")
bring_up_with_defaults(f'[agent.images.registries."{REGISTRY}"]\ninsecure = true\ncredentials_file = "/etc/drover/registry"\n')

with subtest("an app against an app of another group"):
    small, big = spinner("/shop/small", 0.1), spinner("/blog/big", 0.8)
    require_ratio(small, big, 8)

with subtest("after scaling, each instance has its own share"):
    change("/shop/small", {"instances": 2})
    [second] = [task for task in wait_running("/shop/small", 2) if task["id"] != small["id"]]
    require_ratio(second, big, 8)

with subtest("the shares hold without an agent, also after a daemon-reload"):
    n1.succeed("systemctl stop droverd-agent", "systemctl daemon-reload")
    require_ratio(small, big, 8)

with subtest("the next agent follows scaling and a resize"):
    change("/shop/small", {"instances": 1})
    n1.succeed("systemctl start droverd-agent")
    [small] = wait_running("/shop/small", 1)
    change("/blog/big", {"cpus": 0.3})
    unchanged(invocations(wait_running("/blog/big", 1)), invocations([big]))
    require_ratio(small, big, 3)

with subtest("an operator's weight for a group takes precedence"):
    write_file(n1, "/etc/systemd/system/drover-apps-blog.slice", "[Slice]\nCPUWeight=10\n")
    n1.succeed("systemctl daemon-reload")
    require_ratio(small, big, 1)
    remove("/blog/big")

with subtest("an app against a job"):
    ask("POST", "/drover/v1/apply", {"jobs": [{"name": "report", "cmd": SPIN, "cpus": 0.8, "retries": 0, "parents": []}]})
    ask("POST", "/drover/v1/jobs/report/run")
    require_ratio(small, first_running("job=report"), 8)
    ask("DELETE", "/scheduler/task/kill/report")

with subtest("an app against one with a sidecar, in its own group"):
    sidecar = {"name": "helper", "cmd": SPIN, "cpus": 0.4}
    require_ratio(small, spinner("/shop/pair", 0.4, sidecars=[sidecar]), 4)
    remove("/shop/pair")

with subtest("a command against an image"):
    image = spinner("/image", 0.8, container={"type": "DOCKER", "docker": {"image": f"{REGISTRY}/tools"}})
    require_ratio(small, image, 8)

with subtest("the task of a framework against that image"):
    framework = Framework(n1)
    framework.subscribe(n1)
    framework.launch(eventually("it gets an offer", framework.offers)[0], {"spin": {"value": SPIN}})
    require_ratio(first_running(f"framework={framework.id}"), image, 8)

with subtest("slices without tasks leave no files in /run"):
    n1.succeed("test -e /run/systemd/system.control/drover-apps-shop.slice.d")
    n1.wait_until_fails("test -e /run/systemd/system.control/drover-apps-blog-big.slice.d", timeout=SOON)
