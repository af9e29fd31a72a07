# nodes: masters=1 agents=1 vm=false alone=true long=true
"""A route gets a password while its edge cannot reload. The edge stops serving the app, and asks for the password once it has reloaded."""

visitor, (edge,) = masters[0], agents

APP = '[[apps]]\nid = "/web"\ncmd = "exec python3 -m http.server --directory /usr $PORT0"\n[[apps.routes]]\nhost = "web.example"\n'

# The password is `open`.
PROTECTED = """
[[apps.routes]]
host = "web.example"
path = "/share"
basicAuth.users = ["ann:$2y$05$aaaaaaaaaaaaaaaaaaaaaeJtygZhJmLdKN.pUc/sWYByjX95RpUYa"]
redirects = [{ from = "/share/old/*", to = "/*" }]
responseHeaders.X-Frame-Options = "DENY"
compress = true
"""


def status(path: str, options: str = "") -> str:
    curl = "curl --silent --max-time 5 --path-as-is --output /dev/null --write-out '%{http_code}' --header 'Host: web.example'"
    return visitor.execute(f"{curl} {options} {edge.name}{path}")[1]


bring_up_cluster()
make_edges([edge])
apply_file(APP)
eventually("the path is open", lambda: status("/share/") == "200")
# The file gets the instance up to a second after HAProxy.
edge.wait_until_succeeds("grep 'server s1 ' /run/drover/edge/haproxy.cfg", timeout=SOON)

with subtest("the edge cannot validate a configuration"):
    edge.succeed("chmod -x /usr/sbin/haproxy")
    apply_file(APP + PROTECTED)
    eventually("the app is not served", lambda: status("/share/") == "503")

with subtest("HAProxy restarts with its earlier routes"):
    edge.wait_until_succeeds("grep 'server s1 .* disabled' /run/drover/edge/haproxy.cfg", timeout=SOON)
    edge.succeed("systemctl stop droverd-agent", "chmod +x /usr/sbin/haproxy", "systemctl restart droverd-haproxy")
    t.assertEqual(status("/share/"), "503")

with subtest("it has reloaded"):
    edge.succeed("systemctl start droverd-agent")
    eventually("the password is accepted", lambda: status("/share/", "--user ann:open") == "200")
    t.assertEqual([status(path) for path in ["/", "/share/", "/%73hare/", "/bin/../share/"]], ["200", "401", "401", "401"])
    t.assertEqual(status("/share/old/a", "--user ann:open"), "307")
    t.assertIn("/share (basicAuth, redirects, responseHeaders, compress, no certificate)", visitor.succeed("drover apps show /web"))
