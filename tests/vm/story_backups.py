# Functions for scenarios with backups. Only the lab has them: it inserts this text after story.py.

import tutorial.reader
from lab.host import REPO

# The destination in the manual and the examples.
EXAMPLE_BUCKET = "s3:https://s3.example.org/shop"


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


def restic_alone(machine, destination, repository, commands, key_file="recovery.key"):
    """Runs commands in /root, after the lines of the guide that open a repository."""
    [recipe] = tutorial.reader.blocks("backups.md", "With restic alone")
    recipe = recipe.partition("\nrestic ")[0].replace("shop-db-0-NAME", repository).replace(EXAMPLE_BUCKET, destination)
    script = "\n".join([recipe.replace("recovery.key", key_file), commands])
    return machine.succeed(f"cd; sh -ec {shlex.quote(script)}")


class Bucket:
    """Starts SeaweedFS with a bucket on a machine that has `install_program("weed")`, behind the proxy of tutorial/gate.py."""

    ENV = "AWS_ACCESS_KEY_ID=shop\nAWS_SECRET_ACCESS_KEY=s3-s3cret\n"

    def __init__(self, machine):
        self.machine, self.address = machine, f"s3:http://{machine.name}:9000/shop"
        identity = {"name": "shop", "credentials": [{"accessKey": "shop", "secretKey": "s3-s3cret"}], "actions": ["Admin"]}
        write_file(machine, "/root/s3.json", json.dumps({"identities": [identity]}))
        machine.copy_from_host(str(REPO / "tests/vm/tutorial/gate.py"), "/root/gate.py")
        machine.succeed(
            f"mkdir /var/lib/weed && systemd-run --unit=weed weed server -dir=/var/lib/weed -ip={machine.name} -ip.bind=0.0.0.0 "
            "-master.telemetry=false -master.volumeSizeLimitMB=256 -volume.max=32 -s3 -s3.config=/root/s3.json -s3.port.iceberg=0",
            "systemd-run --unit=gate python3 /root/gate.py",
        )
        self._curl = f"curl --silent --show-error --fail --aws-sigv4 aws:amz:us-east-1:s3 --user shop:s3-s3cret {machine.name}:9000/shop"
        machine.wait_until_succeeds(f"{self._curl} --request PUT", timeout=SOON)

    def objects(self):
        return sorted(part.split("</Key>")[0] for part in self.machine.succeed(self._curl).split("<Key>")[1:])

    def inject(self, repository, kind, effect, start=None):
        """Gives the repository at this path in the bucket a fault. gate.py explains the arguments."""
        self._control("PUT", repository, json.dumps({"kind": kind, "effect": effect, "start": start}))

    def heal(self, repository):
        """Removes its fault. Returns the requests since that has begun."""
        return self._control("DELETE", repository)

    def requests(self):
        return self._control("GET", "")

    def _control(self, method, repository, body=""):
        curl = f"curl --silent --show-error --fail --request {method} --data {shlex.quote(body)}"
        return json.loads(self.machine.succeed(f"{curl} {self.machine.name}:9000/faults/{repository}"))


def pgbench_transactions(sql):
    """Their number. Requires that the balances agree. `sql` runs a statement, and returns its output."""
    sums = ", ".join(f"(SELECT sum({table[0]}balance) FROM pgbench_{table})" for table in ("accounts", "tellers", "branches"))
    count, *sums = eventually("the database responds", lambda: sql(f"SELECT count(*), coalesce(sum(delta), 0), {sums} FROM pgbench_history")).split("|")
    assert len(set(sums)) == 1, (count, sums)
    return int(count)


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
