"""Sends HTTP requests from a pod, with the curl of the probe image.

The image's agent, which other probes use, cannot choose the method or add a header.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client

CONTAINER = "probe"
PATH = "/allowed"
TIMEOUT = 5
"""Seconds for one request."""

_TRAILER = "<k8sha %{http_code} %{exitcode} %{errormsg} k8sha>"
"""What curl prints after each response body, so that `parse` can tell the requests apart."""
_REPLY = re.compile(r"(.*?)<k8sha (\d+) (\d+) (.*?) k8sha>", re.DOTALL)
_CLOSED = frozenset({52, 55, 56})
"""The exit codes of curl for a connection that the peer accepted, and then closed or reset without a response."""


@dataclass(frozen=True)
class Reply:
    """The result of one request. ``status`` is 0 without a response; ``text`` is then the error instead of the body."""

    status: int
    text: str
    exit_code: int = 0

    @property
    def server(self) -> str:
        """The name of the pod that served the request; empty if none did."""
        if self.status == 200 and not self.exit_code:
            return self.text
        return ""

    @property
    def is_denied(self) -> bool:
        """Whether a proxy denied it. The trial's server never answers with these codes."""
        return self.status in {401, 403}

    @property
    def is_closed(self) -> bool:
        return not self.status and self.exit_code in _CLOSED

    def __str__(self) -> str:
        if self.server:
            return f"served by {self.server}"
        if self.status:
            return f"HTTP {self.status} {self.text[:100]}".strip()
        return self.text[:200]


def parse(output: str) -> list[Reply]:
    """Returns the reply to each request in the output of curl."""
    return [
        Reply(int(status), " ".join((error or body).split()), int(code))
        for body, status, code, error in _REPLY.findall(output)
    ]


def summary(replies: Iterable[Reply]) -> str:
    """Returns a text such as ``8 served by server-a, 2 HTTP 503``."""
    return ", ".join(f"{count} {text}" for text, count in Counter(map(str, replies)).most_common(3))


@dataclass(frozen=True)
class Caller:
    """A pod that sends requests to ``origin``, such as ``http://server.shop.svc:8080``."""

    client: Client
    namespace: str
    name: str
    origin: str

    def send(
        self, count: int = 1, *, method: str = "GET", path: str = PATH, token: str = ""
    ) -> list[Reply]:
        """Sends requests one after the other, each on a new connection. Stops after the first that gets no response."""
        command = commands.argv("curl --silent --fail-early --noproxy * --max-time {}", TIMEOUT)
        command += ["--request", method, "--header", "Connection: close", "--write-out", _TRAILER]
        command += ["--header", f"Authorization: Bearer {token}"] if token else []
        # curl expands the range, and sends no fragment.
        command.append(f"{self.origin}{path}#[1-{count}]")
        timeout = 60 + count / 2
        try:
            result = execute(
                self.client,
                self.name,
                self.namespace,
                command,
                container=CONTAINER,
                timeout=timeout,
            )
        except ApiError as error:
            if "executable file not found" not in str(error):
                raise
            remedy = "use the default probe image, or one with curl 7.75 or later"
            raise NotEvaluated("the probe image has no curl", remedy=remedy) from None

        replies = parse(result.stdout)
        if replies:
            return replies

        raise Inconclusive(
            f"curl in pod {self.name} reported no request: {result.stderr.strip()[-200:]}"
        )
