"""Plays what a challenge in the DNS needs: lego's releases, Hetzner's API, the name server of example.org, and an authority with a rate
limit, which passes all other requests to Pebble. It runs in /root, with the address of its machine as the argument."""

import base64
import http.client
import http.server
import json
import re
import socket
import socketserver
import ssl
import struct
import sys
import threading
from pathlib import Path

ADDRESS = sys.argv[1]
A, NS, SOA, TXT = 1, 2, 6, 16
SERVER = b"\x02ns\x07example\x03org\x00"
LIMIT = {"type": "urn:ietf:params:acme:error:rateLimited", "status": 429, "detail": "too many certificates already issued"}

texts: dict[str, set[str]] = {}


class NameServer(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        query, sock = self.request
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1 : at + 1 + query[at]].decode().lower())
            at += 1 + query[at]
        name, kind = ".".join(labels), int.from_bytes(query[at + 1 : at + 3], "big")
        of_zone = {NS: [SERVER], SOA: [2 * SERVER + struct.pack("!5I", 1, 1, 1, 1, 1)]} if name == "example.org" else {}
        of_name = {A: [socket.inet_aton(ADDRESS)], TXT: [bytes([len(text)]) + text.encode() for text in texts.get(name, ())]}
        records = (of_zone | of_name).get(kind, [])
        head = query[:2] + struct.pack("!5H", 0x8580, 1, len(records), 0, 0) + query[12 : at + 5]
        sock.sendto(head + b"".join(struct.pack("!3HIH", 0xC00C, kind, 1, 0, len(data)) + data for data in records), self.client_address)


class Sites(http.server.BaseHTTPRequestHandler):
    def handle_any(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        {"github.com": self.release, "api.hetzner.cloud": self.provider, "acme.example.org": self.authority}[self.headers["Host"]](body)

    do_GET = do_HEAD = do_POST = handle_any

    def reply(self, status: int, body: bytes, headers: list[tuple[str, str]] | None = None) -> None:
        self.send_response(status)
        for name, value in [*(headers or []), ("Content-Length", str(len(body)))]:
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def release(self, _: bytes) -> None:
        is_release = re.fullmatch(r"/go-acme/lego/releases/download/(v[\d.]+)/lego_\1_linux_(amd|arm)64.tar.gz", self.path)
        self.reply(*((200, Path("lego.tar.gz").read_bytes()) if is_release else (404, b"")))

    def provider(self, body: bytes) -> None:
        if self.headers["Authorization"] != "Bearer right-token":
            return self.reply(401, b'{"error": {"code": "unauthorized"}}')
        if change := re.fullmatch(r"/v1/zones/example.org/rrsets/(.+)/TXT/actions/(add|remove)_records", self.path):
            values = {record["value"].strip('"') for record in json.loads(body)["records"]}
            known = texts.setdefault(f"{change[1]}.example.org", set())
            (known.update if change[2] == "add" else known.difference_update)(values)
        return self.reply(200, b'{"action": {"id": 1, "status": "success"}}')

    def authority(self, body: bytes) -> None:
        if self.path == "/order-plz" and b"limited." in base64.urlsafe_b64decode(json.loads(body)["payload"] + "=="):
            return self.reply(429, json.dumps(LIMIT).encode(), [("Content-Type", "application/problem+json"), ("Retry-After", "12120")])
        pebble = http.client.HTTPSConnection("acme.example.org", 14000)
        pebble.request(self.command, self.path, body, dict(self.headers))
        response = pebble.getresponse()
        headers = [header for header in response.getheaders() if header[0] not in ("Content-Length", "Transfer-Encoding")]
        return self.reply(response.status, response.read(), headers)


threading.Thread(target=socketserver.UDPServer((ADDRESS, 53), NameServer).serve_forever, daemon=True).start()
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("certificate.pem", "key.pem")
sites = http.server.ThreadingHTTPServer((ADDRESS, 443), Sites)
sites.socket = context.wrap_socket(sites.socket, server_side=True)
sites.serve_forever()
