# nodes: masters=1 agents=1 vm=false images=true alone=true
"""A mistyped image does not stop an app with a volume. An edge reaches old instances at their own port, and a lost one is replaced by the
old version. A canary's app is scaled, and the app that depends on it waits for the promotion."""

master, node = masters[0], agents[0]
SMALL = {"image": f"{REGISTRY}/tools", "cpus": 0.05, "mem": 32, "taskKillGracePeriodSeconds": 0}


def apply(apps, options="", code=0):
    write_file(master, "/root/apps.json", json.dumps({"apps": apps}))
    drover_on(master, f"apply -f /root/apps.json --timeout 1min {options}", code)


def web(version, port, **more):
    cmd = f"cd /srv && echo {version} > index.html && exec httpd -f -p {port}"
    check = {"path": "/", "port": port, "intervalSeconds": 1}
    routes = [{"host": "shop.example.org", "port": port, "https": False}]
    return {"id": "/shop/web", **SMALL, "cmd": cmd, "healthChecks": [check], "routes": routes, **more}


def worker(version):
    return sleeper("/shop/worker", 1, env={"VERSION": version}, dependencies=["web"])


def wait_served(*versions):
    def are_served():
        found = node.succeed("curl --silent --max-time 5 --header 'Host: shop.example.org' '127.0.0.1/?[1-10]'")
        assert set(found.split()) == set(versions), found
        return True

    eventually(f"the edge serves {versions}", are_served)


bring_up_with_images()
make_edges([node])

with subtest("an instance with a volume stops only when its node has the next image"):
    volumes = [{"name": "data", "path": "/data"}]
    apply([{"id": "/db", **SMALL, "cmd": "echo row >> /data/rows; exec sleep 1000", "volumes": volumes, "settlingSeconds": 1}])
    first = ids(running("/db"))
    change("/db", {"container": image_app("/db", f"{REGISTRY}/wbe:1")["container"]})
    master.wait_until_succeeds("(drover why /db || true) | grep 'cannot be pulled'", timeout=SOON)
    assert ids(running("/db")) == first
    change("/db?force=true", {"container": image_app("/db", f"{REGISTRY}/web:1")["container"]})
    assert ids(wait_running("/db", 1)) != first
    assert drover_on(master, "exec /db -- cat /data/rows")[0].split() == ["row", "row"]

with subtest("the old version serves beside one that has another port and does not come up, also after a crash"):
    apply([web("one", 8000), worker("one")])
    wait_served("one")
    [old] = running("/shop/web")
    apply([web("two", 8080, cmd="exec sleep 1000")], "--no-block")
    node.succeed(f"systemctl kill --signal=KILL {shlex.quote(old['unit'])}")
    eventually("its exit is recorded", lambda: old["id"] not in ids(tasks_of("/shop/web")))
    wait_served("one")

with subtest("a canary gets its share at its own port, and scaling releases nothing"):
    waiting = ids(running("/shop/worker"))
    apply([web("two", 8080, rollout={"canary": 1}), worker("two")], "--force", 124)
    eventually("the instance that never came up has stopped", lambda: len(running("/shop/web")) == 2)
    drover_on(master, "apps scale /shop/web=3 /shop/worker=2")
    wait_served("one", "two")
    assert len(running("/shop/web")) == 3 and set(waiting) < set(ids(running("/shop/worker")))
    waiting = ids(running("/shop/worker"))
    drover_on(master, "apps promote /shop/web")
    wait_served("two")
    assert not set(waiting) & set(ids(wait_running("/shop/worker", 2)))
