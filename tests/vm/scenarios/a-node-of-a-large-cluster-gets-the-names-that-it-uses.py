# nodes: masters=1 agents=2 vm=false alone=true long=true
"""Above the bound for whole copies, a node has what its tasks may reach and the names that it was asked for. Every name still resolves,
those in use also without masters, and a new leader only sends what has changed."""

left, right = agents
[master] = masters
SERVICES = "/var/lib/droverd/agent/services.json"


def app(name, machine, lines=""):
    common = 'network = "cluster"\ncmd = "exec python3 -m http.server 8000"\ncpus = 0.1\nmem = 32\nsettlingSeconds = 0'
    return f'[[apps]]\nid = "{name}"\n{common}\nconstraints = [["hostname", "IS", "{machine.name}"]]\n{lines}\n'


def dig(name, options="+short"):
    return left.succeed(f"dig {options} +tries=1 -p 8653 @127.0.0.1 {name}.drover.internal").strip()


def saved_apps():
    """An agent that stops leaves a file without changes."""
    text = left.succeed(f"systemctl stop droverd-agent && cat {SERVICES} && systemctl start droverd-agent")
    return set(json.loads(text)["apps"])


def reaches(name):
    return inside(web, f"curl --silent --fail --max-time 10 http://{name}:8000/")[0] == 0


start_all()
left.succeed("echo 192.0.2.1 sql >> /etc/hosts")
write_file(master, "/etc/drover/drover.toml", config_of(master) + 'limits.whole_copies = "1K"\n')
bring_up_cluster()
others = "".join(app(f"/{name}/api", right) for name in ("blog", "wiki", "mail", "chat", "news"))
apply_file(others + app("/shop/db", right, 'aliases = ["sql"]') + app("/cache", right, 'reachableFrom = ["/shop"]'))

with subtest("a node without apps reaches the first at once"):
    t.assertEqual(saved_apps(), set())
    eventually("the agent is connected", lambda: "NXDOMAIN" in dig("nothing", ""))
    left.succeed("curl --silent --fail --max-time 30 http://$(dig +short +tries=1 -p 8653 @127.0.0.1 api.blog.drover.internal):8000/")

with subtest("a node gets what its tasks may reach"):
    apply_file(app("/shop/web", left))
    [web] = wait_running("/shop/web", 1)
    t.assertEqual(saved_apps(), {"/shop/web", "/shop/db", "/cache", "/blog/api"})
    eventually("the task reaches them", lambda: all(reaches(name) for name in ("db", "sql", "cache")))

with subtest("the first query for another name gets its address, from the node, a task and a local unit"):
    eventually("the agent is connected", lambda: "NXDOMAIN" in dig("nobody", ""))
    blog = dig("api.blog")
    t.assertRegex(blog, r"^10\.223\.")
    t.assertRegex(inside(web, "dig +short +tries=1 api.wiki.drover.internal")[1], r"^10\.223\.")
    left.succeed("timeout 120 systemctl start droverd-app@mail-api.service")
    t.assertIn("NOERROR", dig("chat", ""))

with subtest("names in use outlast the masters and a restart of the agent, and no other is denied"):
    master.succeed("systemctl stop droverd-master")
    t.assertEqual(saved_apps(), {"/shop/web", "/shop/db", "/cache", "/blog/api", "/wiki/api", "/mail/api"})
    t.assertEqual(dig("api.blog"), blog)
    assert reaches("db") and reaches("cache")
    t.assertIn("SERVFAIL", dig("api.news", ""))

with subtest("a new leader only sends what the node lacks"):
    master.succeed("systemctl start droverd-master")
    eventually("the name arrives", lambda: dig("api.news"))
    # The first line is the whole copy. After it, this agent appends each update.
    before = left.succeed(f"stat -c %i {SERVICES}; cat {SERVICES}")
    master.succeed("systemctl restart droverd-master")
    eventually("another name arrives", lambda: dig("api.chat"))
    t.assertEqual(dig("api.blog"), blog)
    left.succeed("systemctl is-active droverd-app@mail-api.service")
    after = left.succeed(f"stat -c %i {SERVICES}; cat {SERVICES}")
    assert after.startswith(before), "the copy was replaced"
    changes = [change for line in after[len(before) :].splitlines() for change in json.loads(line)]
    assert all(change["type"] != "set-node" for change in changes), changes
    t.assertEqual({change["app"] for change in changes if "app" in change}, {"/chat/api"})
