# nodes: masters=1 agents=1 vm=false images=true alone=true
"""Whatever a registry does, and also on a full disk, a pull ends with a reason in `drover why`. It leaves nothing in the store, and does
not affect the agent or other tasks."""

master, node = masters[0], agents[0]
HOSTILE, DYING = f"{master.name}:5001", f"{master.name}:5002"

# The name of an image selects its fault. That is in its second layer, so that the pull has something to remove.
HOSTILE_REGISTRY = r'''
import functools, gzip, hashlib, http.server, itertools, json, os, sys, tarfile, threading, zlib

HUGE = 10 * 10**9
MEGABYTE = bytes(10**6)

def header(name, size=0, kind=tarfile.REGTYPE):
    entry = tarfile.TarInfo(name)
    entry.size, entry.type = size, kind
    return entry.tobuf(tarfile.GNU_FORMAT)

def million_files():
    # Names with the same sum of bytes have the same checksum, which saves most of the time.
    names = itertools.islice(itertools.permutations(b"0123456789"), 10**6)
    # Most are FIFOs. They count as much as regular files, but a pull writes them only at its end.
    rests = itertools.cycle(header("0123456789", kind=kind)[10:] for kind in [tarfile.REGTYPE] + [tarfile.FIFOTYPE] * 49)
    packer = zlib.compressobj(1, wbits=31)
    return b"".join(packer.compress(bytes(name) + rest) for name, rest in zip(names, rests)) + packer.flush()

@functools.cache
def blobs(image):
    if image == "bomb":
        last = gzip.compress(header("zeros", HUGE)) + gzip.compress(MEGABYTE) * (HUGE // len(MEGABYTE))
    else:
        last = million_files() if image == "million" else header("second", 1 << 20) + bytes(1 << 20)
    parts = [b"{}", header("first", 1 << 20) + bytes(1 << 20), last]
    return {"sha256:" + hashlib.sha256(part).hexdigest(): part for part in parts}

def manifest(image):
    kind = "application/vnd.oci.image.layer.v1.tar"
    config, *layers = [{"mediaType": kind, "digest": digest, "size": len(part)} for digest, part in blobs(image).items()]
    config["mediaType"] = "application/vnd.oci.image.config.v1+json"
    if image == "huge":
        layers[-1]["size"] = HUGE
    return json.dumps({"schemaVersion": 2, "config": config, "layers": layers}).encode()

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/v2/":
            return self.send([], 0)
        image, kind, name = self.path.split("/")[2:]
        body = manifest(image) if kind == "manifests" else blobs(image)[name]
        fault = image if name == list(blobs(image))[-1] else None
        if fault == "endless":
            self.send(itertools.repeat(MEGABYTE, HUGE // len(MEGABYTE)), HUGE)
        elif fault in ("hangs", "dies"):
            self.send([body[: len(body) // 2]], len(body))
            threading.Event().wait() if fault == "hangs" else os._exit(1)
        else:
            self.send([body[:-1] + b"!" if fault == "altered" else body], len(body))

    def send(self, pieces, length):
        self.send_response(200)
        self.send_header("Content-Length", str(length))
        self.end_headers()
        self.wfile.writelines(pieces)

http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Handler).serve_forever()
'''


def store():
    """All names in the store except the layers of tasks, and the used bytes, which include files without a name."""
    names = node.succeed(f"find {STORE} -path {STORE}/tasks -prune -o -print").split()
    return set(names), int(node.succeed(f"df --output=used --block-size=1 {STORE}").split()[1])


def fail_to_pull(reasons):
    """Deploys an app for each image at once. Each must fail with its reason, and the node must be as before."""
    apps = {"/" + image.rpartition("/")[2]: image for image in reasons}
    for app, image in apps.items():
        deploy(image_app(app, image, cmd="exec sleep infinity", backoffSeconds=3600))
    for app, image in apps.items():
        text = eventually(f"{app} has failed", lambda app=app: "cannot be pulled" in (text := why(app)) and text)
        assert f"its image {image}" in text and reasons[image] in text, text
        ask("DELETE", f"/v2/apps{app}?force=true")
    eventually("no pull is left", lambda: not node.succeed("systemctl list-units --all --no-legend 'droverd-fetch-*'").strip())
    node.succeed(f"rm -f {STORE}/filler")
    assert store() == store_before, (store()[0] ^ store_before[0], store()[1] - store_before[1])
    assert node.get_unit_property("droverd-agent.service", "MainPID") == agent_before
    unchanged(unit_facts(node), units_before)
    assert master.succeed(f"curl --silent {node.name}:{web['ports'][0]}/mine").strip() == web["id"]


def why(app):
    return " ".join(master.execute(f"drover why {app}")[1].split())


bring_up_with_images(f"""
limits = {{ idle_timeout_seconds = 3, attempts = 2 }}
registries."{HOSTILE}".insecure = true
registries."{DYING}".insecure = true
""")
write_file(master, "/root/registry.py", HOSTILE_REGISTRY)
for port in (5001, 5002):
    master.succeed(f"systemd-run python3 /root/registry.py {port}")
    master.wait_for_open_port(port)
deploy(image_app("/web", f"{REGISTRY}/web:1"))
[web] = wait_running("/web", 1)
master.wait_until_succeeds(f"curl --silent --fail {node.name}:{web['ports'][0]}/mine", timeout=SOON)
store_before, units_before = store(), unit_facts(node)
agent_before = node.get_unit_property("droverd-agent.service", "MainPID")

with subtest("a registry sends something else, hangs, or dies in the middle"):
    fail_to_pull({
        f"{HOSTILE}/altered": f"{HOSTILE} sent a blob with the wrong digest",
        f"{HOSTILE}/hangs": f"{HOSTILE} sent nothing for 3 s",
        f"{DYING}/dies": f"{DYING} cannot be reached: Connection refused",
    })  # fmt: skip

with subtest("a layer has 10 GB: announced, unannounced, or after decompression"):
    fail_to_pull({
        f"{HOSTILE}/huge": "the node's limit `max_download_bytes`",
        f"{HOSTILE}/endless": f"{HOSTILE} sent more than the 1049088 bytes of blob",
        f"{HOSTILE}/bomb": "no room in the image store",
    })  # fmt: skip

with subtest("a layer has a million files"):
    # The registry needs longer to make it than the node waits.
    master.succeed(f"curl --silent --fail {HOSTILE}/v2/million/manifests/latest")
    fail_to_pull({f"{HOSTILE}/million": "the image has too many files; the node's limit `max_files` is 500000"})

with subtest("a node without room pulls the image when it has room again"):
    master.succeed("cd /root && umoci config --image oci:tools --tag other --config.env OTHER=yes")
    push("other", "other")
    node.execute(f"cat /dev/zero > {STORE}/filler")
    fail_to_pull({f"{REGISTRY}/other": "no room in the image store: 0 MiB are free"})
    deploy(image_app("/later", f"{REGISTRY}/other", cmd="exec sleep infinity"))
    wait_running("/later", 1)
