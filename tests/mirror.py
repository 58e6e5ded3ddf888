"""A server of files on this machine that stands for the hosts from which programs are downloaded."""

from __future__ import annotations

import hashlib
import io
import tarfile
from collections.abc import Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from pytest_k8sha.clusters.providers.local.components import NODES, STORE
from pytest_k8sha.clusters.providers.local.download import Release, release_of
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES


class Files(ThreadingHTTPServer):
    """Serves ``files``; each of the next ``cuts`` answers is broken off in the middle."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.files: dict[str, bytes] = {}
        self.errors: dict[str, list[int]] = {}
        """The statuses of the next responses, by path."""
        self.cuts = 0
        self.ranges = True
        self.asked: list[tuple[str, str]] = []

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.server_address[1]}"


class Handler(BaseHTTPRequestHandler):
    server: Files

    def do_GET(self) -> None:
        wanted = self.headers.get("Range", "")
        self.server.asked.append((self.path, wanted))
        if self.server.errors.get(self.path):
            self.send_error(self.server.errors[self.path].pop(0))
            return
        body = self.server.files.get(self.path)
        if body is None:
            self.send_error(404)
            return
        start = int(wanted.removeprefix("bytes=").rstrip("-") or 0) if self.server.ranges else 0
        if start and start >= len(body):
            self.send_error(416)
            return
        rest = body[start:]
        self.send_response(206 if start else 200)
        self.send_header("Content-Length", str(len(rest)))
        self.end_headers()
        if self.server.cuts and not self.path.endswith(("sha256", "SHA256SUMS")):
            self.server.cuts -= 1
            rest = rest[: len(rest) // 2]
        self.wfile.write(rest)

    def log_message(self, *args: object) -> None:
        """Says nothing."""


def publish(server: Files, name: str, body: bytes, digest: str = "") -> Release:
    server.files[f"/{name}"] = body
    server.files[f"/{name}.sha256"] = (digest or hashlib.sha256(body).hexdigest()).encode()
    return Release(f"{server.url}/{name}", f"{server.url}/{name}.sha256")


def publish_all(server: Files, programs: Mapping[str, bytes]) -> None:
    """Programs of a cluster at their official addresses on the mirror."""
    for name, body in programs.items():
        release = release_of(
            name, {"etcd": STORE.version, "kwok": NODES.version}.get(name, DEFAULT_KUBERNETES)
        )
        assert release is not None
        if release.member:
            body = archive(release.member, body)
        place = release.url.removeprefix("https://")
        publish(server, place, body)
        sums = release.at(server.url).sums.removeprefix(server.url)
        server.files[sums] = (
            f"{hashlib.sha256(body).hexdigest()}  {place.rpartition('/')[2]}\n".encode()
        )


def archive(member: str, body: bytes) -> bytes:
    """A compressed archive with one file in it."""
    inner = io.BytesIO()
    with tarfile.open(fileobj=inner, mode="w:gz", compresslevel=1) as tar:
        info = tarfile.TarInfo(member)
        info.size = len(body)
        tar.addfile(info, io.BytesIO(body))
    return inner.getvalue()
