"""Three services that take an order. FLAWS=yes plants two flaws, which an invariant finds.

orders ─┬─> shipping  GET  /quote
        ├─> payments  POST /charges/ID
        └─> shipping  POST /shipments/ID
"""

import os
import signal
import sys
from collections import defaultdict
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import Request, urlopen
from uuid import uuid4

FLAWS = os.environ.get("FLAWS") == "yes"
ERRORS = (OSError, HTTPException)


def call(method, url, idempotency_key="", attempts=3):
    request = Request(url, method=method, headers={"Idempotency-Key": idempotency_key})
    try:
        urlopen(request, timeout=1).close()
    except ERRORS:
        if attempts == 1:
            raise
        call(method, url, idempotency_key, attempts - 1)


def place_order(order):
    charge = f"{os.environ['PAYMENTS_URL']}/charges/{order}"
    shipment = f"{os.environ['SHIPPING_URL']}/shipments/{order}"
    call("GET", f"{os.environ['SHIPPING_URL']}/quote")

    try:
        # Flaw: without a key, the retry after a lost response charges the customer again.
        call("POST", charge, idempotency_key="" if FLAWS else order)
        call("POST", shipment, idempotency_key=order)
    except ERRORS:
        if not FLAWS:  # Flaw: without a refund, the customer has paid for nothing.
            # A call without a response may have had its effect, so both are undone.
            call("DELETE", charge)
            call("DELETE", shipment)
        raise


class Service(BaseHTTPRequestHandler):
    def respond(self, status, text=""):
        self.send_response(status)
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())


class Orders(Service):
    def do_POST(self):
        try:
            place_order(self.path.removeprefix("/orders/"))
        except ERRORS as error:
            self.respond(503, str(error))
        else:
            self.respond(201)


ENTRIES = defaultdict(set)


class Ledger(Service):
    """Stands for payments and for shipping. It counts the charges or the shipments of each order."""

    def do_GET(self):
        self.respond(200, str(len(ENTRIES[self.path])))

    def do_POST(self):
        ENTRIES[self.path].add(self.headers["Idempotency-Key"] or uuid4())
        self.respond(201)

    def do_DELETE(self):
        ENTRIES[self.path].clear()
        self.respond(200)


signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
ThreadingHTTPServer(("", 8080), Orders if sys.argv[1] == "orders" else Ledger).serve_forever()
