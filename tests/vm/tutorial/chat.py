"""A chat's webhook on port 443 of the given address. It appends each message to the file `messages`."""

import ssl
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        with open("messages", "ab") as messages:
            messages.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
        self.send_response(204)
        self.end_headers()


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("certificate.pem", "key.pem")
server = HTTPServer((sys.argv[1], 443), Handler)
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
