# nodes: masters=3 agents=1 vm=false images=true postgres=true restic=true alone=true long=true timeout=1800
"""examples/shop/shop.toml runs unchanged as production and as staging on three machines with default settings, each with one `apply`.
Production's backup is restored into staging. Changing, stopping and deleting staging touches nothing of production. Then the script of
docs/guide/secrets.md changes the database's password twice. Visitors lose no request and no order."""

from tutorial.reader import blocks

STAGING = "drover apply -f shop.toml --var env=staging --var host=staging.example.org"
ORDER = "curl --silent --show-error --fail --request POST https://staging.example.org/orders"


def invoices(env):
    """Runs the job. Returns the number of orders that it has found."""

    def lines():
        return shop.run(f"drover logs job:{env}-invoices --raw || true").splitlines()

    count = len(lines())
    shop.run(f"drover jobs run {env}-invoices --wait")
    return int(eventually("the job has logged", lambda: lines()[count:])[-1].removesuffix(" orders"))


def production():
    versions = {app: ask("GET", f"/v2/apps{app}/versions") for app in ("/shop/db", "/shop/web")}
    [job] = [job for job in ask("GET", "/v1/scheduler/jobs") if job["name"] == "shop-invoices"]
    return {**shop.invocations(), **versions, "job": (job["container"], job["disabled"]), "migrations": shop.sql("TABLE migrations")}


def production_is_untouched():
    orders = shop.check()
    unchanged(production(), before)
    # It exits with 0 if the apps, the job and the notifier are as the file says.
    shop.run("drover plan -f shop.toml")
    assert invoices("shop") >= len(orders)
    assert backup in generations("/shop/db")
    assert {visit["said"] for visit in shop.internet.visits() if visit["method"] == "GET"} == {"hello"}


with subtest("production runs"):
    for node in masters:
        node.give_disk(VOLUMES, 1024, is_xfs=True)
    shop = Shop(has_reflinks=True)
    shop.start_visitors()
    backed_up = shop.check()
    backups("create /shop/db")
    backup, before = generations("/shop/db")[0], production()

with subtest("staging runs beside it, with a database of its own"):
    shop.internet.point("staging.example.org", n2)
    shop.run("drover secrets generate /staging/db-password")
    shop.run(STAGING)
    shop.wait_served("staging.example.org", "hello")
    assert n4.succeed(ORDER) == "1\n" and invoices("staging") == 1
    production_is_untouched()

with subtest("staging gets production's rows, and its own password again"):
    backups("restore /shop/db --into /staging/db --yes")
    rows = set(eventually("the database responds", lambda: shop.sql("SELECT id FROM orders", "staging")))
    assert backed_up <= rows < shop.check(), (backed_up, rows)
    eventually("the data has production's password", lambda: "password authentication failed" in n4.succeed(ORDER.replace("--fail", "")))
    shop.run(blocks("backups.md", "Restoring")[1])
    n4.wait_until_succeeds(ORDER, timeout=SOON)
    assert invoices("staging") == len(rows) + 1
    production_is_untouched()

with subtest("staging gets another image, another file, other rows and a backup"):
    shop.sql("TRUNCATE orders", "staging")
    shop.run(f"cp -r . ../next; cd ../next; sed -i s/hello/welcome/ shop.ini; {STAGING} --var tag=43")
    shop.wait_served("staging.example.org", "welcome")
    backups("create /staging/db")
    assert generations("/staging/db")[0] not in generations("/shop/db")
    production_is_untouched()

with subtest("staging is stopped"):
    shop.run("drover apps stop /staging/; drover jobs disable staging-invoices")
    assert not running("/staging/web") and not running("/staging/db")
    production_is_untouched()

with subtest("staging is deleted"):
    # The restore has left a superseded copy, which must go too.
    shop.run(f"{shop_commands('delete')} --yes")
    eventually("nothing is left", lambda: "staging" not in shop.run("for kind in apps jobs volumes secrets backups; do drover $kind list; done"))
    production_is_untouched()
    backups("create /shop/db")
    backups("check /shop/db")
    count = len(shop.internet.messages())
    shop.run("drover notifiers test ops")
    eventually("the chat gets a message", lambda: len(shop.internet.messages()) > count)
    assert not [text for text in shop.internet.messages() if "/shop/" in text], shop.internet.messages()

[script] = blocks("secrets.md", "Changing the password of a database")
for old, new in [("shop", "shop2"), ("shop2", "shop3")]:
    with subtest(f"the password of {new} replaces that of {old}"):
        database = invocations(running("/shop/db"))
        url = shop.run("drover exec /shop/web -- sh -c 'echo $DATABASE'").strip()
        with_old = f"drover exec /shop/web -- env DATABASE={shlex.quote(url)} shop invoices 2>&1"
        n1.succeed(with_old)
        shop.run(script.replace("old=shop new=shop2", f"old={old} new={new}"))
        assert f'password authentication failed for user "{old}"' in n1.fail(with_old)
        assert len(shop.check()) <= invoices("shop")
        unchanged(invocations(running("/shop/db")), database)

shop.internet.stop_visitors()
visits = shop.internet.visits()
assert not lost_visits(visits), lost_visits(visits)[:5]
log.info(f"{len(visits)} requests with {len(shop.orders())} orders, none lost")
