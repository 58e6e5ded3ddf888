"""An image registry on loopback that requires bearer tokens. The tag of an image selects the response."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

LOGIN = "dXNlcjpleGFtcGxl"


class Registry(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.host = self.token_host = f"127.0.0.1:{self.server_port}"
        self.requests: list[str] = []


class _Handler(BaseHTTPRequestHandler):
    server: Registry

    def do_GET(self) -> None:
        self.server.requests.append(self.path)
        status, headers, body = self._response()
        self.send_response(status)
        for header in headers.items():
            self.send_header(*header)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(json.dumps(body).encode())

    def do_HEAD(self) -> None:
        self.do_GET()

    def _response(self) -> tuple[int, dict[str, str], object]:
        url, authorization = urlsplit(self.path), self.headers["Authorization"]
        if url.path == "/token":
            scope = parse_qs(url.query)["scope"][0]
            allowed = "private" not in scope or authorization == f"Basic {LOGIN}"
            return 200, {}, {"token": scope if allowed else "anonymous"}
        repository, _, tag = url.path.removeprefix("/v2/").partition("/manifests/")
        if authorization != f"Bearer repository:{repository}:pull":
            return (
                401,
                {
                    "WWW-Authenticate": f'Bearer realm="http://{self.server.token_host}/token",service="test"'
                },
                {},
            )
        if tag.startswith("status-"):
            return int(tag[-3:]), {}, "a page of a proxy"
        if tag == "1":
            return 200, {"Content-Type": "application/vnd.oci.image.index.v1+json"}, {}
        return (
            404,
            {},
            {"errors": [{"code": "NAME_UNKNOWN" if tag == "hidden" else "MANIFEST_UNKNOWN"}]},
        )

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def serving() -> Iterator[Registry]:
    with Registry() as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
