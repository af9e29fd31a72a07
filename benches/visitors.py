"""A web app and its clients, for the parts of the benchmark `nomad` that count what users notice of a reboot and of the loss of a node."""

import http.client
import itertools
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass

HOST = "bench.example"
# A request that takes longer has failed.
PATIENCE_SECONDS = 10

# It exits immediately at a signal, so only the orchestrator can save its requests. Each side sets one of the variables for the port.
PROGRAM = """
import http.server, os, signal, time, uuid

NAME = uuid.uuid4().hex
RECORDS = os.path.join(os.environ.get("NOMAD_ALLOC_DIR", "."), "data/records")

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/records":
            with open(RECORDS, "a+b", buffering=0) as file:
                file.write(body)
                os.fsync(file.fileno())
                file.seek(0)
                page = file.read()
        else:
            time.sleep(0.1)
            page = f"{self.connection.getsockname()[0]} {NAME}".encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(page)))
        self.end_headers()
        self.wfile.write(page)

    do_POST = do_GET

    def log_message(self, *arguments):
        pass

signal.signal(signal.SIGINT, signal.SIG_DFL)
http.server.ThreadingHTTPServer.request_queue_size = 128
http.server.ThreadingHTTPServer(("", int(os.environ.get("PORT0") or os.environ["NOMAD_PORT_http"])), Handler).serve_forever()
"""
ARGV = ["/usr/bin/python3", "-c", PROGRAM]


@dataclass(frozen=True)
class Visit:
    sent_at: float
    done_at: float
    has_failed: bool
    # The page, or the reason for the failure.
    text: str


def visit(proxy: tuple[str, int], method: str, path: str, body: str | None = None) -> Visit:
    """Sends one request on a new connection, and never repeats it."""
    sent_at = time.monotonic()
    try:
        with closing(http.client.HTTPConnection(*proxy, timeout=PATIENCE_SECONDS)) as connection:
            connection.request(method, path, body, {"Host": HOST})
            response = connection.getresponse()
            has_failed = response.status != 200
            text = f"status {response.status}" if has_failed else response.read().decode()
    except (OSError, http.client.HTTPException) as error:
        has_failed, text = True, repr(error)
    return Visit(sent_at, time.monotonic(), has_failed, text)


class Visitors:
    """Sends requests at a fixed rate during a `with` block, GET and POST in turn. No request waits for an earlier one, so an outage
    costs as many requests if they hang as if they are rejected. After the block, `visits` has them all."""

    def __init__(self, proxy: tuple[str, int], path: str, per_second: int) -> None:
        self.visits: list[Visit] = []
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._send, args=(proxy, path, per_second))

    def __enter__(self) -> "Visitors":
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopping.set()
        self._thread.join()

    def served(self, since: float = 0) -> list[Visit]:
        """The successful requests that were sent after this time, in the order of their responses."""
        return [each for each in self.visits if each.sent_at >= since and not each.has_failed]

    def _send(self, proxy: tuple[str, int], path: str, per_second: int) -> None:
        def send(method: str) -> None:
            self.visits.append(visit(proxy, method, path))

        with ThreadPoolExecutor(per_second * PATIENCE_SECONDS) as pool:
            for due, method in zip(itertools.count(time.monotonic(), 1 / per_second), itertools.cycle(["GET", "POST"])):
                if self._stopping.wait(max(0, due - time.monotonic())):
                    break
                pool.submit(send, method)
