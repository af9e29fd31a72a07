# nodes: masters=3 agents=2 vm=false systemd=252 alone=true long=true timeout=900
"""Toil from PyPI, unmodified, counts the words of a text with jobs on two nodes. Its job store is a directory that the nodes share with its
role. The leader loses its power while the jobs run. No job runs twice, a job that fails is repeated, and the result is right."""

import collections
import random

SHARED = "/srv/toil"
PARTS = 6

WORKFLOW = """
import collections, json, os, socket, time
from toil.common import Toil
from toil.job import Job

SMALL = {"cores": 1, "memory": "256M", "disk": "16M"}


def note(name):
    with open(f"/srv/toil/started/{name}", "a") as file:
        print(socket.gethostname(), file=file)


def split(job, text, parts):
    with job.fileStore.readGlobalFileStream(text, encoding="utf-8") as file:
        lines = file.readlines()
    counts = []
    for number in range(parts):
        with job.fileStore.writeGlobalFileStream(encoding="utf-8") as (file, part):
            file.writelines(lines[number::parts])
        counts.append(job.addChildJobFn(count, number, part, **SMALL).rv())
    return job.addFollowOnJobFn(merge, counts, **SMALL).rv()


def count(job, number, part):
    note(f"count-{number}")
    while not os.path.exists(f"/srv/toil/continue-{number % 2}"):
        time.sleep(0.2)
    with job.fileStore.readGlobalFileStream(part, encoding="utf-8") as file:
        return collections.Counter(file.read().split())


def merge(job, counts):
    is_first = not os.path.exists("/srv/toil/started/merge")
    note("merge")
    if is_first:
        raise RuntimeError("the first attempt fails")
    with job.fileStore.writeGlobalFileStream(encoding="utf-8") as (file, result):
        json.dump(sum(counts, collections.Counter()), file)
    return result


if __name__ == "__main__":
    parser = Job.Runner.getDefaultArgumentParser()
    parser.add_argument("--parts", type=int)
    options = parser.parse_args()
    with Toil(options) as toil:
        text = toil.import_file("file:///srv/toil/text")
        result = toil.start(Job.wrapJobFn(split, text, options.parts, **SMALL))
        toil.export_file(result, "file:///srv/toil/counts.json")
"""

# Toil keeps no history and publishes nothing. Toil 9.6.0 starts real-time logging despite its option, and then looks for its public
# address, so its unit may only reach the lab.
QUIET = "--publishWorkflowMetrics=no --realTimeLogging=false --metrics=false"
CONFINED = "--setenv=TOIL_HISTORY=False --property=IPAddressDeny=any --property='IPAddressAllow=127.0.0.0/8 10.77.0.0/24'"

home = agents[0]
# Toil uses no file system smaller than 100 MiB.
home.give_disk(SHARED, 512)
agents[1].share_disk(SHARED, home)
AGENT_SETTINGS += f'\n[tasks.shared]\nworkflows = ["{SHARED}"]\n'
bring_up_cluster()
for agent in agents:
    agent.install_toil()
    agent.succeed(f"useradd --uid 2000 --home-dir {SHARED} --no-create-home rower")

words = random.Random(1).choices([f"word{number}" for number in range(200)], k=6000)
write_file(home, f"{SHARED}/text", "".join(" ".join(words[at : at + 10]) + "\n" for at in range(0, len(words), 10)))
write_file(home, f"{SHARED}/workflow/words.py", WORKFLOW)
home.succeed(f"mkdir {SHARED}/started", f"chown -R rower: {SHARED}")


def toil_log():
    return home.succeed("journalctl --no-pager --output=cat --unit=toil")


def while_toil_runs(what, check):
    """As `eventually`, but fails as soon as Toil has."""

    def checked():
        if home.get_unit_property("toil.service", "ActiveState") == "failed":
            raise RuntimeError(f"Toil has failed before {what}:\n{toil_log()[-4000:]}")
        return check()

    return eventually(what, checked, timeout=300)


def started():
    """The nodes on which each job has started."""
    found = collections.defaultdict(list)
    for line in home.succeed(f"cd {SHARED}/started && grep --recursive . || true").split():
        name, node = line.split(":")
        found[name].append(node)
    return dict(found)


def tasks_in_executors():
    return [task for task in ask("GET", "/master/tasks")["tasks"] if task["state"] == "TASK_RUNNING"]


with subtest("Toil subscribes through a proxy that adds its token, and its jobs run on both nodes"):
    token = leader().succeed("drover access create toil --role deployer --path /toil --resource-role workflows").strip()
    home.succeed(f"systemd-run --unit=token-proxy --setenv=TOKEN={token} haproxy -f /etc/token-proxy.cfg")
    home.wait_for_open_port(5050, "127.0.0.1", timeout=SOON)
    mesos = "--batchSystem=mesos --mesosEndpoint=127.0.0.1:5050 --mesosRole=workflows"
    home.succeed(
        f"systemd-run --unit=toil --uid=rower --remain-after-exit --working-directory={SHARED}/workflow {CONFINED} "
        f"python3 words.py {SHARED}/store --parts={PARTS} --retryCount=1 {mesos} {QUIET}"
    )
    while_toil_runs("all parts are being counted", lambda: len(started()) == PARTS)
    assert {node for nodes in started().values() for node in nodes} == {agent.name for agent in agents}, started()

    def acknowledged():
        (framework,) = ask("GET", "/drover/v1/frameworks")["frameworks"]
        return framework["unacknowledged"] == 0 and len(tasks_in_executors()) == PARTS and framework

    framework = while_toil_runs("it knows that they run", acknowledged)

with subtest("the leader loses its power, half of the jobs finish meanwhile, and Toil gets their results from the next leader"):
    old = leader()
    cut_power(old)
    home.succeed(f"touch {SHARED}/continue-0")
    wait_led_by_other(old)

    def half_is_done():
        (found,) = ask("GET", "/drover/v1/frameworks")["frameworks"]
        assert found["id"] == framework["id"], found
        return found["unacknowledged"] == 0 and len(tasks_in_executors()) == PARTS // 2

    while_toil_runs("it has acknowledged them", half_is_done)

with subtest("the workflow finishes with the right result, and only the job that failed ran twice"):
    home.succeed(f"touch {SHARED}/continue-1")
    while_toil_runs("it has finished", lambda: home.get_unit_property("toil.service", "SubState") == "exited")
    assert json.loads(home.succeed(f"cat {SHARED}/counts.json")) == collections.Counter(words)
    runs = {name: len(nodes) for name, nodes in started().items()}
    assert runs == {"merge": 2} | {f"count-{number}": 1 for number in range(PARTS)}, runs

with subtest("nothing of it is left"):
    eventually("the framework is removed", lambda: not ask("GET", "/drover/v1/frameworks")["frameworks"])
    eventually("its executors have stopped", lambda: not any(task_units(agent) for agent in agents))
