"""A guestbook that stores each entry in a file, and replicates it to a standby.

PUT /entries/KEY stores an entry, GET /entries lists them, and POST /promote makes a standby the primary.
"""

import json
import os
import signal
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.request import Request, urlopen

DATA = Path(os.environ.get("DATA", "/data"))

# HOST:PORT of the standby, if there is one.
STANDBY = os.environ.get("STANDBY", "")

# Seconds. With 0, a write is acknowledged only after the standby has stored it.
REPLICATION_DELAY = float(os.environ.get("REPLICATION_DELAY", "0"))

is_primary = threading.Event()


def replicate(key: str, value: bytes) -> None:
    request = Request(f"http://{STANDBY}/replica/{key}", value, method="PUT")
    urlopen(request, timeout=2).close()


def store(key: str, value: bytes) -> None:
    (DATA / f"{key}.entry").write_bytes(value)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/healthz":
            self.respond(200, "ok")
        elif self.path == "/entries":
            entries = {file.stem: file.read_text() for file in DATA.glob("*.entry")}
            self.respond(200, json.dumps(entries))
        elif self.path != "/":
            self.respond(404, "not found")
        elif is_primary.is_set():
            self.respond(200, "Welcome to the guestbook")
        else:
            self.respond(503, "this is the standby")

    def do_PUT(self) -> None:
        collection, _, key = self.path.rpartition("/")
        value = self.rfile.read(int(self.headers.get("Content-Length", 0)))

        if collection == "/replica":
            store(key, value)
            self.respond(200, "stored")
        elif collection != "/entries":
            self.respond(404, "not found")
        elif is_primary.is_set():
            self.write_entry(key, value)
        else:
            self.respond(503, "this is the standby")

    def do_POST(self) -> None:
        if self.path == "/promote":
            is_primary.set()
            self.respond(200, "promoted")
        else:
            self.respond(404, "not found")

    def write_entry(self, key: str, value: bytes) -> None:
        if STANDBY and REPLICATION_DELAY:
            threading.Timer(REPLICATION_DELAY, replicate, (key, value)).start()
        elif STANDBY:
            try:
                replicate(key, value)
            except OSError as error:
                self.respond(503, f"cannot replicate to the standby: {error}")
                return

        store(key, value)
        self.respond(200, "stored")

    def respond(self, status: int, text: str) -> None:
        body = text.encode()
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    if os.environ.get("ROLE", "primary") == "primary":
        is_primary.set()

    # The first process of a container ignores SIGTERM unless it has a handler.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer(("", 8080), Handler).serve_forever()
