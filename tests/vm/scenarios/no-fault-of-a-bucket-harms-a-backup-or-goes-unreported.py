# nodes: masters=24 agents=1 vm=false restic=true alone=true long=true timeout=2400
"""With Debian's restic and the newest, against SeaweedFS: reads, listings, writes or deletions are refused, fail or hang, during each
operation. Unless the operation succeeds, that is reported within two minutes, with a cause. Afterwards it can be repeated, and every
earlier backup restores. No repository gets a second key, and an expiry that cannot delete uploads nothing.

A fault takes up to a minute to show, so each combination of a restic, a kind of request and a fault has a cluster of one machine."""

import collections
import itertools
import traceback
from concurrent.futures import ThreadPoolExecutor, wait

KINDS = ["read", "list", "write", "delete"]
# The operations of a cluster take turns with the effects of its fault.
FAULTS = {"refused": ["403"], "failing": ["500", "close", "503"], "hanging": ["hang"]}
SETTINGS = {"maxFreeze": "1min", "check": 0}
# Seconds between two requests for a state. The client's five in a second would take half of the processors.
POLL = 2
# Each restic derives its key first. If all clusters did that at once, it could take longer than drover waits for a response.
AT_ONCE = 10


def side_by_side(*functions):
    """Calls all of them, and then reports all that have failed."""
    with ThreadPoolExecutor(AT_ONCE) as pool:
        calls = [pool.submit(function) for function in functions]
        for call in calls:
            call.add_done_callback(lambda call: call.exception() and log.log(f"failed: {call.exception()}"))
    errors = [call.exception() for call in calls]
    assert not any(errors), "\n".join(f"{error} {traceback.format_tb(error.__traceback__)[-1]}" for error in errors if error)


class Cluster:
    def __init__(self, machine, restic, kind, fault):
        self.machine, self.kind = machine, kind
        self.path = f"{restic}-{fault}-{kind}"
        self.address = f"{bucket.address}/{self.path}"
        self.effects = itertools.islice(itertools.cycle(FAULTS[fault]), KINDS.index(kind), None)
        # The checksums of the files that were written last, and of those in each backup.
        self.written, self.saved = None, {}
        if restic == "newest":
            machine.install_program("newest/restic")

    def wait(self, what, check):
        return eventually(f"{self.path}: {what}", lambda: time.sleep(POLL) or check(), timeout=420)

    def listed(self, name):
        return api(self.machine, "GET", f"/drover/v1/backups?name={name}")

    def backup_set(self, name):
        return self.listed(name)["backups"][0]

    def generations(self, name):
        return [generation["at"] for generation in self.backup_set(name)["generations"]]

    def problem(self, name):
        warnings = api(self.machine, "GET", "/drover/v1/status")["warnings"]
        return next((each for each in warnings if each.get("code") == "backup_failed" and f" of {name}" in each["message"]), None)

    def init(self):
        """Returns its error, or `None`."""
        code, output = self.machine.execute(f"cd; drover backups init {self.address} --env-file s3.env --save-key recovery.key 2>&1")
        return " ".join(output.split()) if code else None

    def run(self, verb, name="/db", **more):
        """Starts an operation, and waits for it. Returns its error, or `None`."""
        # A restore reads the destination before it responds, which can take longer than `api` waits.
        curl = f"curl --silent --show-error --unix-socket {SOCKET} --json {shlex.quote(json.dumps({'name': name, **more}))}"
        response = json.loads(self.machine.succeed(f"{curl} http://drover/drover/v1/backups/{verb}"))
        assert "operations" in response, f"{self.path}: {verb}: {response}"
        [started] = response["operations"]

        def finished():
            return [each for each in self.listed(name)["operations"] if each["id"] == started["id"] and each["step"] in ("succeeded", "failed")]

        [operation] = self.wait(f"{verb} {name} finishes", finished)
        return operation["message"] if operation["step"] == "failed" else None

    def succeed(self, work):
        error = work()
        assert error is None, f"{self.path}: without a fault: {error}"

    def in_volume(self, command=":"):
        """Runs a command there. Returns the checksums of the files."""
        directory = api(self.machine, "GET", "/drover/v1/volumes/%2Fdb:data")["volume"]["directory"]
        return self.machine.succeed(f"cd {VOLUMES}/{directory} && {command} && cksum old new")

    def write(self):
        """Changes a part of the data, so that an expiry has something to repack."""
        self.written = self.in_volume("{ test -e old || head -c 3M /dev/urandom > old; } && head -c 500K /dev/urandom > new")

    def note_backups(self, may_go=()):
        """Requires that the earlier ones are still listed."""
        listed = self.generations("/db")
        assert listed and set(self.saved) - set(may_go) <= set(listed), f"{self.path}: it had {list(self.saved)}, and has {listed}"
        self.saved = {at: self.saved.get(at, self.written) for at in listed}

    def restore_all(self):
        for at, content in self.saved.items():
            self.succeed(lambda: self.run("restore", at=at))
            assert self.in_volume() == content, f"{self.path}: the backup of {at} has other data"

    def attempt(self, operation, work, name="/db", start=None):
        """Does the work with the fault, until that is a problem or the work has finished. Returns its error, and the requests meanwhile."""
        effect = next(self.effects)
        repository = f"{self.path}/{'masters' if name == '@masters' else self.backup_set(name)['repository']}"
        title = f"{self.path} ({effect}), {operation}"
        bucket.inject(repository, self.kind, effect, start)
        with ThreadPoolExecutor() as pool:
            call = pool.submit(work)
            try:
                eventually(f"{title}: it is reported", lambda: wait([call], timeout=2 * POLL).done or self.problem(name), timeout=420)
                problem, noticed_at = self.problem(name), time.time()
            finally:
                requests = bucket.heal(repository)
            error = call.result()

        faulty = [request["at"] for request in requests if request["effect"]]
        is_spared = operation in ("check", "restore") and self.kind in ("write", "delete")
        assert bool(faulty) != is_spared, f"{title}: {requests} {error}"
        seconds = noticed_at - min(faulty, default=noticed_at)
        report = f"{problem['message']}. {problem.get('because')}" if problem else error
        if operation == "expiry" and not report:
            report = self.backup_set(name).get("pruneError")
            assert report, f"{title}: it is not reported"
        log.log(f"{title}: after {seconds:.0f} s: {report or 'it has succeeded'}")
        assert seconds < 120 and "s3cret" not in str(report), f"{title}: after {seconds:.0f} s: {report}"
        if problem:
            assert self.address in problem["message"] and problem.get("because"), f"{title}: {problem}"
        else:
            # Only a client starts these, and it gets their error.
            assert not error or operation in ("init", "restore", "delete"), f"{title}: no problem after: {error}"
        return error, requests

    def survive(self, operation, work, name="/db", start=None):
        error, _ = self.attempt(operation, work, name, start)
        if error:
            self.succeed(work)
        self.wait(f"the problem of {operation} ends", lambda: not self.problem(name))

    def set_up(self):
        write_file(self.machine, "/root/s3.env", bucket.ENV)
        self.machine.succeed("drover cluster init --agent")
        api(self.machine, "POST", "/v2/apps", sleeper("/db", 1, volumes=[{"name": "data", "path": "data"}], backup=SETTINGS))
        self.wait("the app runs", lambda: not api(self.machine, "GET", "/v2/deployments"))

    def meet_faults(self):
        self.survive("init", self.init, "@masters")
        self.write()
        self.survive("first backup", lambda: self.run("create"))
        self.note_backups()
        # Only now, because a first backup reads the masters' repository too.
        side_by_side(self.meet_faults_of_masters, self.meet_faults_of_app)

    def meet_faults_of_masters(self):
        def is_idle():
            listed = self.listed("@masters")
            return listed["backups"][0].get("checkedAt") and all(each["step"] in ("succeeded", "failed") for each in listed["operations"])

        self.wait("the masters are saved and checked", is_idle)
        earlier = self.generations("@masters")
        self.survive("the masters' backup", lambda: self.run("create", "@masters"), "@masters")
        assert set(earlier) < set(self.generations("@masters")), self.path
        restic_alone(self.machine, self.address, "masters", "export $(cat s3.env); restic --no-cache --no-lock check --read-data")

    def meet_faults_of_app(self):
        first = min(self.saved)
        self.write()
        self.survive("later backup", lambda: self.run("create"), start="write data" if self.kind == "write" else None)
        self.note_backups()
        self.survive("check", lambda: self.run("check"))

        # By then the instance is stopped.
        self.survive("restore", lambda: self.run("restore", at=first), start="list index")
        assert self.in_volume() == self.saved[first], f"{self.path}: the first backup has other data"

        self.attempt("delete", lambda: self.run("delete", at=first), start="delete snapshots")
        if first in self.generations("/db"):
            self.succeed(lambda: self.run("restore", at=first))
            self.succeed(lambda: self.run("delete", at=first))
        self.note_backups(may_go=[first])
        self.restore_all()

        self.write()
        api(self.machine, "PUT", "/v2/apps/db", {"backup": {**SETTINGS, "keep": {"within": "0s", "daily": 1, "monthly": 0}}})
        error, requests = self.attempt("expiry", lambda: self.run("create"), start="delete snapshots")
        uploads = [request["what"] for request in requests if request["what"] in ("write data", "write index")]
        assert not error and not (self.kind == "delete" and uploads), f"{self.path}: the expiry has sent {uploads}: {error}"
        self.note_backups(may_go=self.saved)
        assert self.written in self.saved.values(), self.path
        self.restore_all()

    def miss_all_objects(self):
        repositories = {name: f"{self.path}/{self.backup_set(name)['repository']}" for name in ("/db", "@masters")}
        for repository in repositories.values():
            bucket.inject(repository, "read", "404")
        assert all(self.run("create", name) for name in repositories), self.path
        for repository in repositories.values():
            bucket.heal(repository)
        for name in repositories:
            self.succeed(lambda: self.run("create", name))


start_all()
n25.install_program("weed")
bucket = Bucket(n25)
clusters = [Cluster(machine, *each) for machine, each in zip(masters, itertools.product(["debian", "newest"], KINDS, FAULTS), strict=True)]
side_by_side(*(cluster.set_up for cluster in clusters))

with subtest("each fault is reported during each operation, and every earlier backup restores"):
    slowest_first = sorted(clusters, key=lambda cluster: "hanging" not in cluster.path)
    side_by_side(*(cluster.meet_faults for cluster in slowest_first))

with subtest("backups fail while the bucket responds to each read with 404, and continue afterwards"):
    side_by_side(*(cluster.miss_all_objects for cluster in clusters if cluster.path.endswith("refused-read")))

with subtest("each repository has got one key and one config"):
    written = [request for request in bucket.requests() if request["what"] in ("write keys", "write config") and not request["effect"]]
    counts = collections.Counter((request["repository"], request["what"]) for request in written)
    # A cluster may also have the repository in which `init` tests deletions.
    of_backups = [name for name, _ in counts if not name.endswith("/deletion-test")]
    assert len(of_backups) == len(clusters) * 2 * 2 and set(counts.values()) == {1}, counts.most_common(10)
