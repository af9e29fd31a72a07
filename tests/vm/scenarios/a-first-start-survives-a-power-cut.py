# nodes: masters=1 agents=1 vm=false alone=true long=true
"""The node loses power during the first start of an app, before it has made the volume and after that. The app starts without an operator."""

node = agents[0]
bring_up_cluster()

for name, unit in (("before", "prepare"), ("after", "user")):
    with subtest(f"a power cut {name} the directory is made"):
        sleep = node.succeed("command -v sleep").strip()
        write_file(node, f"/run/systemd/system/droverd-{unit}-.service.d/hold.conf", f"[Service]\nExecStartPre={sleep} infinity\n")
        node.succeed("systemctl daemon-reload")
        app = sleeper(f"/{name}", 1, cmd=f"echo {name} > data/rows; exec sleep infinity", volumes=[{"name": "data", "path": "data"}])
        ask("POST", "/v2/apps", app)
        node.wait_until_succeeds(f"systemctl list-units 'droverd-{unit}-*' | grep start-pre", timeout=SOON)
        node.crash()
        node.start()
        node.wait_until_succeeds(f"grep {name} {STATE}/volumes/*/rows", timeout=SOON)
