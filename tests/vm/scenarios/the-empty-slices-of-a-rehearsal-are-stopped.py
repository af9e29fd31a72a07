# nodes: masters=1 agents=1 vm=false alone=true long=true
"""systemd keeps a slice until it is stopped, and each rehearsal has new ones. The agent stops them, and leaves those of running apps."""

[node] = agents
COPY = r"drover-apps-rehearsal\x2d\x2d1a2b3c4d-shop-db.slice"


def active_slices():
    return node.succeed("systemctl list-units --plain --no-legend --full --state=active 'drover-apps-*.slice'")


bring_up_cluster()
deploy(web_app())
tasks = wait_running("/web", 3)
node.succeed(f"systemd-run --wait --slice='{COPY}' true")
t.assertIn(COPY, active_slices())

eventually("the slices of the rehearsal are gone", lambda: "rehearsal" not in active_slices(), timeout=150)
t.assertIn("drover-apps-web.slice", active_slices())
t.assertEqual(ids(running("/web")), ids(tasks))
