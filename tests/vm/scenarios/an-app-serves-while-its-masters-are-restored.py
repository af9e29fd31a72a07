# nodes: masters=1 agents=2 vm=false long=true
"""An app is deployed again after the backup of the masters. The restored master keeps its instances until those of the backup's
definition are up, so the edge serves every request."""

master, edge = masters[0], agents[0]
REQUEST = "curl --silent --max-time 5 --header 'Host: shop.example.org' --output /dev/null --write-out '%{http_code}\\n' 127.0.0.1"

bring_up_cluster()
make_edges([edge])
# An instance needs some seconds, so that a stop before its start would show.
routes, checks = [{"host": "shop.example.org", "https": False}], [{"protocol": "HTTP", "intervalSeconds": 1}]
deploy(web_app(instances=2, cmd=f"test ! -e /etc/broken || exit 1; sleep 3; {WEB}", routes=routes, healthChecks=checks))
wait_running("/web", 2)
master.succeed("drover cluster snapshot save /var/tmp/backup")
change("/web", {"env": {"VERSION": "newer"}})
newer = set(ids(wait_running("/web", 2)))
eventually("the edge serves the app", lambda: edge.succeed(REQUEST).strip() == "200")

write_file(edge, "/root/requests", f"while sleep 0.1; do {REQUEST}; done >/root/codes")
edge.succeed("systemd-run --unit requests sh /root/requests")
for agent in agents:
    agent.succeed("touch /etc/broken")
master.succeed("systemctl stop droverd-master", f"rm -r {STATE}/master")
master.succeed(f"drover cluster snapshot restore /var/tmp/backup --name {master.name} --yes")
eventually("the newer instances are adopted", lambda: newer <= set(ids(running("/web"))))
eventually("the status explains them", lambda: "newer than the backup" in master.execute("drover status")[1])
for agent in agents:
    agent.succeed("rm /etc/broken")
eventually("they are replaced", lambda: not newer & set(ids(tasks_of("/web"))))
wait_running("/web", 2)
edge.succeed("systemctl stop requests")
codes = edge.succeed("cat /root/codes").split()
assert set(codes) == {"200"}, codes
