# nodes: masters=3 agents=2 vm=false mail=true long=true alone=true timeout=900
"""A failed job reaches a webhook, a chat, a mail server and another job within seconds, with its reason and the end of its log. No notice is
lost if the leader dies while it sends, or if the receivers are down. A thousand late jobs cause a few messages."""

import email
import email.policy
import re

# A webhook on port 8080, and aiosmtpd with STARTTLS and a login on 587, with TLS on 465, and without on 25.
RECEIVERS = """
import http.server, json, os, ssl, threading, time
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult

def note(**entry):
    with open("/root/received", "a") as book:
        book.write(json.dumps(entry) + "\\n")

class Mail:
    async def handle_DATA(self, server, session, envelope):
        note(path="mail", to=envelope.rcpt_tos, body=envelope.content.decode(), tls=bool(session.ssl), login=session.authenticated)
        return "250 queued"

class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        is_held = os.path.exists("/root/hold")
        note(path="held" + self.path if is_held else self.path, body=body)
        while os.path.exists("/root/hold"):
            time.sleep(0.1)
        self.send_response(200)
        self.end_headers()
    do_GET = do_POST

def login(server, session, envelope, mechanism, data):
    return AuthResult(success=(data.login, data.password) == (b"sender", b"smtp-s3cret"), handled=False)

tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
tls.load_cert_chain("/root/server.pem", "/root/server.key")
Controller(Mail(), "0.0.0.0", 587, tls_context=tls, require_starttls=True, auth_required=True, authenticator=login).start()
Controller(Mail(), "0.0.0.0", 465, ssl_context=tls).start()
Controller(Mail(), "0.0.0.0", 25).start()
secure = http.server.ThreadingHTTPServer(("", 8443), Hook)
secure.socket = tls.wrap_socket(secure.socket, server_side=True)
threading.Thread(target=secure.serve_forever).start()
http.server.ThreadingHTTPServer(("", 8080), Hook).serve_forever()
"""

HOSTILE = 'say "hi" \\ <!channel> @here ``` *bold* ä\rBcc: eve@example.org'
BACKUP = f"""[ "$1" = ok ] && exit; echo "login with $PASSWORD"; printf '%s\\n.\\n' {shlex.quote(HOSTILE)}; echo disk full; exit 3"""

receiver, spare = agents
host = receiver.name
sender = {"from": "drover@example.org", "to": ["ops@example.org"]}
login = {"user": "sender", "password": {"secret": "/ops/smtp"}, "owners": ["example.org"]}
small = {"cpus": 0.01, "mem": 32, "retries": 0}


def apply(**definitions):
    write_file(receiver, "/root/shop.json", json.dumps(definitions))
    drover_on(receiver, "apply -f /root/shop.json")


def start_receivers():
    receiver.succeed("systemd-run --collect --unit receivers python3 /root/receivers.py")
    receiver.wait_for_open_port(8080)


def received(path):
    entries = [json.loads(line) for line in receiver.succeed("cat /root/received").splitlines()]
    return [entry for entry in entries if entry["path"].startswith(path)]


def notices(path="/hook"):
    return [notice for entry in received(path) for notice in json.loads(entry["body"])["notices"]]


def mails(to):
    return [email.message_from_string(entry["body"], policy=email.policy.default) for entry in received("mail") if entry["to"] == [to]]


def wait_for_notice(headline, timeout=SOON, path="/hook"):
    return eventually(headline, lambda: [notice for notice in notices(path) if notice["headline"] == headline], timeout)[-1]


def start_again():
    """Waits until nothing is left to deliver, and discards what was received."""
    eventually("all is delivered", lambda: not any(item["waiting"] for item in ask("GET", "/drover/v1/notifiers")["notifiers"]), 120)
    receiver.succeed(": > /root/received")


# The nodes may share the disk of the machine below, which must cause no notice.
MASTER_SETTINGS += "limits.disk_warning = 100\n"
bring_up_cluster()
key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2"
receiver.succeed(
    f"cd /root && : > received && openssl req -x509 {key} -subj /CN=authority -keyout ca.key -out ca.pem && openssl req -x509 {key} "
    f"-subj /CN={host} -addext subjectAltName=DNS:{host} -addext basicConstraints=CA:FALSE -CA ca.pem -CAkey ca.key -keyout server.key -out server.pem"
)
write_file(receiver, "/root/receivers.py", RECEIVERS)
start_receivers()
for name, value in {"/ops/url": f"http://{host}:8080/hook/url-s3cret", "/ops/smtp": "wrong-s3cret", "/shop/db": "db-s3cret"}.items():
    ask("PUT", f"/drover/v1/secrets{name}", {"value": value})
apply(
    notifiers=[
        {"name": "ops", "webhook": {"secret": "/ops/url"}, "nodes": True},
        {"name": "chat", "webhook": f"https://{host}:8443/chat", "format": "slack"},
        {"name": "mail", "mail": {"server": f"{host}:587", **sender, **login}},
        {"name": "smtps", "mail": {"server": f"{host}:465", "tls": "tls", **sender}},
        {"name": "smtp", "mail": {"server": f"{host}:25", "tls": "none", **sender}},
        {"name": "pager", "job": "page"},
    ],
    jobs=[
        {"name": "page", "cmd": 'echo "paged: $DROVER_NOTICE_TEXT"', **small},
        {
            "name": "backup",
            "group": "/shop",
            "args": ["/bin/sh", "-c", BACKUP, "backup"],
            "env": {"PASSWORD": {"secret": "/shop/db"}},
            "owner": "ann@example.org",
            "notify": ["ops", "chat", "mail", "pager"],
            "ping": f"http://{host}:8080/ping",
            **small,
        },
    ],
)

with subtest("a test shows what the receiver responds, and an unknown authority or a wrong password is an error"):
    assert "200 OK" in drover_on(receiver, "notifiers test ops")[0]
    assert "250 queued" in drover_on(receiver, "notifiers test smtp")[0]
    for name in ("chat", "mail", "smtps"):
        assert "UnknownIssuer" in drover_on(receiver, f"notifiers test {name}", code=1)[1]
    for master in masters:
        write_file(master, "/usr/local/share/ca-certificates/lab.crt", receiver.succeed("cat /root/ca.pem"))
        master.succeed("update-ca-certificates")
    assert "535" in drover_on(receiver, "notifiers test mail", code=1)[1]
    ask("PUT", "/drover/v1/secrets/ops/smtp", {"value": "smtp-s3cret"})
    for name in ("mail", "smtps", "chat"):
        eventually(f"{name} delivers", lambda name=name: drover_on(receiver, f"notifiers test {name}"))
    assert [(entry["tls"], entry["login"]) for entry in received("mail")][1] == (True, True), received("mail")
    drover_on(receiver, "notifiers test pager")
    eventually("the job has run", lambda: job_journal("page") == ["paged: this is a test: the notifier pager works"])

with subtest("a failed backup is reported within seconds, with its reason and its log, which stays text"):
    start_again()
    drover_on(receiver, "jobs run backup --wait", code=3)
    failed = wait_for_notice("job backup failed", timeout=10)
    assert failed["log"] == ["login with (hidden)", HOSTILE.replace("\r", " "), ".", "disk full"], failed
    assert (failed["exitCode"], failed["detail"]) == (3, "exited with status 3") and "its last run failed" in failed["why"], failed
    assert "disk full" in drover_on(receiver, failed["next"].removeprefix("drover "))[0]
    chat = json.loads(eventually("the chat has it", lambda: received("/chat"))[0]["body"])["text"]
    assert chat.count("```") == 2 and "<" not in chat and "@here" not in chat and "disk full" in chat, chat
    for address in ("ops@example.org", "ann@example.org"):
        [mail] = eventually(f"{address} has mail", lambda address=address: mails(address))
        assert mail["Subject"].endswith("] job backup failed") and "Bcc" not in mail, mail
        assert f"Id: {mail['Message-ID'][1:].split('@')[0]}" in mail.get_content(), mail
        assert all(line in mail.get_content() for line in failed["log"]), mail
    eventually("the other job has run", lambda: "paged: job backup failed: exited with status 3" in job_journal("page"))

with subtest("the recovery is reported, a further success is not, and the watchdog gets every run"):
    for _ in range(2):
        drover_on(receiver, "jobs run backup --wait -- ok")
    pings = ["/ping/start", "/ping/fail", "/ping/start", "/ping", "/ping/start", "/ping"]
    eventually("the pings arrive", lambda: [entry["path"] for entry in received("/ping")] == pings)
    wait_for_notice("job backup succeeded again")
    assert [notice["cause"] for notice in notices()] == ["failed", "recovered"]

with subtest("the leader dies while it waits for the receiver, and the next one repeats the notice"):
    start_again()
    receiver.succeed("touch /root/hold")
    drover_on(receiver, "jobs run backup --wait", code=3)
    held = wait_for_notice("job backup failed", path="held/hook")
    old = kill_leader()
    receiver.succeed("rm /root/hold")
    repeated = wait_for_notice("job backup failed", timeout=20)
    assert (repeated["id"], repeated.get("log")) == (held["id"], held["log"]), repeated
    power_on(old)
    wait_whole()

with subtest("while the receivers are down the status reports it, and the notices outlive a leader"):
    start_again()
    receiver.succeed("systemctl stop receivers")
    drover_on(receiver, "jobs run backup --wait", code=3)
    old = kill_leader()
    eventually("it is a finding", lambda: any("notifier ops does not deliver" in item["message"] for item in status()["warnings"]), 90)
    shown = drover_on(receiver, "notifiers show ops")[0] + drover_on(receiver, "notifiers list")[0]
    assert "Connection refused" in shown and "job backup failed" in shown and "s3cret" not in shown, shown
    # The log has a secret that the new definition does not name.
    receiver.succeed("sed -i s,/shop/db,/shop/next, /root/shop.json")
    ask("PUT", "/drover/v1/secrets/shop/next", {"value": "next-s3cret"})
    drover_on(receiver, "apply -f /root/shop.json")
    start_receivers()
    late = wait_for_notice("job backup failed", timeout=20)
    assert not late.get("log"), late
    eventually("the owner has mail", lambda: mails("ann@example.org"))
    eventually("the finding is gone", lambda: not any("notifier" in item["message"] for item in status()["warnings"]))
    power_on(old)
    wait_whole()

with subtest("an app that stays down is reported with its log"):
    web = {"id": "/web", "cmd": "echo no database; exit 1", "cpus": 0.01, "mem": 32, "notify": ["ops"], "notifyAfter": "5s"}
    ask("POST", "/drover/v1/apply", {"apps": [web]})
    down = wait_for_notice("app /web is down", timeout=90)
    assert down.get("log") == ["no database"] and down["next"] == "drover why /web", down
    ask("DELETE", "/v2/apps/web?force=true")

with subtest("a thousand jobs that are late at once cause a few messages, which name them all"):
    start_again()
    job = {"cmd": "true", "cpus": 1000, "schedule": "R1//P1D", "notify": ["ops", "mail"], "notifyAfter": "5s"}
    many = 'import json, sys; json.dump({"jobs": [{**json.loads(sys.argv[1]), "name": f"many{n}"} for n in range(1000)]}, sys.stdout)'
    receiver.succeed(f"python3 -c {shlex.quote(many)} {shlex.quote(json.dumps(job))} > /root/many.json")
    drover_on(receiver, "apply -f /root/many.json")
    eventually("all are reported", lambda: len({notice["name"] for notice in notices() if notice["name"].startswith("many")}) == 1000)
    eventually("the mails name all", lambda: len(set(re.findall(r"job (many\d+) is late", "".join(mail.get_content() for mail in mails("ops@example.org"))))) == 1000)
    counts = len(received("/hook")), len(mails("ops@example.org"))
    assert max(counts) <= 8, counts

with subtest("a lost node is reported, and no journal of a master has a secret"):
    cut_power(spare)
    assert wait_for_notice(f"node {spare.name} is lost", timeout=120)["next"] == f"drover nodes show {spare.name}"
    assert not any("s3cret" in daemon_journal(master, "master") for master in masters)
