"""A chart repository and an OCI registry on loopback."""

from __future__ import annotations

import base64
import shutil
import socket
import threading
from contextlib import contextmanager
from functools import partial
from http import HTTPStatus
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest
import yaml

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually

USER = "a-reader"
PASSWORD = "a-password-of-the-repository"


class _Handler(SimpleHTTPRequestHandler):
    def do_GET(self):
        login = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
        if self.path.startswith("/private/") and self.headers["Authorization"] != f"Basic {login}":
            self.send_error(HTTPStatus.UNAUTHORIZED)
            return

        self.path = self.path.removeprefix("/private")
        super().do_GET()

    def log_message(self, *_):
        """Keeps the requests out of the test's output."""


@contextmanager
def chart_repository(folder):
    """Serves a folder, and yields its URL. Below ``/private``, the same files need the password."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_Handler, directory=folder)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@contextmanager
def oci_registry(folder):
    """Runs the registry of the Distribution project, and yields its URL."""
    program = shutil.which("docker-registry")
    if not program:
        pytest.skip("docker-registry is not on PATH; `ci/tools` installs it on Debian")

    with socket.create_server(("127.0.0.1", 0)) as unused:
        port = unused.getsockname()[1]

    settings = {"version": 0.1, "storage": {"inmemory": {}}, "http": {"addr": f"127.0.0.1:{port}"}}
    config = folder / "config.yaml"
    config.write_text(yaml.safe_dump(settings))

    # Version 3 exports traces by default.
    env = {"OTEL_TRACES_EXPORTER": "none"}
    server = processes.start(
        [program, "serve", config], log=folder / "log", env=env, die_with_parent=True
    )
    try:
        eventually(lambda: _is_listening(port), what="the registry listens", timeout=60)
        yield f"oci://127.0.0.1:{port}/charts"
    finally:
        server.end(5)


def _is_listening(port):
    with socket.socket() as client:
        client.settimeout(5)
        return client.connect_ex(("127.0.0.1", port)) == 0
