# Functions for scenarios with backups. Only the lab has them: it inserts this text after story.py.


def backups(arguments, fails=False):
    """Runs `drover backups` on a master. Returns all that it has printed."""
    master = [master for master in masters if master.name not in powered_off][0]
    status, out = master.execute(f"drover backups {arguments} 2>&1")
    assert (status != 0) == fails, f"drover backups {arguments}: exit {status}\n{out}"
    master.log(out)
    return out


def backup_set(name):
    [found] = ask("GET", f"/drover/v1/backups?name={name}")["backups"]
    return found


def generations(name):
    """The times of the backups of an instance, the newest first."""
    return [generation["at"] for generation in backup_set(name)["generations"]]


def problems(code):
    return [warning["message"] for warning in status()["warnings"] if warning.get("code") == code]


def place_of(volume):
    """The machine and the directory of a volume."""
    record = ask("GET", f"/drover/v1/volumes/{volume.replace('/', '%2F')}")["volume"]
    return machine_of(record), f"{VOLUMES}/{record['directory']}"


# Each transfer is a transaction of SQLite in one volume, and then a byte in another. At its start the program reports what it has found.
# It also rewrites a byte of its large file, so that each pass of a snapshot must read that again.
BANK = """
import http.server, json, os, sqlite3, threading, time, zlib
db = sqlite3.connect("data/bank.db", isolation_level=None)
db.executescript("PRAGMA journal_mode = wal; PRAGMA wal_autocheckpoint = 100; CREATE TABLE IF NOT EXISTS transfers (id INTEGER PRIMARY KEY)")
db.executescript("CREATE TABLE IF NOT EXISTS accounts (id INTEGER PRIMARY KEY, balance); INSERT OR IGNORE INTO accounts VALUES (-1, 0), (1, 0)")
large, receipts = open("data/large", "ab"), open("receipts/log", "ab", buffering=0)
if not large.tell():
    large.write(b"x" + os.urandom(int(os.environ["MEGABYTES"]) << 20))
large.close()
large = open("data/large", "r+b", buffering=0)
[(count,)] = db.execute("SELECT count(*) FROM transfers")
found = {"task": os.environ["MESOS_TASK_ID"], "transfers": count, "receipts": receipts.tell(), "large": zlib.crc32(large.read())}
found["balances"] = [row[0] for row in db.execute("SELECT balance FROM accounts ORDER BY id")]
found["integrity"] = db.execute("PRAGMA integrity_check").fetchone()[0]
receipts.truncate(count)
with open("data/found", "w") as report:
    json.dump(found, report)
server = http.server.HTTPServer(("", int(os.environ["PORT0"])), http.server.SimpleHTTPRequestHandler)
threading.Thread(target=server.serve_forever, daemon=True).start()
while True:
    db.executescript("BEGIN; UPDATE accounts SET balance = balance + id; INSERT INTO transfers DEFAULT VALUES; COMMIT")
    receipts.write(b".")
    os.pwrite(large.fileno(), b"x", 0)
    time.sleep(0.01)
"""


class Bank:
    """Deploys an app that writes SQLite in the volume `data` and a log in the volume `receipts`, and responds on its port."""

    def __init__(self, app, megabytes=1, **more):
        self.app = app
        volumes = [{"name": name, "path": name} for name in ("data", "receipts")]
        program = {"cmd": f"exec python3 -c {shlex.quote(BANK)}", "env": {"MEGABYTES": str(megabytes)}, "mem": 64 + 2 * megabytes}
        deploy(web_app(app, 1, **{**program, "volumes": volumes, "unreachableStrategy": PATIENT, **more}))
        self.large = self.found()["large"]

    def machine(self):
        return place_of(f"{self.app}:data")[0]

    def count(self):
        """The number of transfers."""
        machine, directory = place_of(f"{self.app}:receipts")
        return int(machine.succeed(f"stat -c %s {directory}/log"))

    def wait_writing(self):
        count = eventually(f"{self.app} has written", self.count)
        eventually(f"{self.app} writes", lambda: self.count() > count + 1)

    def found(self):
        """What the running task has found at its start."""

        def reported():
            [task] = running(self.app)
            machine, directory = place_of(f"{self.app}:data")
            report = json.loads(machine.succeed(f"cat {directory}/found"))
            return report if report["task"] == task["id"] else None

        return eventually(f"{self.app} has opened its database", reported)

    def back_up(self):
        """Returns the least and the most transfers that the backup can have. The volume has more than these afterwards."""
        before = self.count()
        backups(f"create {self.app}")
        after = self.count() + 1
        self.wait_writing()
        return before, after

    def started_with(self, least, most=float("inf"), of=None):
        """Requires that the running task has found one moment of both volumes, with so many transfers. `of`: the bank that has made them."""
        found = self.found()
        count = found["transfers"]
        assert least <= count <= most and count - found["receipts"] in (0, 1), (least, most, found)
        assert (found["integrity"], found["balances"], found["large"]) == ("ok", [-count, count], (of or self).large), found
