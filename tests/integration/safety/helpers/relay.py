"""A TCP relay on the loopback interface that loses the connection to an API server."""

from __future__ import annotations

import json
import socket
import socketserver
import threading
from contextlib import contextmanager, suppress
from urllib.parse import urlsplit

import yaml

from pytest_k8sha.core.runtime import descriptors
from tests.beside import served


@contextmanager
def relay(cluster, folder, *, after, stall=False):
    """Yields a kubeconfig. Once ``after`` bytes of responses have passed, every connection is closed. With ``stall``,
    it stays open instead, and the file ``stalled`` appears in the folder."""
    config = yaml.safe_load(cluster.kubeconfig.read_text())
    upstream, over, passed = (
        urlsplit(config["clusters"][0]["cluster"]["server"]),
        threading.Event(),
        [0],
    )

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with (
                suppress(OSError),
                socket.create_connection((upstream.hostname, upstream.port)) as server,
            ):
                while passed[0] < after and not over.is_set():
                    for source in descriptors.readable([self.request, server], 0.1):
                        if not (data := source.recv(4096)):
                            return
                        passed[0] += len(data) if source is server else 0
                        (self.request if source is server else server).sendall(data)
            if stall and passed[0] >= after:
                (folder / "stalled").touch()
                over.wait(600)

    with served(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)) as listener:
        config["clusters"][0]["cluster"]["server"] = (
            f"https://127.0.0.1:{listener.server_address[1]}"
        )
        (folder / "relay.kubeconfig").write_text(json.dumps(config))
        try:
            yield folder / "relay.kubeconfig"
        finally:
            over.set()
