# nodes: masters=1 agents=1 vm=false alone=true long=true timeout=600
"""1 GiB goes into a command and back, and arrives unchanged. No program on the way stores it, even while its reader does not read."""

master, node = masters[0], agents[0]
GROWTH_MAX_MIB = 64

# Writes as fast as it can. It only reads when the writer has stalled, so every buffer on the way is full once.
PIPE = """
import hashlib, os, resource, subprocess, threading, time

client = subprocess.Popen(["drover", "exec", "/idle", "--", "cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
sent, received, written = hashlib.sha256(), hashlib.sha256(), 0

def write():
    global written
    for _ in range(1024):
        piece = os.urandom(1 << 20)
        sent.update(piece)
        client.stdin.write(piece)
        written += 1
    client.stdin.close()

threading.Thread(target=write, daemon=True).start()
# The buffers are full when the window of 2 MiB has been sent, and nothing follows for some time.
before = 0
while client.poll() is None and (written < 2 or written != before):
    before = written
    time.sleep(2)
while piece := client.stdout.read(1 << 20):
    received.update(piece)
assert client.wait() == 0 and written == 1024 and sent.digest() == received.digest()
print(before, resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss >> 10)
"""


def peaks_mib():
    def peak(machine, role):
        pid = machine.get_unit_property(f"droverd-{role}.service", "MainPID")
        return int(machine.succeed(f"grep VmHWM /proc/{pid}/status").split()[1]) >> 10

    return [peak(master, "master"), peak(node, "agent")]


bring_up_cluster()
deploy(sleeper("/idle", 1))
wait_running("/idle", 1)
write_file(master, "/root/pipe.py", PIPE)

with subtest("the bytes arrive, and client, master and agent stay small"):
    before = peaks_mib()
    in_flight, of_client = map(int, master.succeed("python3 /root/pipe.py").split())
    growth = [after - first for after, first in zip(peaks_mib(), before)]
    print(f"MiB in flight: {in_flight}, of the client: {of_client}, growth of master and agent: {growth}")
    assert max(in_flight, of_client, *growth) < GROWTH_MAX_MIB
