"""A local server that responds to everything with one JSON object, and an API client for such a server."""

import gzip
from http.server import BaseHTTPRequestHandler, HTTPServer

from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.clusters.kube.kubeconfig import Context, single_context
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.core.safety.guard import Guard


class JsonServer(HTTPServer):
    """Counts its connections, and keeps the path and the accepted encoding of each request."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.body = b'{"kind": "Status"}'
        self.connections = 0
        self.paths = []
        self.encodings = []

    def verify_request(self, *_):
        self.connections += 1
        return True


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        encoding = self.headers.get("Accept-Encoding")
        self.server.paths.append(self.path)
        self.server.encodings.append(encoding)

        body = self.server.body
        self.send_response(200)
        if encoding == "gzip":
            body = gzip.compress(body)
            self.send_header("Content-Encoding", "gzip")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_CONNECT = do_GET  # noqa: N815 - the names of http.server

    def log_message(self, *_):
        pass


def client_of(cluster, folder, user=None):
    """Returns a read-only client for the entries of a kubeconfig."""
    context = Context("east", single_context("east", cluster, user or {}))
    guard = Guard(cluster="east", ceiling=Impact.OBSERVE, run=Run("r-test", "test", 9_999_999_999))
    return Client(context.connector(folder), guard=guard, private=folder)
