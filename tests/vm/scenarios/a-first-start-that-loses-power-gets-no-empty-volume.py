# nodes: masters=1 agents=1 vm=false alone=true long=true
"""The node loses power after it has recorded the first start of an app, and before it has made the volume. The task may have run, so the next
one gets no empty directory until an operator deletes the volume."""

node = agents[0]
bring_up_cluster()

with subtest("the start fails, and `why` names the way out"):
    sleep = node.succeed("command -v sleep").strip()
    write_file(node, "/run/systemd/system/droverd-prepare-.service.d/hold.conf", f"[Service]\nExecStartPre={sleep} infinity\n")
    node.succeed("systemctl daemon-reload")
    app = sleeper("/db", 1, cmd="echo row > data/rows; exec sleep infinity", volumes=[{"name": "data", "path": "data"}])
    ask("POST", "/v2/apps", app)
    node.wait_until_succeeds("systemctl list-units 'droverd-prepare-*' | grep start-pre", timeout=SOON)
    node.crash()
    node.start()
    eventually("`why` has it", lambda: "drover volumes delete" in node.execute(f"drover --addr {ADDRESSES} why /db")[1])
    node.fail(f"ls -d {STATE}/volumes/*/")

with subtest("the app starts after its volume is deleted"):
    ask("PUT", "/v2/apps/db?force=true", {"instances": 0})
    eventually("it is deleted", lambda: drover_on(masters[0], "volumes delete /db:data --yes", code=0))
    ask("PUT", "/v2/apps/db?force=true", {"instances": 1})
    node.wait_until_succeeds(f"grep row {STATE}/volumes/*/rows", timeout=SOON)
