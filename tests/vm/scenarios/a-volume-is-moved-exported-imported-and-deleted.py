# nodes: masters=3 agents=3 vm=false
"""An app that writes all the time loses nothing when its volume is moved or its node is drained. An export can be imported again, and only
`drover volumes delete` deletes data."""

bring_up_cluster()

counter = Counter("/counter", 8)
first = counter.check()
second = [agent for agent in agents if agent is not first][0]
# A follower passes the archives on to the leader.
client = [master for master in masters if master is not leader()][0]


def volumes(arguments, code=0):
    status, out = client.execute(f"drover volumes {arguments} 2>&1")
    assert status == code, f"drover volumes {arguments}: exit {status}, not {code}\n{out}"
    return out


with subtest("a move takes the instance along, and keeps links, modes and holes"):
    assert f"/counter:data:0 is on {second.name}" in volumes(f"move /counter:data --to {second.name}")
    assert counter.check() is second
    assert int(second.succeed(f"du -sm {counter.place()[1]}").split()[0]) < 16

with subtest("a drain names the volume, and moves it on request"):
    assert "--move-volumes: /counter:data:0" in drover_on(client, f"nodes drain {second.name}", code=2)[1]
    drover_on(client, f"nodes drain {second.name} --move-volumes --yes")
    assert counter.check() is not second
    drover_on(client, f"nodes resume {second.name}")

with subtest("an export has what was committed before it"):
    before = len(counter.numbers())
    volumes("export /counter:data /var/tmp/data.tar")
    exported = len(client.succeed("tar -xOf /var/tmp/data.tar --wildcards '*log'").split())
    assert before <= exported <= len(counter.numbers()), (before, exported)

with subtest("an import needs --replace, and a truncated one changes nothing"):
    assert "--replace" in volumes("import /counter:data /var/tmp/data.tar", code=1)
    client.succeed("head -c 3M /var/tmp/data.tar > /var/tmp/half.tar")
    assert "is unchanged" in volumes("import /counter:data /var/tmp/half.tar --replace", code=1)
    counter.check()

with subtest("a file that is no archive stops no task"):
    tasks = ids(running("/counter"))
    assert "not a tar archive" in volumes("import /counter:data /dev/urandom --replace", code=1)
    assert ids(running("/counter")) == tasks

with subtest("a volume outlives its app, until it is deleted"):
    assert "uses /counter:data:0" in volumes("delete /counter:data --yes", code=1)
    deleted = counter.record()["id"]
    ask("DELETE", "/v2/apps/counter")
    eventually("it is orphaned", lambda: "orphaned" in volumes("list /counter"))
    assert "is deleted" in volumes("delete /counter:data --yes")
    wait_for_directories(deleted, [])

with subtest("an import before the first start, and one over a volume in use, bring the data back"):
    volumes(f"import /counter:data - --node {first.name} < /var/tmp/data.tar")
    assert len(counter.numbers()) == exported
    deploy(counter.definition)
    assert counter.wait_writing() == (first, counter.files)
    first.succeed(f"touch {counter.place()[1]}/later")
    volumes("import /counter:data /var/tmp/data.tar --replace")
    assert counter.wait_writing() == (first, counter.files)
    first.fail(f"test -e {counter.place()[1]}/later")

with subtest("the replaced content stays until it is deleted, and --discard deletes only that of its own import"):
    assert not ask("GET", "/drover/v1/volumes?state=superseded")["volumes"]
    [copy] = ask("GET", "/drover/v1/volumes?copies=true&app=/counter&state=superseded")["volumes"]
    first.succeed(f"test -e {STATE}/volumes/{copy['directory']}/later")
    assert "stays" not in volumes("import /counter:data /var/tmp/data.tar --replace --discard")
    assert counter.wait_writing() == (first, counter.files)
    assert [one["id"] for one in ask("GET", "/drover/v1/volumes?copies=true&app=/counter&state=superseded")["volumes"]] == [copy["id"]]
    assert "is deleted" in volumes(f"delete {copy['reference']} --yes")
    wait_for_directories(counter.record()["id"], [(first.name, counter.record()["directory"])])

empty_cluster()
volumes("delete /counter:data --yes")
client.succeed("rm /var/tmp/data.tar /var/tmp/half.tar")
