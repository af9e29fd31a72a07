"""A destination for the backups of the browser test: restic's REST protocol, in memory. It runs as an app, on the port $PORT0."""

import json
import os
import re
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

FILES: dict[str, bytes] = {}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def respond(self, status: int, body: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/vnd.x.restic.rest.v2")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def do_GET(self) -> None:
        if self.path.endswith("/"):
            below = [(path, body) for path, body in FILES.copy().items() if path.startswith(self.path)]
            self.respond(200, json.dumps([{"name": path.removeprefix(self.path), "size": len(body)} for path, body in below]).encode())
        elif (body := FILES.get(self.path)) is None:
            self.respond(404)
        elif part := re.fullmatch(r"bytes=(\d+)-(\d*)", self.headers.get("Range", "")):
            self.respond(206, body[int(part[1]) : int(part[2] or len(body)) + 1])
        else:
            self.respond(200, body)

    do_HEAD = do_GET

    def do_POST(self) -> None:
        FILES[self.path] = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.respond(200)

    def do_DELETE(self) -> None:
        self.respond(404 if FILES.pop(self.path, None) is None else 200)


if __name__ == "__main__":
    ThreadingHTTPServer(("", int(os.environ["PORT0"])), Handler).serve_forever()
