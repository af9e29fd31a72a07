# nodes: masters=1 agents=1 vm=false images=true alone=true long=true timeout=600
"""The edited files of a Compose project reach a service that writes beside them, and what it has written is only lost on request. An image
fills no volume that stands for a directory. Absolute paths become volumes, and a router gets the port of the image."""

[master], [node] = masters, agents
IMAGE = f"{REGISTRY}/site"


def compose(options="", code=0, name="shop"):
    return "".join(drover_on(master, f"apply --timeout 1min -f /root/{name}/compose.yaml {options}", code))


def define(name, **service):
    master.succeed(f"mkdir -p /root/{name}")
    service = {"image": IMAGE, "init": True, "command": ["sleep", "1d"], **service}
    write_file(master, f"/root/{name}/compose.yaml", json.dumps({"services": {"web": service}, "volumes": {"a": None, "b": None}}))


def run(command, app="/shop/web"):
    return drover_on(master, f"exec {app} -- sh -c {shlex.quote(command)} < /dev/null")[0].split()


def edit(command):
    master.succeed(f"cd /root/shop && {command}")


node.give_disk(VOLUMES, 64)
bring_up_with_images()
master.succeed(
    "cd /root && mkdir -p www/{site,a,b} && touch www/{site,a,b}/index.html && umoci insert --image oci:tools --tag site www /www"
    " && umoci config --image oci:site --config.exposedports 8000/tcp"
)
push("site", "site")

with subtest("only a named volume without nocopy gets the files of the image"):
    define("shop", volumes=["./app:/app", "./site:/www/site", "a:/www/a", "b:/www/b:nocopy", "./app.ini:/app.ini"])
    edit("mkdir app && echo one | tee app/main app/old app/db app.ini")
    compose()
    t.assertEqual(run("find /www -type f"), ["/www/a/index.html"])

with subtest("edited, added and removed files arrive, whatever the task has written beside them"):
    run("echo row | tee /app/cache /app/db /app.ini")
    edit("echo two | tee app/main app/new && rm app/old")
    compose()
    t.assertEqual(run("ls /app && cat /app/*"), ["cache", "db", "main", "new", "row", "row", "two", "two"])

with subtest("they also arrive in a volume that only has the mark, as after 0.2.0 or a move"):
    node.succeed(f"rm {VOLUMES}/*.files")
    edit("echo three > app/main")
    compose()
    t.assertEqual(run("cat /app/main /app/db"), ["three", "row"])

with subtest("a file that both have changed stops nothing, until one version is chosen"):
    run("echo patch > /app/main")
    edit("echo four | tee app/main app/db app/new")
    before = ids(running("/shop/web"))
    out = compose("--keep-file /app/db", 1)
    assert "--overwrite-file /shop/web:/app/main" in out and "/app/db" not in out, out
    t.assertEqual(ids(running("/shop/web")), before)
    compose("--keep-file /app --overwrite-file /shop/web:/app/main")
    t.assertEqual(run("cat /app/main /app/db /app/new"), ["four", "row", "two"], "the rest of the directory is kept")
    drover_on(master, "plan -f /root/shop/compose.yaml")
    # With the project's content, the file follows the project again.
    run("echo four > /app/new")

with subtest("a file that the task changes while it stops is kept, and that is an error and a problem"):
    script = "trap 'echo late > /app/new; exit 0' TERM; sleep 1d & wait"
    define("late", volumes=["../shop/app:/app"], command=["sh", "-c", script])
    compose(name="late")
    edit("echo five > app/new")
    assert "a task has changed or keeps open new" in compose(code=1, name="late")
    assert "files_not_copied" in json.dumps(status()["warnings"])
    assert "drover apps restart /late/web" not in compose("--keep-file /app/new", name="late")
    drover_on(master, "apps restart /late/web")
    assert "files_not_copied" not in json.dumps(status()["warnings"])
    t.assertEqual(run("cat /app/new", "/late/web"), ["late"])

with subtest("a file stays a file when its app returns, although the project has lost it"):
    drover_on(master, "apps delete /shop/ --yes")
    edit("rm app.ini")
    compose()
    t.assertEqual(run("cat /app.ini /app/new"), ["row", "five"])

with subtest("an absolute path waits for its grant, or becomes a volume with what the client's machine has there"):
    define("notes", volumes=["/opt/notes/db:/data"], command=["httpd", "-f", "-p", "8000"], labels=["traefik.http.routers.a.rule=Host(`notes.example.org`)"])
    master.succeed("mkdir -p /opt/notes/db && echo brought > /opt/notes/db/rows")
    out = compose("--no-block", name="notes")
    assert 'writable_volumes."/notes" = ["/opt/notes/db"]' in out and "--paths-as-volumes" in out, out
    compose("--paths-as-volumes", name="notes")
    t.assertEqual(run("cat /data/rows", "/notes/web"), ["brought"])
    t.assertEqual(ask("GET", "/v2/apps/notes/web")["app"]["routes"][0]["port"], 8000)
    assert "add --paths-as-volumes;" in compose(code=2, name="notes")
    define("other", volumes=["/opt/notes/db:/data"])
    t.assertIn("has /opt/notes/db too", compose("--paths-as-volumes", 2, "other"))
