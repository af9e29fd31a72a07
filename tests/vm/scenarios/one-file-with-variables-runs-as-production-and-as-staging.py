# nodes: masters=1 agents=1 vm=false
"""Two copies of a file run side by side, each with its own secret in its templates. Changing and deleting one touches nothing of the other."""

FILE = r"""
[vars]
env = "shop"
job = "shop-report"
host = "shop.test"
instances = 1
note = ""

[[apps]]
id = "/${var.env}/web"
cmd = "exec python3 -m http.server $PORT0"
mem = 64
instances = "${var.instances}"
settlingSeconds = 0
routes = [{ host = "${var.host}", https = false }]
env.DATABASE = { template = "${var.note}postgres://shop:${secret.password|url}@db/${var.env}" }
files = [{ path = "shop.ini", template = "password = ${secret./${var.env}/password}\n" }]

[[jobs]]
name = "${var.job}"
group = "/${var.env}"
command = 'echo "$DATABASE"'
env.DATABASE = { template = "<${secret.password}>" }
"""
STAGING = "--var-file /root/staging.yaml"

bring_up_cluster()
write_file(n1, "/root/shop.toml", FILE)
write_file(n1, "/root/staging.yaml", "env: staging\njob: staging-report\nhost: staging.test\n")
n1.succeed("printf %s 'p@ss/w$rd é' | drover secrets set /shop/password", "printf other | drover secrets set /staging/password")


def apply(options, code=0):
    return "".join(drover_on(n1, f"apply -f /root/shop.toml {options}", code))


def seen_by(app):
    return drover_on(n1, f"exec {running(app)[0]['id']} -- sh -c 'echo \"$DATABASE\"; cat shop.ini; stat -Lc %a shop.ini'")[0].splitlines()


with subtest("a template has the value of its secret, which no response contains"):
    apply("--owner shop")
    production = invocations(running("/shop/web"))
    assert seen_by("/shop/web") == ["postgres://shop:p%40ss%2Fw%24rd%20%C3%A9@db/shop", "password = p@ss/w$rd é", "400"]
    drover_on(n1, "jobs run shop-report --wait")
    eventually("the job has it too", lambda: drover_on(n1, "logs job:shop-report --raw")[0] == "<p@ss/w$rd é>\n")
    shown = ask("GET", "/v2/apps/shop/web")["app"]
    assert shown["env"] == {"DATABASE": {"template": "postgres://shop:${secret.password|url}@db/shop"}} and "p@ss" not in json.dumps(shown)
    drover_on(n1, "plan -f /root/shop.toml --owner shop")
    assert "/shop/web" in n1.fail("drover secrets delete /shop/password --yes 2>&1")

with subtest("a copy takes neither the job, the host name nor the apps of the owner"):
    t.assertIn("/shop would lose its job shop-report", apply(f"{STAGING} --var job=shop-report", 2))
    assert "shop.test" in apply(f"{STAGING} --var host=shop.test --force", 2)
    assert "/shop/web would be removed" in apply(f"{STAGING} --owner shop", 2)
    assert not tasks_of("/staging/web")

with subtest("staging is changed and deleted alone, and a value names no secret"):
    apply(f"{STAGING} --var 'note=${{secret./shop/password}} '")
    assert seen_by("/staging/web")[0] == "${secret./shop/password} postgres://shop:other@db/staging"
    assert "/shop/web would be removed" in apply(f"{STAGING} --owner shop", 2)
    apply(f"{STAGING} --owner staging --var instances=2")
    n1.succeed("printf new | drover secrets set /staging/password")
    assert len(running("/staging/web")) == 2 and seen_by("/staging/web")[:2] == ["postgres://shop:new@db/staging", "password = new"]
    n1.succeed("""echo '{"apps": []}' | drover apply --owner staging -f -""")
    assert not tasks_of("/staging/web") and [job["name"] for job in ask("GET", "/v1/scheduler/jobs")] == ["shop-report"]
    unchanged(invocations(running("/shop/web")), production)
