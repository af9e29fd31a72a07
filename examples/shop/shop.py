#!/usr/bin/env python3
"""The web app of the shop. It needs only Python's standard library, so that it runs in a public image.

shop migrate    applies /etc/shop.sql, and records the attempt in the table `migrations`
shop serve      GET / greets, POST /orders stores an order and returns its number, GET /health is for the health check
shop invoices   prints the number of orders

$DATABASE is the URL of the database. If it has no password, that is in /run/secrets/db.
"""

import base64
import configparser
import hashlib
import hmac
import os
import secrets
import signal
import socket
import struct
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import unquote_to_bytes, urlsplit


def query(sql: str) -> str:
    """Runs statements as one transaction, and returns the first column of the last row. A real app would use a driver for PostgreSQL."""
    url = urlsplit(os.environ["DATABASE"])
    password = unquote_to_bytes(url.password) if url.password else Path("/run/secrets/db").read_bytes()
    with socket.create_connection((url.hostname, url.port or 5432), timeout=10) as connection, connection.makefile("rb") as replies:

        def send(kind: bytes, body: bytes) -> None:
            connection.sendall(kind + struct.pack("!I", len(body) + 4) + body)

        def receive(until: bytes) -> dict[bytes, bytes]:
            """The last message of each kind, up to one of the kind `until`."""
            messages: dict[bytes, bytes] = {}
            while until not in messages:
                head = replies.read(5)
                if len(head) < 5:
                    raise OSError("the database has closed the connection")
                messages[head[:1]] = replies.read(int.from_bytes(head[1:]) - 4)
                if b"E" in messages:
                    raise OSError(next(field[1:].decode() for field in messages[b"E"].split(b"\0") if field.startswith(b"M")))
            return messages

        send(b"", f"\0\3\0\0user\0{url.username}\0database\0{url.path[1:]}\0\0".encode())
        receive(b"R")
        hello = f"n=,r={secrets.token_hex(16)}"
        send(b"p", b"SCRAM-SHA-256\0" + struct.pack("!I", len(hello) + 3) + f"n,,{hello}".encode())
        send(b"p", scram_response(password, hello, receive(b"R")[b"R"][4:].decode()))
        receive(b"Z")
        send(b"Q", f"{sql}\0".encode())
        row = receive(b"Z").get(b"D", b"")
        send(b"X", b"")
        return row[6 : 6 + int.from_bytes(row[2:6])].decode()


def scram_response(password: bytes, hello: str, challenge: str) -> bytes:
    """Proves that the app has the password (RFC 5802)."""
    fields = dict(field.split("=", 1) for field in challenge.split(","))
    salted = hashlib.pbkdf2_hmac("sha256", password, base64.b64decode(fields["s"]), int(fields["i"]))
    key = hmac.digest(salted, b"Client Key", "sha256")
    response = f"c=biws,r={fields['r']}"
    signature = hmac.digest(hashlib.sha256(key).digest(), f"{hello},{challenge},{response}".encode(), "sha256")
    return f"{response},p=".encode() + base64.b64encode(bytes(a ^ b for a, b in zip(key, signature)))


def migrate() -> None:
    query("CREATE TABLE IF NOT EXISTS migrations (id serial, result text DEFAULT 'failed')")
    attempt = query("INSERT INTO migrations DEFAULT VALUES RETURNING id")
    query(f"{Path('/etc/shop.sql').read_text()}; UPDATE migrations SET result = 'applied' WHERE id = {attempt}")
    print("the schema is up to date")


def invoices() -> None:
    print(query("SELECT count(*) FROM orders"), "orders")


def serve() -> None:
    settings = configparser.ConfigParser()
    settings.read("/etc/shop.ini")
    # The health check does not ask the database: a new instance would not bring that back.
    pages = {"/": settings["shop"]["greeting"], "/health": "ok"}

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.respond(200 if self.path in pages else 404, pages.get(self.path, "no such page"))

        def do_POST(self) -> None:
            if self.path != "/orders":
                return self.respond(404, "no such page")
            try:
                status, text = 200, query("INSERT INTO orders DEFAULT VALUES RETURNING id")
            except OSError as error:
                status, text = 503, f"no database: {error}"
            self.respond(status, text)

        def respond(self, status: int, text: str) -> None:
            body = f"{text}\n".encode()
            self.send_response_only(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    # Process 1 of a container ignores a signal for which it has no handler.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()


if __name__ == "__main__":
    commands = {"migrate": migrate, "serve": serve, "invoices": invoices}
    if len(sys.argv) != 2 or sys.argv[1] not in commands:
        sys.exit(__doc__)
    try:
        commands[sys.argv[1]]()
    except OSError as error:
        sys.exit(f"shop {sys.argv[1]}: {error}")
