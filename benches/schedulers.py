"""Schedulers of Mesos frameworks that use the scheduler API over HTTP, in JSON. All run in one thread.

As most frameworks do, each has one connection for its subscription and one for its calls, and responds to each offer with one call.
"""

import asyncio
import json
import time
from dataclasses import dataclass

from lab import host

TASK_RESOURCES = [{"name": name, "type": "SCALAR", "scalar": {"value": value}} for name, value in (("cpus", 0.1), ("mem", 32))]


@dataclass
class Load:
    """What all schedulers do, and what they have done."""

    # Seconds between two responses of one scheduler to offers.
    interval: float = 0
    # A scheduler launches a task with one of this many offers, and kills it when it runs. 0: it declines all.
    offers_per_launch: int = 0
    # Offers to which a scheduler has responded, tasks that were launched, and tasks whose last update was acknowledged.
    offers: int = 0
    launched: int = 0
    killed: int = 0


class Connection:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter):
        self.reader, self.writer = reader, writer

    async def post(self, call: dict, status: int, headers: str = "") -> dict[str, str]:
        """Sends a call, and reads the head of the response. Returns its headers."""
        body = json.dumps(call).encode()
        head = f"POST /api/v1/scheduler HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n"
        self.writer.write(f"{head}{headers}\r\n".encode() + body)
        first, *lines = (await self.reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
        if int(first.split()[1]) != status:
            raise host.LabError(f"{call['type']}: {first}")
        return dict(line.split(": ", 1) for line in lines)

    async def events(self):
        """The events of a subscription: records of RecordIO in chunks of HTTP."""
        unread = b""
        while size := int(await self.reader.readline() or b"0", 16):
            unread += (await self.reader.readexactly(size + 2))[:-2]
            while (start := unread.find(b"\n") + 1) and len(unread) >= (end := start + int(unread[:start])):
                yield json.loads(unread[start:end])
                unread = unread[end:]
        raise host.LabError("the master has closed a subscription")


class Scheduler:
    def __init__(self, load: Load):
        self.load = load
        # The offers to which it has not responded, oldest first.
        self.offers: dict[str, dict] = {}
        self.has_offers = asyncio.Event()
        self.is_calling = asyncio.Lock()

    async def subscribe(self, address: str, name: str, role: str) -> None:
        self.stream, self.calls = [Connection(*await asyncio.open_connection(*address.split(":"))) for _ in range(2)]
        info = {"user": "", "name": name, "role": role}
        headers = await self.stream.post({"type": "SUBSCRIBE", "subscribe": {"framework_info": info}}, 200)
        self.stream_id = headers["mesos-stream-id"]
        self.events = self.stream.events()
        self.id = (await anext(self.events))["subscribed"]["framework_id"]

    async def run(self) -> None:
        """Only returns with an error."""
        await asyncio.gather(self._read_events(), self._respond_to_offers())

    async def _call(self, kind: str, **content) -> None:
        async with self.is_calling:
            call = {"type": kind, "framework_id": self.id, kind.lower(): content}
            await self.calls.post(call, 202, f"Mesos-Stream-Id: {self.stream_id}\r\n")

    async def _read_events(self) -> None:
        async for event in self.events:
            if event["type"] == "OFFERS":
                self.offers.update((offer["id"]["value"], offer) for offer in event["offers"]["offers"])
                self.has_offers.set()
            elif event["type"] == "RESCIND":
                self.offers.pop(event["rescind"]["offer_id"]["value"], None)
            elif event["type"] == "UPDATE":
                await self._handle_update(event["update"]["status"])
            elif event["type"] != "HEARTBEAT":
                raise host.LabError(f"a scheduler got {event}")

    async def _handle_update(self, status: dict) -> None:
        if status["state"] not in ("TASK_RUNNING", "TASK_KILLED"):
            raise host.LabError(f"a scheduler got {status}")
        await self._call("ACKNOWLEDGE", agent_id=status["agent_id"], task_id=status["task_id"], uuid=status["uuid"])
        if status["state"] == "TASK_RUNNING":
            await self._call("KILL", task_id=status["task_id"])
        else:
            self.load.killed += 1

    async def _respond_to_offers(self) -> None:
        load, due = self.load, time.monotonic()
        while True:
            # It makes up for short delays only.
            due = max(due + load.interval, time.monotonic() - 1)
            await asyncio.sleep(due - time.monotonic())
            while not self.offers:
                self.has_offers.clear()
                await self.has_offers.wait()
            offer = self.offers.pop(next(iter(self.offers)))
            response = {"offer_ids": [offer["id"]], "filters": {"refuse_seconds": 0}}
            load.offers += 1
            if load.offers_per_launch and load.offers % load.offers_per_launch == 0:
                load.launched += 1
                name = f"task-{load.launched}"
                task = {"name": name, "task_id": {"value": name}, "agent_id": offer["agent_id"], "resources": TASK_RESOURCES}
                launch = {"type": "LAUNCH", "launch": {"task_infos": [{**task, "command": {"value": "exec sleep infinity"}}]}}
                await self._call("ACCEPT", operations=[launch], **response)
            else:
                await self._call("DECLINE", **response)
