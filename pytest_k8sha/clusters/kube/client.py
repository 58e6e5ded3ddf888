"""The only module that sends requests to Kubernetes: raw JSON over urllib3.

The typed models of ``kubernetes`` are never used: they cost seconds on large lists and refuse what real servers send.
Retries are off (but see `retries`), since one would turn an outage into a success.
"""

from __future__ import annotations

import json
import ssl
import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlencode

import urllib3

from pytest_k8sha import __version__
from pytest_k8sha.clusters.kube.discovery import TIMEOUT, Discovery
from pytest_k8sha.clusters.kube.listing import failed_lists
from pytest_k8sha.clusters.kube.resources import Resource
from pytest_k8sha.clusters.kube.transport import responses
from pytest_k8sha.clusters.kube.transport.connection import Connection, private_file
from pytest_k8sha.clusters.kube.transport.responses import ApiResponse
from pytest_k8sha.clusters.kube.transport.retries import Retries
from pytest_k8sha.core.errors import ApiError, Inconclusive, TransportError

if TYPE_CHECKING:
    from kubernetes.client import ApiClient

    from pytest_k8sha.clusters.kube.auth.credential_source import Credential
    from pytest_k8sha.core.safety.guard import Guard


__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here


CONNECT_TIMEOUT = 5.0
_JSON = "application/json"


class _Lease:
    """A connection for the lifetime of a thread."""

    def __init__(self, connection: Connection, idle: deque[Connection]) -> None:
        self.connection = connection
        self._idle = idle

    def __del__(self) -> None:
        self._idle.append(self.connection)


class Client:
    """Requests to one cluster as one identity. Usable from several threads; each has connections of its own.

    ``make`` builds a `Connection`; ``private`` is a folder (0700) for keys that must be files;
    ``headers`` are added to each request. The kubeconfig's impersonation applies unless they impersonate another user.
    """

    def __init__(
        self,
        make: Callable[[], Connection],
        *,
        guard: Guard,
        private: Path,
        headers: Mapping[str, str] | Sequence[tuple[str, str]] | None = None,
        who: str = "",
        discovery: Discovery | None = None,
    ) -> None:
        self._make = make
        self._local = threading.local()
        self._idle: deque[Connection] = deque()
        self.guard = guard
        self._private = private
        # Not a plain mapping: a header such as Impersonate-Group may be given several times.
        self._headers = urllib3.HTTPHeaderDict(headers or {})
        if not self.impersonates:
            self._headers.extend(getattr(make, "impersonation", ()))

        self._headers.setdefault("User-Agent", f"pytest-k8sha/{__version__} (run {guard.run.id})")
        self._encoded_headers = urllib3.HTTPHeaderDict(
            (name, _in_utf8(text)) for name, text in self._headers.items()
        )
        self.who = who
        self.retries = Retries()
        self.failed_lists: dict[str, str] = {}
        self._discovery = discovery
        if guard.look is None:
            guard.look = self.look

    @property
    def discovery(self) -> Discovery:
        """The API resources of the server, read once and shared by all identities."""
        if self._discovery is None:
            self._discovery = Discovery(self)
        return self._discovery

    @property
    def api_client(self) -> ApiClient:
        """This thread's client of the package ``kubernetes``."""
        connection, _ = self._connection_and_credential()
        return connection.api_client

    def _connect(self) -> Connection:
        connection = self._make()
        connection.set_up_tls(connection.pools)
        return connection

    @property
    def _lease(self) -> _Lease:
        """This thread's connection. A thread that ends leaves it, with its open socket, to a later
        one.
        """
        if not hasattr(self._local, "lease"):
            try:
                connection = self._idle.pop()
            except IndexError:
                connection = self._connect()
            self._local.lease = _Lease(connection, self._idle)

        lease: _Lease = self._local.lease
        return lease

    def _connection_and_credential(self) -> tuple[Connection, Credential]:
        """Returns this thread's connection, and the current credential."""
        lease = self._lease
        credential = lease.connection.source.credential()
        if credential.certificate != lease.connection.certificate:
            lease.connection = self._connect()  # the open sockets use an expired certificate
        return lease.connection, credential

    @property
    def impersonates(self) -> bool:
        """Whether this identity acts as another user."""
        return any(name.lower().startswith("impersonate-") for name in self._headers)

    @property
    def server(self) -> str:
        """The URL of the API server."""
        return self._lease.connection.host

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        body: Any = None,
        content_type: str | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: float = TIMEOUT,
    ) -> Any:
        """Sends one request, which only `Retries` repeats, and returns the parsed JSON, or else the text.

        Raises `ApiError` for a status of 400 or more, `TransportError` when no usable answer came, and `ImpactRefused`
        when the request is above the cluster's ceiling.
        """
        # On a copy, the guard refuses a list that its source refused.
        with failed_lists.noted(self.failed_lists, method, path):
            ticket = self.guard.admit(method, path, query, body, self.who)

        def send() -> Any:
            response = self._send(
                method, path, query, ticket.body, content_type, headers, timeout, stream=False
            )
            return responses.decoded(method, path, response, self._lease.connection.login_remedy)

        try:
            # A request with its own timeout, such as that of a probe, is not retried.
            with failed_lists.noted(self.failed_lists, method, path):
                answer = self.retries.send(method, path, send) if timeout == TIMEOUT else send()
        except ApiError as error:
            # A 5xx may come after the object was stored; only a rejection proves that nothing was created.
            self.guard.settle(ticket, method, path, None, refused=400 <= error.status < 500)
            raise

        self.guard.settle(ticket, method, path, answer, refused=False)
        return answer

    def get(self, path: str, **query: Any) -> Any:
        """Sends a GET, and returns the parsed JSON, or else the text."""
        return self.request("GET", path, query=query or None)

    def answer(
        self, path: str, *, query: Mapping[str, Any] | None = None, timeout: float = TIMEOUT
    ) -> ApiResponse:
        """Sends one GET and returns the response with its headers, whatever the status.

        Raises `TransportError` when no usable answer came, and `ImpactRefused`.
        """
        self.guard.admit("GET", path, query, None)
        response = self._send("GET", path, query, None, None, None, timeout, stream=False)
        try:
            body = responses.decoded("GET", path, response, self._lease.connection.login_remedy)
        except ApiError as error:
            body = {"reason": error.reason, "message": error.message}

        self.guard.learn_secrets(path, body)
        headers = {name.lower(): text for name, text in response.headers.items()}
        return ApiResponse(response.status, headers, body)

    def stream(
        self, path: str, *, query: Mapping[str, Any], timeout: float = TIMEOUT
    ) -> Iterator[bytes]:
        """Yields the lines of a streaming GET, such as a watch. ``timeout`` is the idle timeout."""
        self.guard.admit("GET", path, query, None)
        response = self._send("GET", path, query, None, None, None, timeout, stream=True)
        if response.status >= 400:
            responses.decoded("GET", path, response, self._lease.connection.login_remedy)

        rest = b""
        try:
            for chunk in chunks_of(response, path):
                *lines, rest = (rest + chunk).split(b"\n")
                for line in filter(None, lines):
                    self.guard.learn_secrets(path, line)
                    yield line
        finally:
            response.close()

        if rest.strip():
            raise TransportError(
                "truncated", method="GET", path=path, cause="the last event is truncated"
            )

    def relay(
        self, method: str, path: str, *, body: Any, content_type: str, **sent: Any
    ) -> urllib3.BaseHTTPResponse:
        """Sends another program's request, checked, labelled and journalled like ours. ``sent`` has ``query``,
        ``headers``, ``timeout`` and ``encode``, which serializes the checked body. The response to a GET is a stream.
        Raises `TransportError` and `ImpactRefused`."""
        query = sent["query"]
        ticket = self.guard.admit(method, path, query, body)
        reads = method == "GET"
        data = sent["encode"](ticket.body)
        response = self._send(
            method, path, query, data, content_type, sent["headers"], sent["timeout"], stream=reads
        )
        if not reads:
            is_json = "json" in response.headers.get("Content-Type", "")
            answer = json.loads(response.data) if is_json and response.data else None
            self.guard.settle(ticket, method, path, answer, refused=400 <= response.status < 500)
        return response

    def socket(self, path: str, *, query: Mapping[str, Any], timeout: float) -> Any:
        """Opens a WebSocket to a subresource such as ``exec``.

        Raises `ApiError` if the server rejects the upgrade, and `TransportError` if there is no response.
        """
        if self.impersonates:
            problem = f"{path} cannot be opened as {self.who}: impersonation is not supported for WebSockets"
            raise Inconclusive(problem, remedy="use the identity's own certificate or token")

        self.guard.admit("GET", path, query, None)
        configuration = self.api_client.configuration  # loads the library, in one thread at a time
        from kubernetes.stream.ws_client import get_websocket_url
        from websocket import WebSocketBadStatusException, WebSocketException

        from pytest_k8sha.clusters.kube.streaming.stream import Stream

        headers = {}
        for setting in configuration.auth_settings().values():
            if setting.get("value"):
                headers[setting["key"]] = setting["value"]

        url = get_websocket_url(configuration.host.rstrip("/") + path, _flattened(query))  # type: ignore[no-untyped-call]
        try:
            opened = Stream(configuration, url, headers, capture_all=False, binary=True)  # type: ignore[no-untyped-call]
        except WebSocketBadStatusException as error:
            status = responses.status_object(error.resp_body)
            raise ApiError(
                error.status_code,
                method="GET",
                path=path,
                reason=status.get("reason", ""),
                message=status.get("message", ""),
                login_remedy=self._lease.connection.login_remedy,
            ) from error
        except (WebSocketException, OSError) as error:
            raise _transport(error, "GET", path) from error

        opened.sock.settimeout(timeout)
        return opened

    def resource(self, api_version: str, kind: str) -> Resource:
        """The operations on one kind, as the server's discovery describes it."""
        return Resource(self, self.discovery.find(api_version, kind))

    def impersonate(self, user: str, groups: tuple[str, ...] = ()) -> Client:
        """The same connection, acting as another user; the server must allow this identity to impersonate."""
        headers = urllib3.HTTPHeaderDict(
            (name, value)
            for name, value in self._headers.items()
            if not name.lower().startswith("impersonate-")
        )
        if user:
            headers["Impersonate-User"] = user

        for group in groups:
            headers.add("Impersonate-Group", group)

        other = self._derive(self._make, headers, who=user)
        # Impersonation is only headers, so both clients share their connections.
        vars(other).update(_local=self._local, _idle=self._idle, retries=self.retries)
        return other

    def with_token(self, token: str, *, who: str) -> Client:
        """The same server with a bearer token instead of this identity's credentials."""
        self.guard.run.secrets.add(token)
        return self._with_credentials(who, authorization=f"Bearer {token}")

    def with_certificate(self, certificate: str, key: str, *, who: str) -> Client:
        """The same server with a client certificate (both PEM). They are kept in the run's private folder."""
        self.guard.run.secrets.add(key)
        cert_file = private_file(self._private, certificate.encode())
        key_file = private_file(self._private, key.encode())
        return self._with_credentials(who, cert_file=cert_file, key_file=key_file)

    def anonymous(self) -> Client:
        """The same server without any credentials."""
        return self._with_credentials("system:anonymous")

    def at(self, url: str, *, server_name: str = "") -> Client:
        """The same identity, speaking to one API server directly and not through the stable address.

        ``url`` is its scheme, host and port. ``server_name`` is the name that its certificate is checked for, where
        that is not the host of ``url``.
        """
        return self._derive(
            lambda: self._connect().at(url, server_name), self._headers, who=self.who
        )

    def _derive(
        self, make: Callable[[], Connection], headers: Mapping[str, str] | None, *, who: str
    ) -> Client:
        """Returns another client that shares this one's guard and discovery."""
        return Client(
            make,
            guard=self.guard,
            private=self._private,
            headers=headers,
            who=who,
            discovery=self.discovery,
        )

    def _with_credentials(self, identity: str, **credentials: str) -> Client:
        return self._derive(
            lambda: self._lease.connection.with_credentials(**credentials), None, who=identity
        )

    def look(self, namespace: str) -> Mapping[str, Any] | None:
        """Returns a namespace; None if it does not exist or may not be read.

        Any other error leaves its owner unknown, and is raised: `ApiError`, `TransportError`.
        """
        with ApiError.suppress(403, 404):
            namespace_object: Mapping[str, Any] = self.get(f"/api/v1/namespaces/{namespace}")
            return namespace_object
        return None

    def _send(
        self,
        method: str,
        path: str,
        query: Mapping[str, Any] | None,
        body: Any,
        content_type: str | None,
        headers: Mapping[str, str] | None,
        timeout: float,
        *,
        stream: bool,
    ) -> urllib3.BaseHTTPResponse:
        """Sends one request that the guard has admitted, and returns the response whatever its status."""
        connection, credential = self._connection_and_credential()
        all_headers = self._request_headers(credential, headers or {})
        # The API server compresses large responses. A service behind its proxy gets only the caller's headers.
        is_api_read = method == "GET" and not stream and "proxy" not in path.split("/")
        if is_api_read and connection.compression:
            all_headers.setdefault("Accept-Encoding", "gzip")

        data = None
        if body is not None:
            default_type = "application/merge-patch+json" if method == "PATCH" else _JSON
            all_headers["Content-Type"] = content_type or default_type
            data = body if isinstance(body, bytes) else json.dumps(body).encode()

        try:
            pool, prefix = connection.route
            response = pool.urlopen(
                method.upper(),
                prefix + path + _query_string(query or {}),
                body=data,
                headers=all_headers,
                timeout=urllib3.Timeout(connect=min(CONNECT_TIMEOUT, timeout), read=timeout),
                retries=False,
                redirect=False,
                preload_content=not stream,
            )
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise _transport(error, method, path) from error

        if response.status == 401:
            connection.source.reject(credential)
        return response

    def _request_headers(
        self, credential: Credential, extra: Mapping[str, str]
    ) -> urllib3.HTTPHeaderDict:
        headers = self._encoded_headers.copy()
        headers["Accept"] = _JSON
        if credential.authorization:
            headers["Authorization"] = _in_utf8(credential.authorization)
        for name, value in extra.items():
            headers[name] = _in_utf8(value)
        return headers


def _query_string(query: Mapping[str, Any]) -> str:
    """Returns ``?key=value&…`` without the values that are None; empty if none is left."""
    pairs = []
    for key, value in query.items():
        if isinstance(value, bool):
            pairs.append((key, str(value).lower()))
        elif value is not None:
            pairs.append((key, value))

    return f"?{urlencode(pairs, doseq=True)}" if pairs else ""


def _flattened(query: Mapping[str, Any]) -> list[tuple[str, Any]]:
    """Returns the parameters as pairs, with one pair for each item of a list."""
    pairs = []
    for key, value in query.items():
        if isinstance(value, list):
            pairs += [(key, item) for item in value]
        else:
            pairs.append((key, value))
    return pairs


def _in_utf8(value: str) -> str:
    """Re-encodes a header value so that ``http.client``, which writes Latin-1, sends the UTF-8 that servers expect."""
    return value.encode().decode("latin-1")


def chunks_of(response: urllib3.BaseHTTPResponse, path: str) -> Iterator[bytes]:
    """Yields the body of a GET as it arrives. Raises `TransportError` if it is cut off."""
    try:
        yield from response.stream(amt=None)
    except (urllib3.exceptions.HTTPError, OSError) as error:
        raise _transport(error, "GET", path) from error


def _transport(error: Exception, method: str, path: str) -> TransportError:
    """Classifies a urllib3 or socket error as a kind of `TransportError`."""
    errors = urllib3.exceptions
    text = str(error)
    cause = error.args[-1] if error.args else None
    kind = "other"
    if isinstance(error, (errors.SSLError, ssl.SSLError)):
        kind = "tls"
    elif isinstance(error, (errors.NewConnectionError, ConnectionRefusedError)):
        kind = "refused"  # before the time-outs: urllib3 derives this error from theirs
    elif isinstance(error, (errors.ConnectTimeoutError, errors.ReadTimeoutError, TimeoutError)):
        kind = "timeout"
    elif isinstance(error, errors.IncompleteRead) or "IncompleteRead" in text:
        kind = "truncated"
    elif isinstance(error, (errors.ProtocolError, ConnectionError)) or isinstance(
        cause, ConnectionError
    ):
        kind = "reset"

    return TransportError(kind, method=method, path=path, cause=text)
