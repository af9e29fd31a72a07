"""Sends HTTP requests to a master, and distinguishes requests that were not sent from those with an unknown outcome."""

import http.client
import json

PORT = 7070

# A machine in the same network that does not accept a connection within this time is off, isolated or paused.
CONNECT_SECONDS = 2


class NotSent(Exception):
    """The request has certainly not reached a master."""


class NoAnswer(Exception):
    """The request was sent, but there was no response: its outcome is unknown."""


def request(address: str, method: str, path: str, body=None, timeout: float = 12) -> tuple[int, object]:
    """Returns the status and the body, decoded if it is JSON."""
    connection = http.client.HTTPConnection(address, PORT, timeout=CONNECT_SECONDS)
    try:
        try:
            connection.connect()
        except OSError as error:
            raise NotSent(str(error)) from None
        connection.sock.settimeout(timeout)
        headers = {"Content-Type": "application/json", "Accept": "application/json"}
        try:
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            data = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise NoAnswer(f"{type(error).__name__}: {error}") from None
    finally:
        connection.close()
    try:
        return response.status, json.loads(data) if data else None
    except ValueError:
        return response.status, data.decode(errors="replace")


def outcome(status: int, answer) -> str:
    """The outcome of a write: ok, fail (certainly without effect) or info (unknown)."""
    if status < 300:
        return "ok"
    if status < 500:
        return "fail"
    # With these errors the request was not processed (docs/reference/api.md). All other requests with a 5xx status may have taken effect.
    text = json.dumps(answer)
    has_no_leader = "Could not determine the current leader" in text or "no master leads at the moment" in text
    return "fail" if status == 503 and has_no_leader else "info"
