"""An S3 endpoint on the loopback interface, from which the local Velero server restores one backup.

Velero uploads the log and the results of each restore, even to a storage location with ``accessMode: ReadOnly``, and
reads them back. This endpoint keeps them in memory, so Velero needs no access to the user's store.
"""

from __future__ import annotations

import os
import secrets
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit
from xml.sax.saxutils import escape

from pytest_k8sha.experiments.backups.buckets import opened
from pytest_k8sha.experiments.backups.plan import ObjectStorePlan

_BUCKET = "backup"


class PrivateStore(ThreadingHTTPServer):
    """Serves ``files``, by their keys, to clients that have its access key."""

    def __init__(self, files: dict[str, bytes]) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.files = files
        # The backup holds Secrets, and other users of this machine can connect to the port.
        self.access_key = secrets.token_hex(20)

    @property
    def plan(self) -> ObjectStorePlan:
        """The address of the store."""
        endpoint = f"http://127.0.0.1:{self.server_port}"
        return ObjectStorePlan(name=_BUCKET, bucket=_BUCKET, endpoint=endpoint, region="us-east-1")

    @property
    def environment(self) -> dict[str, str]:
        """The environment of this process, with the store's credentials instead of the user's."""
        inherited = {k: value for k, value in os.environ.items() if not k.startswith("AWS_")}
        return inherited | {
            "AWS_ACCESS_KEY_ID": self.access_key,
            "AWS_SECRET_ACCESS_KEY": self.access_key,
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
            "AWS_EC2_METADATA_DISABLED": "true",
        }


@contextmanager
def serving(store: ObjectStorePlan, backup: str) -> Iterator[PrivateStore]:
    """Downloads the files of a backup, and serves them during the block. Raises `Inconclusive` if that fails."""
    with PrivateStore(_download(store, backup)) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True)
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()


def _download(store: ObjectStorePlan, backup: str) -> dict[str, bytes]:
    root = store.prefix.strip("/")
    files = {}
    # As in `archive.read`, the prefix may point directly at `backups/`.
    for folder in (f"{root}/backups/{backup}/", f"{root}/{backup}/"):
        prefix = folder.lstrip("/")
        bucket = opened(store.model_copy(update={"prefix": prefix}))
        for item in bucket.items():
            files[f"backups/{backup}/{item.key.removeprefix(prefix)}"] = bucket.get(item.key)
        if files:
            break
    return files


class _Handler(BaseHTTPRequestHandler):
    """Implements the requests of Velero's plugin for AWS: list, head, get, put and delete."""

    server: PrivateStore
    timeout = 60

    def _handle(self) -> None:
        status, body = self._response()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_DELETE = _handle  # noqa: N815 - the names that http.server looks for

    def _response(self) -> tuple[HTTPStatus, bytes]:
        credential = self.headers.get("Authorization", "").partition("Credential=")[2]
        access_key = credential.partition("/")[0]
        if not secrets.compare_digest(access_key.encode(), self.server.access_key.encode()):
            return HTTPStatus.FORBIDDEN, b"<Error><Code>AccessDenied</Code></Error>"

        files = self.server.files
        url = urlsplit(self.path)
        key = unquote(url.path).removeprefix(f"/{_BUCKET}").removeprefix("/")
        if not key:
            query = dict(parse_qsl(url.query))
            return HTTPStatus.OK, self._listing(query.get("prefix", ""), query.get("delimiter", ""))

        if self.command == "PUT":
            files[key] = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            return HTTPStatus.OK, b""
        if self.command == "DELETE":
            files.pop(key, None)
            return HTTPStatus.NO_CONTENT, b""
        if key in files:
            return HTTPStatus.OK, files[key]
        return HTTPStatus.NOT_FOUND, b"<Error><Code>NoSuchKey</Code></Error>"

    def _listing(self, prefix: str, delimiter: str) -> bytes:
        entries = set()
        for key in list(self.server.files):
            if not key.startswith(prefix):
                continue

            name = key.removeprefix(prefix)
            if delimiter and delimiter in name:
                folder = prefix + name.partition(delimiter)[0] + delimiter
                entries.add(f"<CommonPrefixes><Prefix>{escape(folder)}</Prefix></CommonPrefixes>")
            else:
                entries.add(f"<Contents><Key>{escape(key)}</Key></Contents>")

        content = "<IsTruncated>false</IsTruncated>" + "".join(sorted(entries))
        return f"<ListBucketResult>{content}</ListBucketResult>".encode()

    def log_message(self, *args: Any) -> None:
        """Disables the access log."""
