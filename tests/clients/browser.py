"""Tests the web interface in Debian's Chromium, signed in with a token, while the cluster loses its leader and a node.

    ./try up --anonymous none
    python tests/clients/browser.py http://127.0.0.1:7070 TOKEN_FILE [--pictures DIRECTORY]

Each screen is tested in both themes, with axe, and with a width of 320 pixels. A violation of the content security policy is a failure. With
`--pictures`, each screen is saved as an image, also with a width of 390 pixels. The token needs the role `admin`."""

import argparse
import json
import pathlib
import re
import subprocess
import tarfile
import time
import urllib.request
from contextlib import contextmanager

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect, sync_playwright

TREE = pathlib.Path(__file__).parents[2]
TIMEOUT_MS = 30_000
RESTIC = pathlib.Path("/usr/bin/restic")
HOSTILE = "<img src=x onerror=document.title='stolen'>"
# It responds with the status in its path: /500.
STATUS_SERVER = """
import http.server, os
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(int(self.path[1:] or 200))
        self.end_headers()
http.server.ThreadingHTTPServer(("", int(os.environ["PORT0"])), Handler).serve_forever()
"""
REPORT_VIOLATIONS = "addEventListener('securitypolicyviolation', (event) => console.error('policy: ' + event.violatedDirective + ' ' + event.blockedURI))"

APPS = [
    {"id": "/shop/web", "cmd": "while :; do echo \"GET /orders 200\"; sleep 1; done", "instances": 2, "resourceLimits": {"cpus": 0.5, "mem": 64}},
    {"id": "/shop/api", "cmd": "echo '<3>cannot connect' >&2; sleep 1; exit 1", "instances": 1},
    {"id": "/batch/ml", "cmd": "sleep infinity", "instances": 1, "mem": 900_000},
    {"id": "/hostile", "cmd": f"while :; do echo \"{HOSTILE}\"; sleep 1; done", "instances": 1, "labels": {HOSTILE: HOSTILE}},
]
JOBS = [
    ("iso8601", {"name": "fetch", "command": "echo fetched", "schedule": "R/2026-01-01T00:00:00Z/P1Y"}),
    ("dependency", {"name": "report", "command": "echo reported", "parents": ["fetch"]}),
    ("iso8601", {"name": "backup", "command": "echo 'FATAL: wrong password' >&2; echo closing; exit 1", "retries": 0, "unit": {"Nice": "5"},
                 "schedule": "30 2 * * *", "scheduleTimeZone": "Europe/Berlin", "constraints": [["hostname", "LIKE", "n.*"]]}),
    ("dependency", {"name": "check-backup", "command": "true", "parents": ["backup"]}),
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("address")
    parser.add_argument("token", type=pathlib.Path)
    parser.add_argument("--pictures", type=pathlib.Path)
    arguments = parser.parse_args()
    cluster = Cluster(arguments.address, arguments.token.read_text().strip())
    cluster.fill()
    with sync_playwright() as playwright:
        # Chromium cannot run as root with its own sandbox.
        browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
        context = browser.new_context(viewport={"width": 1440, "height": 1000}, reduced_motion="reduce")
        context.add_init_script(REPORT_VIOLATIONS)
        context.set_default_timeout(TIMEOUT_MS)
        expect.set_options(timeout=TIMEOUT_MS)
        page = Page(context.new_page(), cluster)
        try:
            with step("the user signs in; without a valid token nothing is visible"):
                page.sign_in()
            with step("an app is created in the editor, and becomes healthy"):
                page.deploy("/made/here")
            with step("it is scaled, changed and rolled back with the keyboard only"):
                page.change("/made/here")
            with step("a job is started, and its log is followed"):
                page.run_job("fetch")
            with step("a failed job shows its error, and the job after it is blocked"):
                page.fail_job("backup", "check-backup")
            with step("a chain gets policies, fails, is rerun, skipped and backfilled, and its history shows that"):
                page.repair("extract")
            with step("simultaneous changes of a job do not overwrite each other"):
                page.change_job("fetch")
            with step("a new app or job does not overwrite an existing one"):
                page.take_names()
            with step("a group is stopped and deleted after the user types its name"):
                page.change_group("/team")
            with step("an app gets a new secret, a file and a volume, which is moved and exported"):
                page.keep_data("/shop/db")
            with step("backups are set up with a saved key; the volume is backed up, checked and restored, and the editor keeps its `backup`"):
                page.back_up("/shop/db")
            with step("a job without a schedule gets a notifier and a limit, and the notifier is tested"):
                page.notify("by-hand")
            with step("an app moves to the cluster network and gets a route, and the network is tested"):
                page.route("/shop/front")
            with step("an app gets a rollout and a beforeDeploy in the editor, whose log is found"):
                page.set_rollout("/shop/web")
            with step("an app shows its address, its requests and errors, and those of its canary beside Promote"):
                page.watch_traffic("/shop/site")
            with step("the tabs of an app follow the keyboard and earlier addresses, and its log starts without systemd's lines"):
                page.use_tabs("/shop/web")
            with step("a terminal runs a shell in a task, and explains why it cannot"):
                page.use_terminal("/shop/web")
            with step("a token is revoked with those that it has created"):
                page.revoke("anna")
            with step("HTML in logs and definitions is displayed as text"):
                page.read_hostile()
            with step("every screen is accessible"), cluster.subscribe("render") as framework:
                page.check_screens(arguments.pictures, framework)
            with step("a volume outlives its app, and is deleted after the user types its name"):
                page.delete_data("/shop/db")
            with step("a disconnected framework is removed"):
                page.remove_framework(framework)
            with step("a lost connection is announced to screen readers"):
                page.disconnect()
            with step("the web interface stays usable while the leader and a node are lost"):
                page.lose()
        except BaseException:
            picture = TREE / "target/browser-failed.png"
            page.page.screenshot(path=picture, full_page=True)
            print(f"  screenshot: {picture.relative_to(TREE)}; errors: {page.errors}")
            raise
        assert not page.errors, page.errors
        browser.close()


@contextmanager
def step(name: str):
    started_at = time.monotonic()
    yield
    print(f"  {name} ({time.monotonic() - started_at:.0f} s)", flush=True)


class Cluster:
    def __init__(self, address: str, token: str):
        self.address, self.token = address, token

    def ask(self, method: str, path: str, body=None):
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        request = urllib.request.Request(self.address + path, body and json.dumps(body).encode(), headers, method=method)
        with urllib.request.urlopen(request, timeout=30) as response:
            return json.loads(response.read() or "null")

    def fill(self) -> None:
        for app in APPS:
            self.ask("PUT", f"/v2/apps{app['id']}?force=true", {"cpus": 0.05, "mem": 32, "portDefinitions": [], **app})
        for kind, job in JOBS:
            self.ask("POST", f"/v1/scheduler/{kind}", {"cpus": 0.05, "mem": 32, "owner": "", **job})

    @contextmanager
    def subscribe(self, name: str):
        """Registers a framework and yields its id. It stays connected until the end of the block, and ignores its offers."""
        info = {"name": name, "user": "", "failover_timeout": 3600}
        call = {"type": "SUBSCRIBE", "subscribe": {"framework_info": info}}
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json", "Accept": "application/json"}
        request = urllib.request.Request(f"{self.address}/api/v1/scheduler", json.dumps(call).encode(), headers)
        with urllib.request.urlopen(request, timeout=30) as stream:
            # Before each event there is a line with its length in bytes.
            event = json.loads(stream.read(int(stream.readline())))
            yield event["subscribed"]["framework_id"]["value"]

    def wait_for(self, what: str, check) -> None:
        end = time.monotonic() + TIMEOUT_MS / 1000
        while not check():
            assert time.monotonic() < end, f"timeout: {what}"
            time.sleep(0.1)

    def is_settled(self, app: str) -> bool:
        return not any(app in deployment["affectedApps"] for deployment in self.ask("GET", "/v2/deployments"))

    def command_of(self, app: str) -> str:
        return self.ask("GET", f"/v2/apps{app}")["app"]["cmd"]

    def try_(self, *arguments: str, stdin: bytes | None = None) -> None:
        subprocess.run([TREE / "try", *arguments], input=stdin, check=True, stdout=subprocess.DEVNULL)

    def make_edge(self) -> str:
        node = self.ask("GET", "/drover/v1/nodes")["nodes"][0]["name"]
        self.try_("shell", "n1", "drover", "proxy", "admit", node)
        self.try_("shell", node, "sh", "-c", "printf '\\n[edge]\\n' >> /etc/drover/drover.toml && systemctl restart droverd-agent")
        self.wait_for("the edge is current", lambda: any(edge["isCurrent"] for edge in self.ask("GET", "/drover/v1/edges")["edges"]))
        return node

    def visit(self, edge: str, host: str, status: int, times: int) -> None:
        self.try_("shell", edge, "curl", "--silent", "--header", f"Host: {host}", *[f"http://127.0.0.1/{status}"] * times)

    def start_destination(self) -> str:
        """Gives the nodes restic, starts an app that takes backups, and returns its address."""
        for node in self.ask("GET", "/drover/v1/nodes")["nodes"]:
            self.try_("shell", node["name"], "sh", "-c", "cat > /usr/local/bin/restic && chmod 755 /usr/local/bin/restic", stdin=RESTIC.read_bytes())
        server = {"args": ["python3", "-c", (TREE / "tests/clients/rest_server.py").read_text()], "cpus": 0.05, "mem": 64}
        self.ask("PUT", "/v2/apps/destination", {**server, "healthChecks": [{"path": "/", "intervalSeconds": 1, "maxConsecutiveFailures": 0}]})
        self.wait_for("the destination is up", lambda: self.is_settled("/destination"))
        (task,) = self.ask("GET", "/v2/apps/destination/tasks")["tasks"]
        return f"rest:http://{task['host']}:{task['ports'][0]}/shop"


class Page:
    """The browser page, and all errors that it reports."""

    def __init__(self, page, cluster: Cluster):
        self.page, self.cluster = page, cluster
        self.errors: list[str] = []
        self.expects_no_errors = True
        page.on("pageerror", lambda error: self.errors.append(f"{page.url}: {error}"))
        page.on("console", self.note)
        page.on("dialog", lambda dialog: self.errors.append(f"{page.url}: a dialog contains {dialog.message}"))

    def note(self, message) -> None:
        # The browser reports each response with status 400 or higher as an error. These are normal while masters are lost.
        if message.type == "error" and (self.expects_no_errors or "Failed to load" not in message.text):
            self.errors.append(f"{self.page.url}: {message.text} ({message.location.get('url')})")

    def open(self, address: str):
        self.page.goto(f"{self.cluster.address}/ui/{address}")
        expect(self.page.locator("main h1").first).to_be_visible()
        return self.page

    def tab(self, name: str):
        """Opens a tab of an app, and returns its content."""
        self.page.get_by_role("tab", name=name).click()
        return self.page.get_by_role("tabpanel", name=name)

    def sign_in(self) -> None:
        page = self.open("apps/shop/web")
        assert "/shop/web" not in page.inner_text("main")
        page.get_by_label("Token").fill("drover-0")
        page.keyboard.press("Enter")
        expect(page.get_by_role("alert")).to_contain_text("unknown")
        # The browser reports the response 401 for the wrong token.
        self.errors.clear()
        page.get_by_label("Token").fill(self.cluster.token)
        page.keyboard.press("Enter")
        expect(page.get_by_role("heading", level=1)).to_contain_text("up")
        assert self.cluster.token not in str(page.context.storage_state()), "the browser has stored the token"

    def revoke(self, name: str) -> None:
        other = Cluster(self.cluster.address, self.cluster.ask("POST", "/drover/v1/access", {"name": name, "role": "admin"})["token"])
        other.ask("POST", "/drover/v1/access", {"name": "left-behind", "role": "viewer"})
        other.ask("POST", "/drover/v1/tokens", {"role": "master", "ttlSeconds": 600, "uses": 1})
        page = self.open("settings")
        rows = page.get_by_role("row").filter(has_text=name)
        expect(rows).to_have_count(3)
        page.get_by_role("button", name=f"Revoke {name}").click()
        dialog = page.get_by_role("dialog")
        expect(dialog).to_contain_text("left-behind")
        dialog.get_by_label("Also revoke").check()
        dialog.get_by_role("button", name="Revoke", exact=True).click()
        expect(rows).to_have_count(0)

    def deploy(self, app: str) -> None:
        page = self.open("new")
        page.get_by_label("Name").first.fill("/Not A Name")
        expect(page.get_by_role("alert")).to_be_visible()
        page.get_by_label("Name").first.fill(app)
        page.get_by_label("Instances").first.fill("2")
        page.get_by_label("CPUs").first.fill("0.05")
        page.get_by_label("Memory").first.fill("32")
        page.locator("main").get_by_label("Command").first.fill("sleep infinity")
        expect(page.locator("#text")).to_have_value(re.compile('cmd = "sleep infinity"'))
        page.get_by_text("More settings").click()
        page.locator("#text").fill('env = { FROM = "toml" }\n' + page.locator("#text").input_value())
        expect(page.get_by_label("Environment")).to_have_value("FROM=toml")
        page.get_by_role("button", name="Deploy", exact=True).click()
        expect(page.get_by_role("heading", level=1)).to_have_text(f"{app}: both instances are up")
        tasks = self.cluster.ask("GET", f"/drover/v1/tasks?app={app}")["tasks"]
        assert [task["state"] for task in tasks] == ["running"] * 2, tasks
        expect(self.tab("Details")).to_contain_text("here.made.drover.internal")
        expect(self.tab("History").locator("#versions")).to_contain_text("by browser")

    def press(self, name: str) -> None:
        """Selects a button with the Tab key, and presses it with Enter."""
        wanted = self.page.get_by_role("button", name=name, exact=True).last
        expect(wanted).to_be_enabled()
        for _ in range(200):
            if wanted.evaluate("(button) => button === document.activeElement"):
                return self.page.keyboard.press("Enter")
            self.page.keyboard.press("Tab")
        raise AssertionError(f"the Tab key does not reach {name}")

    def change(self, app: str) -> None:
        page, keyboard = self.page, self.page.keyboard
        page.evaluate("document.activeElement.blur()")
        for key in "ga":
            keyboard.press(key)
        expect(page.get_by_role("heading", level=1)).to_contain_text("apps")
        keyboard.press("/")
        keyboard.type(app)
        expect(page.get_by_role("option", name=app)).to_be_visible()
        keyboard.press("Enter")
        expect(page.get_by_role("heading", level=1)).to_have_text(f"{app}: both instances are up")
        self.press("Scale")
        expect(page.get_by_role("dialog").get_by_label("Instances")).to_be_focused()
        keyboard.press("Control+A")
        keyboard.type("3")
        self.press("Scale")
        expect(page.get_by_role("heading", level=1)).to_have_text(f"{app}: all 3 instances are up")
        assert self.cluster.ask("GET", f"/v2/apps{app}")["app"]["instances"] == 3
        self.cluster.ask("PUT", f"/v2/apps{app}", {"cmd": "sleep 1000000"})
        self.cluster.wait_for("its new command is deployed", lambda: self.cluster.is_settled(app))
        page.get_by_role("tab", name="Overview").press("End")
        expect(page.locator("#versions li")).to_have_count(3)
        page.locator("#versions a").nth(1).focus()
        keyboard.press("Enter")
        self.press("Roll back to it")
        self.press("Roll back")
        self.cluster.wait_for("the previous command is restored", lambda: self.cluster.command_of(app) == "sleep infinity")
        self.cluster.wait_for("it is deployed", lambda: self.cluster.is_settled(app))
        self.cluster.ask("PUT", f"/v2/apps{app}", {"cmd": "exit 1"})
        self.press("Undo")
        self.press("Cancel deployment")
        self.cluster.wait_for("a change that fails is undone", lambda: self.cluster.command_of(app) == "sleep infinity")

    def run_job(self, job: str) -> None:
        page = self.open(f"jobs/{job}")
        before = len(self.cluster.ask("GET", f"/drover/v1/jobs/{job}")["runs"])
        page.get_by_role("button", name="Run now").first.click()
        if page.get_by_role("dialog").count():
            page.get_by_role("dialog").get_by_role("button", name="Run now").click()
        expect(page.locator(".log")).to_contain_text("fetched")
        assert len(self.cluster.ask("GET", f"/drover/v1/jobs/{job}")["runs"]) > before

    def fail_job(self, job: str, dependent: str) -> None:
        self.cluster.ask("POST", f"/drover/v1/jobs/{job}/run")
        page = self.open(f"jobs/{job}")
        expect(page.locator(".why")).to_contain_text("It printed: FATAL: wrong password")
        expect(page.locator(".log .bad, .log .warn")).to_have_text([re.compile("FATAL: wrong password")])
        page.get_by_label("Errors 1").check()
        expect(page.locator(".log li:not(.end)")).to_have_text([re.compile("FATAL: wrong password")])
        expect(page.locator("main dl").last).to_contain_text("hostname LIKE n.*")
        expect(self.open(f"jobs/{dependent}").get_by_role("heading", level=1)).to_have_text(f"{dependent} is blocked: {job} failed")

    def repair(self, job: str) -> None:
        common = {"cpus": 0.05, "mem": 32, "retries": 0}
        jobs = [{"name": job, "cmd": "exit 3", "schedule": "0 3 1 1 *", **common}, {"name": "load", "cmd": "true", "parents": [job], **common}]
        jobs += [{"name": "clean-up", "cmd": "true", "parents": [job], "runOn": "failure", **common}]
        self.cluster.ask("POST", "/drover/v1/apply", {"jobs": jobs})
        page = self.page
        dialog, history, progress = page.get_by_role("dialog"), page.locator("#history"), page.locator("#repair")

        def edit(**fields: str) -> None:
            self.open(f"jobs/{job}/edit")
            for field, text in fields.items():
                control = page.locator(f"#f-{field}")
                (control.select_option if field == "missed" else control.fill)(text)
            page.get_by_role("button", name="Save", exact=True).click()
            page.wait_for_url(f"**/ui/jobs/{job}")

        def confirm(button: str, preview: str, **times: str) -> None:
            page.get_by_role("button", name=button, exact=True).first.click()
            for field, text in times.items():
                dialog.locator(f"#{field.rstrip('_')}").fill(text)
            expect(dialog.get_by_role("status")).to_contain_text(preview)
            assert not Axe().run(page).response["violations"]
            dialog.get_by_role("button", name=button, exact=True).click()
            expect(dialog).to_have_count(0)

        edit(schedule="0 3 1 1 *\n0 3 1 7 *", missed="all", retries="1", retryDelay="1s", pools="db=2")
        expect(page.locator("main dl").last).to_contain_text("db: at most 2 runs")
        page.get_by_role("button", name="Run now").click()
        expect(page.locator(".attempts tbody tr")).to_contain_text(["exit 3"] * 2)
        edit(command="true")
        confirm("Rerun", f"{job} and load")
        expect(progress).to_contain_text("succeeded, 1 of 1 slot complete")
        confirm("Skip", "This skips the slot")
        history.get_by_role("link", name="skipped 1").click()
        expect(history.locator("details")).to_contain_text("1 slot skipped: on request of browser")
        edit(command="sleep infinity")
        confirm("Backfill", "This starts 4 runs", from_="2025-01-01", to="2025-12-31")
        expect(progress).to_contain_text(f"running {job}")
        progress.get_by_role("button", name="Cancel backfill").click()
        expect(progress).to_contain_text("cancelled")
        expect(page.locator("#changes")).to_contain_text("changed command, by browser")
        expect(self.open("graph").get_by_role("link", name="clean-up: succeeded (on failure)")).to_be_visible()

    def change_job(self, job: str) -> None:
        page = self.open(f"jobs/{job}/edit")
        command = page.locator("main").get_by_label("Command").first
        command.fill("echo fetched again")
        definition = self.cluster.ask("GET", f"/v1/scheduler/job/{job}")
        self.cluster.ask("POST", "/v1/scheduler/iso8601", {**definition, "command": "echo theirs", "retries": 7})
        expect(page.get_by_role("alert")).to_contain_text(f"{job} has changed since you began")
        page.get_by_role("button", name="Merge changes").click()
        expect(command).to_have_value("echo fetched again")
        save = page.get_by_role("button", name="Save", exact=True)
        # A rejected request is shown, even if the job has not changed. The browser reports it too.
        self.expects_no_errors = False
        page.route("**/drover/v1/apply", lambda route: route.fulfill(status=412, json={"error": "refused once"}), times=1)
        save.click()
        expect(page.locator(".panel").get_by_role("alert")).to_contain_text("refused once")
        self.expects_no_errors = True
        save.click()
        page.wait_for_url(f"**/ui/jobs/{job}")
        definition = self.cluster.ask("GET", f"/v1/scheduler/job/{job}")
        assert (definition["command"], definition["retries"]) == ("echo fetched again", 7), definition

    def take_names(self) -> None:
        page = self.open("new")
        page.get_by_label("Name").first.fill("/shop/web")
        page.locator("main").get_by_label("Command").first.fill("echo mine")
        expect(page.locator(".panel").get_by_role("link", name="/shop/web")).to_be_visible()
        expect(page.get_by_role("button", name="Deploy", exact=True)).to_be_disabled()
        page.get_by_role("button", name="Discard").click()
        page = self.open("new-job")
        page.get_by_label("Schedule").first.fill("0 3 * * *")
        page.get_by_label("Name").first.fill("mine")
        page.locator("main").get_by_label("Command").first.fill("echo mine")
        expect(page.locator("#plan")).to_have_text("This creates the job mine")
        theirs = {"name": "mine", "command": "echo theirs", "schedule": "R/2030-01-01T00:00:00Z/P1Y", "cpus": 0.05, "mem": 32, "owner": ""}
        self.cluster.ask("POST", "/v1/scheduler/iso8601", theirs)
        # The browser reports the rejected request.
        self.expects_no_errors = False
        page.get_by_role("button", name="Save", exact=True).click()
        expect(page.locator("#plan")).to_have_text("This name is taken")
        expect(page.locator(".panel").get_by_role("alert")).to_contain_text("mine is now of version")
        self.expects_no_errors = True
        assert self.cluster.ask("GET", "/v1/scheduler/job/mine")["command"] == "echo theirs"
        page.get_by_role("link", name="Discard").click()

    def change_group(self, group: str) -> None:
        for name in "ab":
            app = {"cmd": "sleep infinity", "cpus": 0.05, "mem": 32, "portDefinitions": []}
            self.cluster.ask("PUT", f"/v2/apps{group}/{name}", app)
        apps = lambda: [app for app in self.cluster.ask("GET", "/v2/apps")["apps"] if app["id"].startswith(f"{group}/")]
        page = self.open(f"apps{group}/")
        for button, is_done in [("Stop all", lambda: [app["instances"] for app in apps()] == [0, 0]), ("Delete all", lambda: not apps())]:
            page.get_by_role("button", name=button).click()
            dialog = page.get_by_role("dialog")
            expect(dialog).to_contain_text(f"{group}/b")
            confirm = dialog.get_by_role("button", name=button)
            expect(confirm).to_be_disabled()
            dialog.get_by_label("to confirm").fill(group)
            confirm.click()
            expect(dialog).to_have_count(0)
            self.cluster.wait_for(button, is_done)

    def keep_data(self, app: str) -> None:
        page = self.open("secrets")
        dialog = page.get_by_role("dialog")
        page.get_by_role("button", name="New secret").click()
        dialog.get_by_label("Name", exact=True).fill("/shop/key")
        dialog.get_by_label("Value", exact=True).fill("sesame")
        dialog.get_by_role("button", name="Create", exact=True).click()
        expect(page.get_by_role("row", name="/shop/key")).to_contain_text("no app or job")
        self.open(f"new?id={app}")
        page.locator("#f-cmd").fill('echo "$KEY $(cat motd)" >> data/starts; exec sleep infinity')
        page.get_by_text("More settings").click()
        page.locator("#f-secret-env").fill("KEY=/shop/key")
        page.locator("#f-volumes").fill("data:data size=8M")
        page.get_by_role("button", name="Add file").click()
        page.locator("#file-path").fill("motd")
        page.locator("#file-text").fill(HOSTILE)
        page.get_by_role("button", name="Deploy", exact=True).click()
        expect(page.get_by_role("heading", level=1)).to_have_text(f"{app}: its instance is up")
        self.tab("Details").get_by_role("link", name=f"{app}:data:0").click()
        before = self.cluster.ask("GET", "/drover/v1/volumes")["volumes"][0]["node"]
        expect(page.locator("main dl").get_by_role("link", name=before, exact=True)).to_be_visible()
        page.get_by_role("button", name="Move", exact=True).click()
        dialog.get_by_role("button", name="Move", exact=True).click()
        expect(page.locator("main dl").get_by_role("link", name=before, exact=True)).to_have_count(0)
        expect(page.get_by_role("heading", level=1)).to_contain_text("is in use")
        self.cluster.wait_for("it runs again", lambda: self.cluster.ask("GET", f"/v2/apps{app}")["app"]["tasksRunning"])
        page.get_by_role("button", name="Export", exact=True).click()
        with page.expect_download() as download:
            dialog.get_by_role("button", name="Download").click()
        with tarfile.open(download.value.path()) as archive:
            (starts,) = [archive.extractfile(member).read().decode() for member in archive if member.name.endswith("starts")]
        # The second start may not have written its line yet.
        assert starts in (f"sesame {HOSTILE}\n" * count for count in (1, 2)), starts

    def set_up_backups(self) -> None:
        repository, page = self.cluster.start_destination(), self.open("")
        page.get_by_role("navigation").get_by_role("link", name="Backups").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Backups have no destination")
        with page.expect_download() as download:
            page.get_by_role("button", name="Download a new key").click()
        key = download.value.path().read_text().strip()
        expect(page.locator("#new-key")).to_have_text(key)
        # The saved key outlives the page, which stores nothing of it.
        page.reload()
        page.get_by_label("Repository", exact=True).fill(repository)
        start = page.get_by_role("button", name="Test and start backups")
        expect(start).to_be_disabled()
        page.get_by_label("File of the key").set_input_files(download.value.path())
        assert not (violations := Axe().run(page).response["violations"]), violations
        start.click()
        expect(page.locator("main")).to_contain_text("Backups are set up", timeout=4 * TIMEOUT_MS)
        assert self.cluster.ask("GET", "/drover/v1/backups")["destination"]["keyId"] in key
        assert key not in page.evaluate("JSON.stringify([{ ...localStorage }, { ...sessionStorage }])")

    def back_up(self, app: str) -> None:
        self.set_up_backups()
        page, name = self.page, f"{app}:0"
        dialog, operations = page.get_by_role("dialog"), page.locator("#operations")
        self.cluster.ask("PUT", f"/v2/apps{app}", {"backup": {"keep": {"daily": 3}}})
        self.open(f"edit{app}").get_by_label("Memory").first.fill("48")
        page.get_by_role("button", name="Deploy", exact=True).click()
        expect(self.tab("Details")).to_contain_text("3 daily")
        self.cluster.wait_for("the deployment", lambda: self.cluster.is_settled(app))

        page.locator("#volumes").get_by_role("link", name="none").click()
        page.get_by_role("button", name="Back up now").click()
        expect(operations).to_contain_text("backup succeeded")
        expect(page.locator("#generations tbody tr")).to_have_count(1)
        page.get_by_role("button", name="Check").click()
        expect(operations).to_contain_text("check succeeded")

        before = self.cluster.ask("GET", "/drover/v1/volumes")["volumes"][0]["node"]
        other = next(node["name"] for node in self.cluster.ask("GET", "/drover/v1/nodes")["nodes"] if node["name"] != before)
        page.get_by_role("button", name="Restore", exact=True).click()
        expect(dialog.get_by_role("status")).to_contain_text(f"goes to {before}, and replaces the volumes of {name}")
        dialog.get_by_label("Node", exact=True).select_option(label=other)
        expect(dialog.get_by_role("status")).to_contain_text(f"goes to {other},")
        assert not (violations := Axe().run(page, context="dialog").response["violations"]), violations
        dialog.get_by_role("button", name="Stop and restore").click()
        expect(operations).to_contain_text("restore succeeded")
        page.get_by_role("link", name="its volumes").click()
        expect(page.get_by_role("row", name="in-use")).to_contain_text(re.compile(f"{other}.* ago"))
        expect(page.get_by_role("row", name="superseded")).to_contain_text(before)
        (copy,) = [volume for volume in self.cluster.ask("GET", "/drover/v1/volumes?copies=true")["volumes"] if volume["state"] == "superseded"]
        self.cluster.ask("DELETE", f"/drover/v1/volumes/{copy['id']}?force=true")
        expect(self.open("").get_by_role("region", name="Summary")).to_contain_text("the last ones are at most")

    def notify(self, job: str) -> None:
        jobs = [{"name": name, "cmd": "echo $DROVER_NOTICE_CAUSE", "mem": 32, "parents": []} for name in (job, "pager")]
        jobs[0]["notifyAfter"] = "2min"
        self.cluster.ask("POST", "/drover/v1/apply", {"jobs": jobs, "notifiers": [{"name": "ops", "job": "pager"}]})
        page = self.open(f"jobs/{job}/edit")
        page.get_by_label("Notify").fill("ops")
        page.get_by_label("Memory limit").fill("64")
        page.get_by_role("button", name="Save", exact=True).click()
        expect(page.locator("main")).to_contain_text("It runs on request.")
        expect(page.locator("main dl").last).to_contain_text(re.compile("64 MiB of memory.*late for 2 min", re.DOTALL))
        page.get_by_role("link", name="ops", exact=True).click()
        page.get_by_role("button", name="Test").click()
        page.get_by_role("link", name="Its log").click()
        expect(page.locator(".log")).to_contain_text("test")

    def route(self, app: str) -> None:
        self.cluster.ask("PUT", f"/v2/apps{app}", {"cmd": "exec python3 -m http.server 8000", "cpus": 0.05, "mem": 64, "portDefinitions": []})
        self.cluster.wait_for("the deployment", lambda: self.cluster.is_settled(app))
        page = self.open(f"edit{app}")
        page.get_by_role("combobox", name="Network").select_option("cluster")
        page.get_by_label("Reachable from").fill("/reports")
        page.get_by_label("Routes").fill("shop.example.org port=8000")
        page.get_by_role("button", name="Deploy", exact=True).click()
        expect(self.tab("Details")).to_contain_text(re.compile(r"from /shop and /reports.*shop\.example\.org/ to port 8000", re.DOTALL))
        expect(page.locator("main")).not_to_contain_text("https://")
        expect(page.locator("#certificates")).to_contain_text("shop.example.org")
        self.cluster.wait_for("the deployment", lambda: self.cluster.is_settled(app))
        task = next(task for task in self.cluster.ask("GET", f"/drover/v1/tasks?app={app}")["tasks"] if "clusterAddress" in task)
        expect(self.open(f"tasks/{task['id']}").locator("main")).to_contain_text(task["clusterAddress"])
        page.get_by_role("link", name="cluster network").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("1 task has an address on the cluster network")
        self.cluster.wait_for("all nodes have their peers", lambda: not self.cluster.ask("GET", "/drover/v1/network/test")["warnings"])
        page.get_by_role("button", name="Test from node to node").click()
        expect(page.locator("main")).to_contain_text("6 of 6 paths")

    def set_rollout(self, app: str) -> None:
        page = self.open(f"edit{app}")
        # The browser reports the rejected plan, and that the master no longer has the finished task.
        self.expects_no_errors = False
        page.get_by_label("Promote after").fill("2min")
        expect(page.locator("#f-rollout-promote-h")).to_contain_text("without canaries")
        page.get_by_label("Canaries", exact=True).fill("1")
        page.get_by_label("Command before deployment").fill("echo migrated $((6 * 7))")
        page.get_by_label("Timeout").fill("10min")
        page.get_by_role("button", name="Deploy", exact=True).click()
        page.wait_for_url(f"**/ui/apps{app}")
        assert self.cluster.ask("GET", f"/v2/apps{app}")["app"]["rollout"] == {"canary": 1, "promote": "PT2M", "rollback": False}
        expect(self.tab("Details")).to_contain_text("for at most 10min")
        expect(self.tab("Instances").locator("#one-offs tbody tr")).to_contain_text([re.compile("Before deployment.*succeeded")])
        page.locator("#one-offs").get_by_role("link", name="Log").click()
        expect(page.get_by_role("heading", level=1)).to_have_text(f"The beforeDeploy of {app} succeeded")
        expect(page.locator(".log")).to_contain_text("migrated 42")
        self.expects_no_errors = True

    def watch_traffic(self, app: str) -> None:
        cluster, host = self.cluster, "site.example.org"
        definition = {"args": ["python3", "-c", STATUS_SERVER], "cpus": 0.05, "mem": 64, "routes": [{"host": host}], "rollout": {"canary": 1}}
        cluster.ask("POST", "/drover/v1/apply", {"apps": [{"id": app, **definition}]})
        page = self.open(f"apps{app}")
        requests, errors = (page.get_by_role("figure").filter(has=page.get_by_role("heading", name=name)) for name in ("Requests", "Errors"))
        expect(requests).to_contain_text("The cluster has no edge")
        edge = cluster.make_edge()
        cluster.wait_for("the deployment", lambda: cluster.is_settled(app))
        expect(page.get_by_role("list", name="Addresses")).to_have_text(f"http://{host}/ {host} gets no certificate: the cluster has no ACME contact")
        expect(errors.get_by_role("heading")).to_have_text("Errors 0/s")
        cluster.visit(edge, host, 500, 10)
        expect(errors.get_by_role("img")).to_have_attribute("aria-label", re.compile(r"at most (?!0/s)"))
        expect(page.get_by_role("img", name="CPU:")).to_be_visible()

        cluster.ask("POST", "/drover/v1/apply", {"apps": [{"id": app, **definition, "env": {"VERSION": "2"}}]})
        promote, canaries = page.get_by_role("button", name="Promote the rollout"), page.locator("#canaries")
        expect(promote).to_be_visible()
        expect(canaries).to_have_text("No request to the canaries was counted yet")
        cluster.visit(edge, host, 200, 10)
        cluster.visit(edge, host, 500, 4)
        expect(canaries).to_contain_text(re.compile(r"Canaries: \d+ requests, [1-4] error"))
        assert not (violations := Axe().run(page).response["violations"]), violations
        promote.click()
        expect(canaries).to_have_count(0)

    def use_tabs(self, app: str) -> None:
        page = self.open(f"apps{app}")
        chosen = page.get_by_role("tab", selected=True)
        expect(page.locator(".log")).to_contain_text("GET /orders")
        expect(page.locator(".log .own")).to_have_count(0)
        page.get_by_label("Lines", exact=True).select_option("2000")
        page.get_by_label("systemd's lines").check()
        expect(page.locator(".log .own").first).to_be_attached()
        log = page.locator(".log").element_handle()
        chosen.focus()
        for key, name in [("ArrowRight", "Instances"), ("End", "History"), ("ArrowRight", "Overview"), ("ArrowLeft", "History")]:
            page.keyboard.press(key)
            expect(chosen).to_have_text(name)
            expect(chosen).to_be_focused()
        # The browser may report a scroll after its element has left the page.
        log.dispatch_event("scroll")
        page.reload()
        expect(chosen).to_have_text("History")
        expect(self.open(f"apps{app}#one-offs").locator("#one-offs")).to_be_focused()
        expect(self.open(f"apps{app}?versions=all").locator("#versions")).to_be_visible()

    def use_terminal(self, app: str) -> None:
        task = self.cluster.ask("GET", f"/drover/v1/tasks?app={app}")["tasks"][0]["id"]
        page, keyboard = self.open(f"tasks/{task}"), self.page.keyboard
        dialog = page.get_by_role("dialog")
        rows, status = dialog.locator(".xterm-rows"), dialog.get_by_role("status")
        assert not page.evaluate("performance.getEntriesByType('resource').some(({ name }) => name.includes('xterm'))")

        def run(command: str) -> None:
            keyboard.insert_text(command)
            keyboard.press("Enter")

        def check_size() -> int:
            """The shell's terminal has as many rows as the page, and a line of its width fills one of them."""
            height = rows.locator("> div").count()
            run("""set -- $(stty size); printf "%$2s" '' | tr ' ' =; echo "rows:$1" """)
            expect(rows.get_by_text(re.compile(f"^rows:{height}$"))).to_be_visible()
            return height

        page.get_by_role("button", name="Terminal").click()
        expect(status).to_contain_text("Connected")
        run(r"printf '\033[38;2;255;200;0m%s\033[0m\n' ä:$MESOS_TASK_ID")
        expect(rows.get_by_text(f"ä:{task}")).to_have_css("color", "rgb(255, 200, 0)")
        expect(rows).to_have_css("color", "rgb(233, 236, 233)")
        before = check_size()
        page.set_viewport_size({"width": 800, "height": 600})
        expect(rows.locator("> div")).not_to_have_count(before)
        check_size()
        page.set_viewport_size({"width": 1440, "height": 1000})
        run("echo $((6 * 7))nd; cat -v")
        expect(rows).to_contain_text("42nd")
        keyboard.press("Escape")
        keyboard.press("Enter")
        expect(rows.get_by_text("^[")).to_have_count(2)
        keyboard.press("Control+C")
        keyboard.press("Shift+Tab")
        expect(dialog.get_by_role("button", name="Close")).to_be_focused()
        dialog.get_by_label("Screen reader mode").check()
        expect(dialog.get_by_role("listitem").filter(has_text="42nd")).to_have_count(1)
        assert not (violations := Axe().run(page, context="dialog").response["violations"]), violations
        dialog.get_by_label("Terminal input").focus()
        keyboard.type("exit 7\n")
        expect(status).to_contain_text("exited with code 7")
        keyboard.press("Shift+Tab")
        keyboard.press("Enter")
        expect(page.get_by_role("button", name="Terminal")).to_be_focused()

        # The browser reports the rejected WebSocket, so this page's errors are not noted.
        other = Page(page.context.browser.new_page(), self.cluster)
        token = self.cluster.ask("POST", "/drover/v1/access", {"name": "no-exec", "role": "deployer", "path": "/"})["token"]
        other.open(f"apps{app}?tab=instances").get_by_label("Token").fill(token)
        other.page.keyboard.press("Enter")
        other.page.get_by_role("button", name="Terminal").first.click()
        expect(other.page.get_by_role("dialog").get_by_role("status")).to_contain_text("created with --exec")
        other.page.close()

    def delete_data(self, app: str) -> None:
        self.cluster.ask("DELETE", f"/v2/apps{app}")
        page = self.open("volumes")
        page.get_by_role("link", name=f"{app}:data:0").click()
        page.get_by_role("button", name="Delete", exact=True).click()
        page.get_by_label("to confirm").fill(f"{app}:data:0")
        page.get_by_role("button", name="Delete data").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("No volumes")

    def read_hostile(self) -> None:
        page = self.open("apps/hostile")
        expect(page.locator(".log")).to_contain_text(HOSTILE)
        assert page.locator("main img").count() == 0
        expect(self.tab("Details")).to_contain_text(HOSTILE)
        assert page.locator("main img").count() == 0 and page.title() != "stolen"

    def check_screens(self, pictures, framework: str) -> None:
        task = self.cluster.ask("GET", "/drover/v1/tasks?app=/shop/web")["tasks"][0]
        screens = ["", "apps", "apps/shop/web", "apps/shop/api", "apps/batch/ml", "edit/shop/db", "new", "jobs", "jobs/fetch", "jobs/fetch/edit", "new-job", "graph"]
        screens += ["jobs/backup", "jobs/extract?range=month&result=failed", "jobs?range=hour", "jobs?range=week"]
        screens += ["events", "tasks", f"tasks/{task['id']}", "nodes", f"nodes/{task['node']}", "frameworks", f"frameworks/{framework}", "settings"]
        screens += ["volumes", f"volumes/{self.cluster.ask('GET', '/drover/v1/volumes')['volumes'][0]['id']}", "secrets", "notifiers", "network", "apps/shop/front"]
        screens += ["backups", "backups/shop/db:0", "apps/shop/site", "apps/shop/api?tab=instances", "apps/shop/db?tab=details", "apps/shop/web?tab=history"]
        problems = []
        for screen in screens:
            page, name = self.open(screen), re.sub(r"\W+", "-", screen) or "overview"
            # Wait until all parts of the screen are loaded.
            expect(page.locator("main [aria-busy=true]")).to_have_count(0)
            if screen.endswith("history"):
                expect(page.locator("#versions")).to_contain_text("by browser")
            if screen == "apps/batch/ml":
                expect(page.get_by_role("row", name=task["node"])).to_contain_text("mem")
            if screen.startswith("tasks/"):
                expect(page.locator("main")).to_contain_text(f"sudo ls -la /var/lib/drover/{task['id']}")
                expect(page.locator("main")).to_contain_text("0.50 CPUs, 64 MiB of memory")
            for theme in ("light", "dark"):
                page.emulate_media(color_scheme=theme, reduced_motion="reduce")
                for violation in Axe().run(page).response["violations"]:
                    problems += [f"/ui/{screen} ({theme}): {violation['help']}: {node['html'][:200]}" for node in violation["nodes"]]
                if pictures:
                    page.screenshot(path=pictures / f"{name}-{theme}.png", full_page=True)
            if pictures:
                page.set_viewport_size({"width": 390, "height": 844})
                page.screenshot(path=pictures / f"{name}-narrow.png", full_page=True)
            page.set_viewport_size({"width": 320, "height": 640})
            width = page.evaluate("document.documentElement.scrollWidth")
            problems += [f"/ui/{screen} is {width} pixels wide on a 320-pixel screen"] if width > 320 else []
            page.set_viewport_size({"width": 1440, "height": 1000})
        assert not problems, "\n".join(problems)

    def remove_framework(self, framework: str) -> None:
        page = self.open(f"frameworks/{framework}")
        expect(page.get_by_role("heading", level=1)).to_have_text("render is disconnected")
        page.get_by_role("button", name="Remove", exact=True).click()
        page.get_by_role("dialog").get_by_role("button", name="Remove", exact=True).click()
        expect(page.get_by_role("heading", level=1)).to_have_text("No frameworks are registered")

    def disconnect(self) -> None:
        page, announced = self.open(""), self.page.locator("#announced")
        self.expects_no_errors = False
        page.context.set_offline(True)
        expect(announced).to_contain_text("lost its connection")
        page.context.set_offline(False)
        expect(announced).to_contain_text("Connected again")
        self.expects_no_errors = True

    def lose(self) -> None:
        page = self.open("")
        leader = self.cluster.ask("GET", "/drover/v1/status")["leader"]["name"]
        node = self.cluster.ask("GET", "/drover/v1/tasks?app=/shop/web")["tasks"][0]["node"]
        self.expects_no_errors = False
        self.cluster.try_("crash", leader)
        expect(page.locator(".live")).not_to_contain_text(f"leader {leader}")
        expect(page.locator(".live")).to_contain_text("Live leader")
        page.get_by_role("link", name="Nodes").first.click()
        expect(page.get_by_role("heading", level=1)).to_contain_text("up")
        self.cluster.try_("crash", node)
        expect(page.get_by_role("heading", level=1)).to_contain_text(f"{node} does not answer")
        expect(page.locator("#announced")).to_contain_text(f"{node} does not answer")
        page.get_by_role("link", name="Overview").click()
        expect(page.locator(".why")).to_contain_text(f"{node} does not answer")
        self.cluster.try_("start", leader)
        self.cluster.try_("start", node)
        expect(page.locator(".why")).not_to_contain_text(f"{node} does not answer")


if __name__ == "__main__":
    main()
