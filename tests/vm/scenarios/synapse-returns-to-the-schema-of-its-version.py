# nodes: masters=1 agents=2 vm=false xfs=true systemd=252 alone=true long=true timeout=1500
"""Synapse migrates its database at its start, and an older release refuses the result. With `keepData`, a new release that cannot listen
returns with its data, on ext4 and XFS. After one that has served, only `apps rollback --with-data` brings the older release up again."""

from lab.synapse import NEW, OLD

PORT = 31999

master = masters[0]
agents[0].give_disk(VOLUMES, 512, is_ext4=True)
agents[1].give_disk(VOLUMES, 512, is_xfs=True)
bring_up_cluster()


def client(arguments, code=0):
    return "".join(drover_on(master, arguments, code))


def apply_release(node, release, code=0, port=PORT, deadline="3min"):
    """It reports no statistics, and knows no other server."""
    settings = {
        "server_name": "lab.invalid",
        "report_stats": False,
        "trusted_key_servers": [],
        "federation_domain_whitelist": [],
        "send_federation": False,
        "listeners": [{"port": port, "bind_addresses": ["0.0.0.0"], "type": "http", "resources": [{"names": ["client"]}]}],
        "database": {"name": "sqlite3", "args": {"database": "data/synapse.db"}},
        "media_store_path": "data/media",
        "signing_key": "ed25519 a_lab " + "A" * 43,
        "macaroon_secret_key": "lab",
        "enable_registration": True,
        "enable_registration_without_verification": True,
        "bcrypt_rounds": 4,
    }
    definition = {
        "id": f"/{node.name}",
        "cmd": 'echo "$SETTINGS" > data/settings.yaml && exec python3 -m synapse.app.homeserver -c data/settings.yaml',
        "env": {"SETTINGS": json.dumps(settings), "PYTHONPATH": f"/opt/synapse/{release}:/opt/synapse/{NEW}"},
        "mem": "512M",
        "network": "host",
        "requirePorts": True,
        "portDefinitions": [{"port": PORT}],
        "constraints": [["hostname", "IS", node.name]],
        "volumes": [{"name": "data", "path": "data"}],
        "healthChecks": [{"protocol": "HTTP", "path": "/health", "intervalSeconds": 2}],
        "rollout": {"deadline": deadline, "rollback": True, "keepData": "1h"},
    }
    write_file(master, "/root/app.json", json.dumps({"apps": [definition]}))
    return client("apply -f /root/app.json --timeout 4min", code)


def matrix(node, path, body=None):
    data = f"--data {shlex.quote(json.dumps(body))}" if body else ""
    return json.loads(node.succeed(f"curl --silent --show-error {data} 'http://127.0.0.1:{PORT}/_matrix/client/v3/{path}'"))


def register(node, user):
    assert "user_id" in matrix(node, "register", {"username": user, "password": "secret", "auth": {"type": "m.login.dummy"}})


def users(node):
    is_taken = lambda user: matrix(node, f"register/available?username={user}").get("errcode") == "M_USER_IN_USE"  # noqa: E731
    return eventually("it responds", lambda: [user for user in ("ada", "bob") if is_taken(user)], timeout=120)


def schema(node, directory):
    query = f"import sqlite3; print(*sqlite3.connect('{directory}/synapse.db').execute('SELECT version FROM schema_version').fetchone())"
    return int(node.succeed(f"python3 -c {shlex.quote(query)}"))


for node in agents:
    app = f"/{node.name}"
    node.install_synapse()
    apply_release(node, OLD)
    register(node, "ada")

    with subtest(f"on {node.name}, a release that migrates and cannot listen returns with its data"):
        failed = place_of(f"{app}:data")[1]
        output = apply_release(node, NEW, code=6, port=1, deadline="40s")
        assert "with its data" in output, output
        assert users(node) == ["ada"]
        assert schema(node, failed) > schema(node, place_of(f"{app}:data")[1])
        eventually("the rollback is complete", lambda: not ask("GET", "/v2/deployments"))

    with subtest(f"on {node.name}, a rollback without data warns, and the old release refuses the schema"):
        apply_release(node, NEW)
        register(node, "bob")
        assert "the old code gets" in client(f"apps rollback {app} --no-block")
        eventually("it refuses", lambda app=app: any("too new" in line for line in app_journal(app)), timeout=120)

    with subtest(f"on {node.name}, a rollback with data works while the app is down, and keeps what it replaces"):
        newer = place_of(f"{app}:data")[1]
        assert " ago" in client(f"apps rollback {app} --with-data --dry-run")
        client(f"apps rollback {app} --with-data --yes --timeout 4min")
        assert users(node) == ["ada"]
        assert schema(node, newer) > schema(node, place_of(f"{app}:data")[1])
    # The next one needs the port.
    client(f"apps delete {app} --yes")
