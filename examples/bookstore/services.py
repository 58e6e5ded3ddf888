"""Six services that build the page of a book. FLAWS=yes plants five flaws, which a fault search finds.

frontend ─┬─> catalog ─┬─> prices
          │            └─> stock (plain TCP; optional)
          └─> recommendations, or else bestsellers
"""

import os
import signal
import socket
import socketserver
import sys
import threading
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen

FLAWS = os.environ.get("FLAWS") == "yes"
ERRORS = (OSError, HTTPException)


def get(variable, timeout, attempts=1):
    try:
        with urlopen(os.environ[variable], timeout=timeout) as response:
            return response.read().decode()
    except ERRORS:
        if attempts == 1:
            raise
        return get(variable, timeout, attempts - 1)


def frontend():
    # Flaw: the catalog retries too, so the attempts multiply.
    book = get("CATALOG_URL", timeout=2.5, attempts=3 if FLAWS else 1)
    try:
        # Flaw: without a timeout, the fallback is never used when the service hangs.
        more = get("RECOMMENDATIONS_URL", timeout=None if FLAWS else 1)
    except ERRORS:
        more = get("BESTSELLERS_URL", timeout=1)
    return f"{book}. Also read: {more}"


def catalog():
    # Flaw: the frontend gives up long before this timeout.
    price = get("PRICES_URL", timeout=4 if FLAWS else 0.6, attempts=3)
    try:
        copies = STOCK.ask()
    except ERRORS:
        if FLAWS:  # Flaw: the page needs no stock count, but fails without one.
            raise
        copies = "some"
    return f"Dune, {price}, {copies} in stock"


class StockClient:
    """Keeps one connection open, as a database driver does."""

    def __init__(self):
        self.connection, self.lock = None, threading.Lock()

    def ask(self):
        with self.lock:
            if self.connection is None:
                host, port = os.environ["STOCK_ADDRESS"].split(":")
                self.connection = socket.create_connection((host, port), timeout=1)
            try:
                self.connection.sendall(b"Dune\n")
                if not (answer := self.connection.recv(100)):
                    raise ConnectionResetError
            except OSError:
                self.connection.close()
                if not FLAWS:  # Flaw: a broken connection is never replaced.
                    self.connection = None
                raise
            return answer.decode().strip()


class Stock(socketserver.StreamRequestHandler):
    def handle(self):
        for _ in self.rfile:
            self.wfile.write(b"7\n")


class Page(BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            status, text = 200, PAGES[sys.argv[1]]()
        except ERRORS as error:
            status, text = 503, str(error)
        self.send_response(status)
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())


STOCK = StockClient()
PAGES = {
    "frontend": frontend,
    "catalog": catalog,
    "prices": lambda: "9.90",
    "recommendations": lambda: "Solaris",
    "bestsellers": lambda: "The Hobbit",
}

signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
ThreadingHTTPServer(("", 8080), Stock if sys.argv[1] == "stock" else Page).serve_forever()
