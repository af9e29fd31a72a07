# nodes: masters=1 agents=2 vm=false images=true alone=true long=true
"""Only the certificates of a stolen machine are revoked. A node that was removed before a rotation, while it was away, still stops its tasks when it
returns, and a client with the former ca.pem gets a warning."""

master, (outside, away) = masters[0], agents
CA = "/var/lib/droverd/master/pki/ca.pem"


def served_serial() -> str:
    connect = f"openssl s_client -connect {master.name}:443 -servername shop.example.org < /dev/null 2> /dev/null"
    return outside.wait_until_succeeds(f"{connect} | openssl x509 -noout -serial", timeout=SOON).strip().removeprefix("serial=")


def status_of(serial: str) -> str:
    return json.loads(outside.succeed(f"curl --silent --fail https://acme.example.org:15000/cert-status-by-serial/{serial}"))["Status"]


bring_up_company('[master]\napi_listen = "0.0.0.0:7070"', has_hub=False).point("shop.example.org", master)
away.succeed(f"drover node join --master {master.name} --token {master.succeed('drover token create').split()[-1]}")
deploy(sleeper("/web", 1, constraints=[["hostname", "IS", away.name]], routes=[{"host": "shop.example.org", "port": 8000}]))
[task], former = wait_running("/web", 1), served_serial()
away.succeed("systemctl stop droverd-agent")
master.succeed(f"cp {CA} /root/former.pem", f"drover nodes remove {away.name} --force --yes")

with subtest("an ordinary rotation revokes nothing"):
    t.assertNotIn("pending", master.succeed("drover cluster rotate --yes"))
    eventually("the edge has a new certificate", lambda: served_serial() != former)
    exposed = served_serial()

with subtest("the removed node stops its tasks"):
    away.succeed(f"systemctl is-active '{task['unit']}'", "systemctl start droverd-agent")
    away.wait_until_fails(f"systemctl is-active '{task['unit']}'", timeout=SOON)

with subtest("the client warns of the former authority"):
    master.succeed("umask 077; drover access create ci --role viewer > /root/token")
    for file, warnings in (("/root/former.pem", 1), (CA, 0)):
        said = master.succeed(f"drover --addr https://{master.name} --ca {file} --api-token-file /root/token apps list 2>&1")
        t.assertEqual(said.count("from before a rotation"), warnings)

with subtest("the certificate that a stolen machine could have is revoked"):
    t.assertNotIn("pending", master.succeed(f"drover nodes remove {away.name} --compromised --force --yes"))
    t.assertEqual([status_of(serial) for serial in (former, exposed, served_serial())], ["Valid", "Revoked", "Valid"])
