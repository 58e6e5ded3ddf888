"""A probe's target: an address, and what its response must contain."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar
from urllib.parse import SplitResult, parse_qs, urlsplit

from pytest_k8sha.core.errors import UsageError

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.sample import ProbeResponse, Sample

NONCE = "{nonce}"
"""A placeholder for a value unique to each request, in the URL, the headers, ``send`` and ``expect``."""

HEALTH_CHECK = "/grpc.health.v1.Health/Check"

_GRPC_METHOD = re.compile(r"/?[\w.]+/\w+", re.ASCII)
_MAX_GRPC_REQUEST = 16_000
"""Bytes. Such a request fits into one HTTP/2 frame."""

_SCHEMES = ("http", "https", "grpc", "grpcs", "tcp", "dns")
_PORTS = {"http": 80, "https": 443, "grpc": 80, "grpcs": 443, "dns": 53}
_INSTANCE = ("body", "header:NAME", "json:FIELD.FIELD")


@dataclass(frozen=True)
class Target:
    """What a probe requests, and which responses count as a success. ``url`` is ``http(s)://…``, ``tcp://HOST:PORT``,
    ``grpc(s)://HOST:PORT[/PACKAGE.SERVICE/METHOD]`` or ``dns://SERVER[:PORT]/NAME?type=A``.

    For example::

        target = Target("http://127.0.0.1:8080/healthz", headers={"Host": "shop.example.com"}, expect="ok")
        with availability(target) as probe:
            probe.await_baseline()

    A success is a response that has one of the ``status`` codes (HTTP) and contains ``expect``. `NONCE` in the URL, a
    header or ``send`` must be echoed, which exposes cached or misrouted responses. ``instance`` says where a response
    names its sender: ``body``, ``header:NAME`` or ``json:FIELD.FIELD``; a response without it is wrong. Alternatively,
    ``parse`` validates an HTTP response and returns the instance, or None if it is wrong.

    A gRPC call succeeds if its status is OK and its serialized response contains ``expect``. Without a method, the
    health service is called, and must report SERVING. ``headers`` are sent as metadata.

    A name is resolved once, when the probe starts: use ``dns://`` to probe names, and ``fresh`` for an HTTP service
    that fails over by DNS. ``ca`` is a file with the CA certificates of an ``https`` target; ``verify=False`` accepts
    any certificate. Raises `UsageError` for invalid values.

    The default ``status`` is 200. To tell clusters apart, put a cluster's id in ``expect``. A ``dns://`` target is
    resolved for each request, and needs an address in the response.
    """

    url: str
    method: str = "GET"
    headers: Mapping[str, str] = field(default_factory=dict)
    status: tuple[int, ...] = (200,)
    expect: str = ""
    instance: str = ""
    send: str = ""
    """The data to send to a ``tcp`` target after connecting. Without it, only the connection is tested."""
    ca: Path | None = None
    verify: bool = True
    parse: Callable[[ProbeResponse], str | None] | None = None
    fresh: bool = False
    keep_alive: bool = False
    """HTTP: all requests use the connection that the first one opened, and fail once it has closed. This measures how a
    fault affects existing connections. Responses must state their length."""

    blind_spot: str = ""
    """What may fail for users while this target succeeds, and how to detect it. If set, no error rate passes."""

    request: bytes = field(default=b"", kw_only=True, repr=False)
    """The serialized request message of a gRPC call. The default is a message in which no field is set."""

    relayed: ClassVar[bool] = False
    """Whether an agent sends the requests for the probe. Latencies then include the round trip to the agent."""

    def __post_init__(self) -> None:
        self.describe()  # raises for an invalid target

    @property
    def name(self) -> str:
        """The URL for display, without user, password and query, which may contain secrets."""
        parts = urlsplit(self.url)
        return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}{parts.path}"

    @contextmanager
    def opened(self, rate: float) -> Iterator[dict[str, Any]]:  # noqa: ARG002 - a target may need to prepare for it
        """Yields the configuration for the probe's process. Anything created for it is removed after the block."""
        yield self.describe()

    def lost_in_tunnel(self, samples: Sequence[Sample]) -> set[int]:  # noqa: ARG002 - this target has no tunnel
        """Returns the numbers of the failed requests that a tunnel to the target may have lost."""
        return set()

    def describe(self) -> dict[str, Any]:
        """Returns the target as plain data. Raises `UsageError` if it is invalid."""
        parts, port = self._parse()
        self._validate_options(parts.scheme)

        config = {
            "kind": parts.scheme,
            "name": self.name,
            "host": parts.hostname,
            "port": port,
            "expect": self.expect,
        }
        if parts.scheme == "tcp":
            return config | {"send": self.send}
        if parts.scheme == "dns":
            return config | self._dns_question(parts)
        if parts.scheme in {"grpc", "grpcs"}:
            return config | self._grpc_call(parts)
        return config | self._http_request(parts)

    def _parse(self) -> tuple[SplitResult, int]:
        try:
            parts = urlsplit(self.url)
            port = parts.port
        except ValueError as error:
            raise UsageError(
                f"the probe's target cannot be parsed ({error})", value=self.url
            ) from error

        if parts.scheme not in _SCHEMES:
            allowed = [f"{scheme}://…" for scheme in _SCHEMES]
            raise UsageError("unknown kind of probe target", value=self.url, allowed=allowed)
        if not parts.hostname:
            raise UsageError("the probe's target names no host", value=self.url)

        if port is None:
            port = _PORTS.get(parts.scheme)
        if not port:
            raise UsageError(
                "the probe's target names no port", value=self.url, remedy="tcp://HOST:PORT"
            )
        return parts, port

    def _validate_options(self, scheme: str) -> None:
        if self.ca and not self.ca.is_file():
            raise UsageError("the probe's CA file does not exist", value=str(self.ca))
        if self.keep_alive and scheme not in {"http", "https"}:
            raise UsageError(
                "only an HTTP connection can be kept open (keep_alive=True)", value=self.url
            )
        if self.request and scheme not in {"grpc", "grpcs"}:
            raise UsageError(
                "`request` applies to gRPC only", value=self.name, allowed=["grpc://…", "grpcs://…"]
            )

        if not self.instance or self.instance == "body":
            return
        if self.instance.partition(":")[0] not in {"header", "json"}:
            raise UsageError(
                "unknown source of the instance", value=self.instance, allowed=_INSTANCE
            )

    def _dns_question(self, parts: SplitResult) -> dict[str, Any]:
        name = parts.path.strip("/")
        if not name:
            raise UsageError(
                "a DNS target needs a name to look up", value=self.url, remedy="dns://SERVER/NAME"
            )
        if not _is_valid_dns_name(name):
            raise UsageError("this is not a valid DNS name", value=name)

        kind = parse_qs(parts.query).get("type", ["A"])[0].upper()
        if kind not in {"A", "AAAA"}:
            raise UsageError("unknown type of DNS record", value=kind, allowed=["A", "AAAA"])
        return {"question": name, "type": kind}

    def _grpc_call(self, parts: SplitResult) -> dict[str, Any]:
        method = parts.path.rstrip("/") or HEALTH_CHECK
        if parts.query or not _GRPC_METHOD.fullmatch(method):
            raise UsageError(
                "the path of a gRPC target must be a method, without a query",
                value=parts.path,
                remedy="write /PACKAGE.SERVICE/METHOD, or leave out the path to call the health service",
            )

        if not isinstance(self.request, bytes):
            raise UsageError(
                "the gRPC request must be bytes",
                value=type(self.request).__name__,
                remedy="pass request=message.SerializeToString()",
            )
        if len(self.request) > _MAX_GRPC_REQUEST:
            raise UsageError(
                "the gRPC request is too long",
                value=len(self.request),
                allowed=[f"up to {_MAX_GRPC_REQUEST} bytes"],
            )

        has_nonce = any(NONCE in str(text) for text in [self.expect, *self.headers.values()])
        if self.instance or self.parse or has_nonce:
            raise UsageError(
                f"a gRPC target does not support `instance`, `parse` or {NONCE}",
                value=self.name,
                remedy="check the response with expect=TEXT",
            )

        return self._http_request(parts) | {"path": method, "request": self.request.hex()}

    def _http_request(self, parts: SplitResult) -> dict[str, Any]:
        path = parts.path or "/"
        if parts.query:
            path = f"{path}?{parts.query}"

        return {
            "method": self.method,
            "path": path,
            "host_header": parts.netloc.rpartition("@")[2],
            "headers": dict(self.headers),
            "status": list(self.status),
            "instance": self.instance,
            "keep": self.parse is not None,
            "fresh": self.fresh,
            "held": self.keep_alive,
            "ca": str(self.ca) if self.ca else "",
            "verify": self.verify,
        }


def _is_valid_dns_name(name: str) -> bool:
    """Whether each part of a name has 1 to 63 bytes (RFC 1035, section 2.3.4)."""
    try:
        return all(label.encode("idna") for label in name.rstrip(".").split("."))
    except UnicodeError:
        return False
