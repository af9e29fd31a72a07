"""A proxy on port 9000 for the S3 server on port 8333 of the same machine. It applies a fault to each repository of restic that has one.

PUT /faults/REPOSITORY      sets it: the fields of `Fault` as JSON. REPOSITORY is the path in the bucket
DELETE /faults/REPOSITORY   removes it, and responds with the requests since it has begun
GET /faults/                responds with all requests
"""

import json
import time
from dataclasses import dataclass, field
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

KINDS = {"GET": "read", "HEAD": "read", "PUT": "write", "POST": "write", "DELETE": "delete"}
FOLDERS = ("config", "keys", "locks", "snapshots", "index", "data")
ERRORS = {"403": "AccessDenied", "404": "NoSuchKey", "500": "InternalError", "503": "ServiceUnavailable"}
# What a slow connection takes in a tenth of a second.
SLOW_BYTES = 16 << 10


@dataclass
class Fault:
    # read, list, write or delete.
    kind: str
    # A status of `ERRORS`, close, hang or slow.
    effect: str
    # It begins with the first such request, for example "write data". Without one, it begins immediately.
    start: str | None = None
    requests: list[dict[str, Any]] = field(default_factory=list)


faults: dict[str, Fault] = {}
requests: list[dict[str, Any]] = []


class Handler(BaseHTTPRequestHandler):
    def handle_any(self) -> None:
        if self.path.startswith("/faults/"):
            return self.control(self.path.removeprefix("/faults/"))
        kind, repository, folder = self.classify()
        request = {"at": time.time(), "repository": repository, "what": f"{kind} {folder}", "effect": None}
        requests.append(request)
        fault = faults.get(repository)
        if fault and (fault.requests or fault.start in (None, request["what"])):
            fault.requests.append(request)
            request["effect"] = fault.effect if fault.kind == kind else None

        def lasts(effect: str) -> bool:
            return request["effect"] == effect and faults.get(repository) is fault

        body, length = b"", int(self.headers.get("Content-Length", 0))
        while lasts("slow") and len(body) + SLOW_BYTES < length and (piece := self.rfile.read(SLOW_BYTES)):
            body += piece
            time.sleep(0.1)
        body += self.rfile.read(length - len(body))
        while lasts("hang"):
            time.sleep(0.5)
        if request["effect"] in (None, "slow") and len(body) == length:
            self.forward(body)
        elif request["effect"] in ERRORS:
            status = str(request["effect"])
            self.respond(int(status), f"<Error><Code>{ERRORS[status]}</Code><Message>{self.responses[int(status)][0]}</Message></Error>")

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = handle_any

    def classify(self) -> tuple[str, str, str]:
        """The kind of the request, its repository, and the folder in that."""
        url = urlsplit(self.path)
        prefix = parse_qs(url.query).get("prefix")
        parts = prefix[0].split("/") if prefix else url.path.split("/")[2:]
        depth = next((index for index, part in enumerate(parts) if part in FOLDERS), len(parts))
        return "list" if prefix else KINDS[self.command], "/".join(parts[:depth]), "".join(parts[depth : depth + 1])

    def forward(self, body: bytes) -> None:
        server = HTTPConnection("127.0.0.1", 8333)
        server.request(self.command, self.path, body or None, dict(self.headers))
        response = server.getresponse()
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name != "Transfer-Encoding":
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(response.read())
        server.close()

    def control(self, repository: str) -> None:
        if self.command == "PUT":
            faults[repository] = Fault(**json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            return self.respond(200, "null")
        self.respond(200, json.dumps(faults.pop(repository).requests if self.command == "DELETE" else requests))

    def respond(self, status: int, text: str) -> None:
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(text.encode())


class Server(ThreadingHTTPServer):
    request_queue_size = 256


Server(("", 9000), Handler).serve_forever()
