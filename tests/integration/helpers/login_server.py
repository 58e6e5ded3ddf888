"""An API server that writes down who asked, and a proxy that leads to it. Both listen on the loopback address alone."""

from __future__ import annotations

import base64
import json
import socket
import ssl
import threading
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from pytest_k8sha.clusters.providers.local import certs
from pytest_k8sha.core.runtime import descriptors

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

HOST = "127.0.0.1"
NAME = "shop.example.test"
"""The name that the certificate of the second server is for. No name server knows it."""
STALE = "Bearer stale"
"""What the server answers with 401."""


@dataclass
class Recorder:
    """What the servers were sent. ``requests`` has one entry for each request to Kubernetes, ``others`` what the proxy
    and the issuer of ID tokens were asked for."""

    requests: list[dict[str, Any]] = field(default_factory=list)
    others: list[str] = field(default_factory=list)

    def taken(self) -> tuple[list[dict[str, Any]], list[str]]:
        """All since the last call."""
        taken = self.requests, self.others
        self.requests, self.others = [], []
        return taken


@dataclass(frozen=True)
class Servers:
    """``words`` are what the kubeconfigs of the cases name in capitals."""

    recorder: Recorder
    words: dict[str, str]


@contextmanager
def running(folder: Path) -> Iterator[Servers]:
    """The servers for the time of the block. ``folder`` gets their certificates."""
    recorder = Recorder()
    authority = certs.Authority.create("ca")
    clients = {name: authority.issue(name, ("dev",)) for name in ("jane", "joe")}
    ports, stops = {}, []
    for word, hosts in (("SERVER", (HOST, "localhost")), ("NAMED", (NAME,))):
        serving = authority.issue(word.lower(), hosts=hosts)
        server = _ApiServer(recorder, _context(folder, word, serving, authority.pair.cert))
        ports[word] = server.server_port
        stops.append(server)
    proxy = _Proxy(recorder, ports["NAMED"])
    for server in (*stops, proxy):
        threading.Thread(
            target=server.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True
        ).start()
    words = {word: f"{HOST}:{port}" for word, port in ports.items()}
    words |= {"PORT": str(ports["SERVER"]), "PROXY": f"{HOST}:{proxy.server_port}", "NAME": NAME}
    words |= {"ID_TOKEN": id_token(4_000_000_000), "OLD_TOKEN": id_token(1)}
    words["CA_PEM"], words["CA_DATA"] = authority.pair.cert, _base64(authority.pair.cert)
    for name, pair in clients.items():
        for part, text in (("CERT", pair.cert), ("KEY", pair.key)):
            words[f"{name.upper()}_{part}_PEM"], words[f"{name.upper()}_{part}_DATA"] = (
                text,
                _base64(text),
            )
    try:
        yield Servers(recorder, words)
    finally:
        for server in (*stops, proxy):
            server.shutdown()
            server.server_close()


def id_token(ends: int) -> str:
    """A JWT that nobody has signed."""
    return f"e30.{base64.urlsafe_b64encode(json.dumps({'exp': ends}).encode()).decode().rstrip('=')}.c2ln"


def _base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _context(folder: Path, name: str, serving: certs.Pair, authority: str) -> ssl.SSLContext:
    """Asks for a client certificate, and does without one."""
    certs.write(folder, name, serving)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / f"{name}.crt", folder / f"{name}.key")
    context.load_verify_locations(cadata=authority)
    context.verify_mode = ssl.CERT_OPTIONAL
    context.sni_callback = lambda connection, name, _: setattr(connection, "asked_for", name)
    return context


class _ApiServer(ThreadingHTTPServer):
    daemon_threads = True

    def __init__(self, recorder: Recorder, context: ssl.SSLContext) -> None:
        super().__init__((HOST, 0), _Api)
        self.recorder, self.context = recorder, context

    def finish_request(self, request: Any, client_address: Any) -> None:
        request.settimeout(10)
        with self.context.wrap_socket(request, server_side=True) as connection:
            super().finish_request(connection, client_address)

    def handle_error(self, *_: object) -> None:
        """A client that does not trust the certificate breaks off: some of the cases are about that."""


class _Api(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: _ApiServer

    def do_POST(self) -> None:
        form = sorted(self.rfile.read(int(self.headers["content-length"])).decode().split("&"))
        self.server.recorder.others.append(
            f"POST {self.path} {form} {self.headers.get('authorization')}"
        )
        self._answer(
            200, {"id_token": id_token(4_000_000_001), "access_token": "a", "token_type": "bearer"}
        )

    def do_GET(self) -> None:
        if self.path == "/.well-known/openid-configuration":
            self._answer(200, {"token_endpoint": f"https://{self.headers['host']}/token"})
            return
        certificate = self.request.getpeercert() or {}
        subject = [
            value
            for part in certificate.get("subject", ())
            for name, value in part
            if name == "commonName"
        ]
        identity = ("authorization", "impersonate-")
        headers = sorted(
            (k.lower(), v) for k, v in self.headers.items() if k.lower().startswith(identity)
        )
        self.server.recorder.requests.append(
            {
                "address": f"{self.request.getsockname()[1]} {self.headers['host']}",
                "server name": getattr(self.request, "asked_for", None),
                "path": self.path,
                "headers": headers,
                "certificate": subject,
            }
        )
        refused = self.headers.get("authorization") == STALE
        self._answer(401 if refused else 200, _refusal() if refused else _object(self.path))

    def _answer(self, status: int, answer: dict[str, Any]) -> None:
        body = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None: ...


def _refusal() -> dict[str, Any]:
    return {
        "kind": "Status",
        "apiVersion": "v1",
        "status": "Failure",
        "reason": "Unauthorized",
        "code": 401,
    }


def _object(path: str) -> dict[str, Any]:
    """Enough of an API for ``kubectl get configmap``."""
    url = urlsplit(path).path
    if url == "/api":
        return {"kind": "APIVersions", "versions": ["v1"]}
    if url == "/apis":
        return {"kind": "APIGroupList", "apiVersion": "v1", "groups": []}
    if url == "/api/v1":
        verbs = {"verbs": ["get", "list"], "namespaced": True, "singularName": "configmap"}
        resources = [{"name": "configmaps", "kind": "ConfigMap", "shortNames": ["cm"], **verbs}]
        return {"kind": "APIResourceList", "groupVersion": "v1", "resources": resources}
    if "/configmaps/" in url:
        return {
            "kind": "ConfigMap",
            "apiVersion": "v1",
            "metadata": {"name": url.rpartition("/")[2]},
        }
    return {"major": "1", "minor": "34", "gitVersion": "v1.34.0"}


class _Proxy(ThreadingHTTPServer):
    """Speaks HTTP's CONNECT and SOCKS 5. A name leads to one server, whatever it is: none is ever looked up."""

    daemon_threads = True

    def __init__(self, recorder: Recorder, named: int) -> None:
        super().__init__((HOST, 0), _Tunnel)
        self.recorder, self.named = recorder, named

    def handle_error(self, *_: object) -> None: ...


class _Tunnel(BaseHTTPRequestHandler):
    server: _Proxy

    def handle(self) -> None:
        self.connection.settimeout(10)
        if self.connection.recv(1, socket.MSG_PEEK) == b"\x05":
            self._socks()
        else:
            super().handle()

    def do_CONNECT(self) -> None:
        login = self.headers.get("proxy-authorization", "")
        self.server.recorder.others.append(f"CONNECT {self.path} {login}".strip())
        host, _, port = self.path.rpartition(":")
        self.wfile.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
        self._join(host, int(port))

    def _socks(self) -> None:
        """RFC 1928, without authentication."""
        _, methods = self.rfile.read(2)
        self.rfile.read(methods)
        self.wfile.write(b"\x05\x00")
        kind = self.rfile.read(4)[3]
        host = (
            self.rfile.read(self.rfile.read(1)[0]).decode()
            if kind == 3
            else socket.inet_ntoa(self.rfile.read(4))
        )
        port = int.from_bytes(self.rfile.read(2), "big")
        self.server.recorder.others.append(f"SOCKS {host}:{port}")
        self.wfile.write(b"\x05\x00\x00\x01" + bytes(6))
        self._join(host, port)

    def _join(self, host: str, port: int) -> None:
        with socket.create_connection(
            (HOST, port if host == HOST else self.server.named), 10
        ) as other:
            ways = {self.connection: other, other: self.connection}
            with suppress(OSError):
                while readable := descriptors.readable(list(ways), 10):
                    for source in readable:
                        data = source.recv(65536)
                        if not data:
                            return
                        ways[source].sendall(data)

    def log_message(self, *_: object) -> None: ...
