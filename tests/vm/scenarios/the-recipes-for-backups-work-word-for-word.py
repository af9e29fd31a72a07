# nodes: masters=1 agents=0 vm=false restic=true alone=true
"""The commands of docs/guide/backups.md: `tar` makes a backup beside a writer, but not of files that it cannot read. restic alone and
drover both find the recovery key in a file that has been on Windows or in a mail."""

import base64
import quopri
import textwrap
import tomllib

from tutorial.reader import blocks

MOUNT = "/mnt/backups"
# It appends to a large log, and creates and deletes files.
WRITER = """
import itertools, os, time
open("/data/kept", "w").write("kept")
log = open("/data/log", "ab", buffering=0)
log.write(bytes(20 << 20))
for number in itertools.count():
    log.write(b".")
    open(f"/data/new-{number}", "w").close()
    os.unlink(f"/data/new-{number}")
    time.sleep(0.002)
"""

n1.give_disk(MOUNT, 128)
bring_up_cluster()
n1.succeed(f"drover backups init {MOUNT} --save-key /root/recovery.key")
[recipe] = tomllib.loads(blocks("backups.md", "Files that are in use")[0])["apps"]
# The node has GNU tar.
deploy(sleeper("/uploads", 1, cmd=f"exec python3 -c {shlex.quote(WRITER)}", mem=128, volumes=recipe["volumes"], backup=recipe["backup"]))
wait_running("/uploads", 1)
_, directory = place_of("/uploads:data")
n1.wait_until_succeeds(f"test $(stat -c %s {directory}/log) -gt {20 << 20}", timeout=SOON)

with subtest("tar makes a backup while files change"):
    backups("create /uploads")
    n1.succeed(f"echo later > {directory}/later")
    backups("restore /uploads --yes")
    _, directory = place_of("/uploads:data")
    n1.succeed(f"test -e {directory}/log && ! test -e {directory}/later")

repository = backup_set("/uploads")["repository"]
[snapshot] = [each["id"] for each in json.loads(restic_alone(n1, MOUNT, repository, "restic snapshots --json")) if each["paths"] == ["/data.tar"]]

with subtest("a file that tar cannot read fails the backup"):
    wait_running("/uploads", 1)
    saved = generations("/uploads")
    n1.succeed(f"echo secret > {directory}/locked && chmod 0 {directory}/locked")
    t.assertIn("Permission denied", backups("create /uploads", fails=True))
    assert generations("/uploads") == saved

key = n1.succeed("cat /root/recovery.key").strip()
mail = f"Hello Ann,\n\nhere is the drover-recovery-key of 2027: {key}\n\nBob\n"
KEY_FILES = {
    "CRLF": f"{key}\r\n".encode(),
    "a byte order mark": f"{key}\r\n".encode("utf-8-sig"),
    "UTF-16": f"{key}\r\n".encode("utf-16"),
    "quotes": f'"{key}"'.encode(),
    "a name": f"key={key}\n".encode(),
    "wrapped lines": "\r\n".join(textwrap.wrap(mail, 72)).encode(),
    "the quotation of a reply": "\n".join(f"> {line}" for line in textwrap.wrap(mail * 2, 72)).encode(),
    "quoted-printable": quopri.encodestring(mail.encode()),
}

for name, content in KEY_FILES.items():
    with subtest(f"a key file with {name} works for restic and for drover"):
        n1.succeed(f"echo {base64.b64encode(content).decode()} | base64 --decode > /root/copy.key")
        dump = f"restic dump --no-lock {snapshot} /data.tar > data.tar; tar -xOf data.tar --wildcards '*kept'"
        assert restic_alone(n1, MOUNT, repository, dump, "copy.key") == "kept"
        backups(f"init {MOUNT} --key-file /root/copy.key")
