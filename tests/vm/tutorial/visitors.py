"""`visitors.py http|https HOST ADDRESS…` reads the shop's page and places orders continuously, and appends each request to the file `visits`.

Like a browser, a visitor tries the next address of the name if it gets no connection. It never repeats a request that it has sent.
"""

import http.client
import json
import random
import signal
import socket
import ssl
import sys
import threading
import time

TLS = ssl.create_default_context() if sys.argv[1] == "https" else None
HOST = sys.argv[2]
ADDRESSES = sys.argv[3:]
stopping = threading.Event()
lock = threading.Lock()


def connect() -> socket.socket:
    for address in random.sample(ADDRESSES, len(ADDRESSES)):
        try:
            return socket.create_connection((address, 443 if TLS else 80), timeout=1)
        except OSError:
            continue
    raise OSError("no address accepts a connection")


def visit(method: str, path: str) -> None:
    while not stopping.wait(0.1):
        at, edge = time.time(), None
        connection = http.client.HTTPConnection(HOST)
        try:
            connection.sock = connect()
            connection.sock.settimeout(40)
            edge = connection.sock.getpeername()[0]
            if TLS:
                connection.sock = TLS.wrap_socket(connection.sock, server_hostname=HOST)
            connection.request(method, path)
            response = connection.getresponse()
            status, said = response.status, response.read().decode(errors="replace").strip()
        except (OSError, http.client.HTTPException) as error:
            status, said = 0, repr(error)
        connection.close()
        record = {"at": at, "until": time.time(), "edge": edge, "method": method, "status": status, "said": said[:200]}
        with lock, open("visits", "a") as visits:
            print(json.dumps(record), file=visits)


signal.signal(signal.SIGTERM, lambda *_: stopping.set())
visitors = [threading.Thread(target=visit, args=request) for request in [("GET", "/"), ("GET", "/"), ("POST", "/orders")]]
for visitor in visitors:
    visitor.start()
for visitor in visitors:
    visitor.join()
