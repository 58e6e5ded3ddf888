"""The command that a pod's agent gets for each kind of target, and how its output is interpreted.

The agent's ``/dial`` (`pytest_k8sha.experiments.connections.probing.agnhost`) can only send an HTTP request or a
datagram. So a TCP port gets an HTTP request too: any response, or any end of the connection, shows that it was open
(``test/images/agnhost/netexec/netexec.go``, and the errors of Go's ``net/http``). A name server gets its query as a
datagram. The response comes back as JSON, which hides bytes that are not UTF-8.

``no-snat-test-proxy``, from the same image, sends HTTP or HTTPS requests and reports the status (`RelayedHttpRequest`).
It reuses connections, which a probe must not do, so it is only for single requests.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Protocol
from urllib.parse import quote

from pytest_k8sha.experiments.connections.probing.agnhost import REFUSED, SILENT, dial
from pytest_k8sha.experiments.probes.clients.protocols import (
    NONCE,
    DnsClient,
    HttpClient,
    Result,
    refusal,
)
from pytest_k8sha.experiments.probes.sample import RequestOutcome

OPENED = ("EOF", "read tcp ", "write tcp ", "transport connection broken")
"""Errors of the agent's client that show that a connection was open, and ended immediately or without HTTP."""

HIDDEN = b"\xff"
"""Stands for a byte that the agent hides. It never occurs in our queries."""

HOPS = 9
"""Redirects that `RelayedHttpRequest` follows before it reaches its target. Go stops after ten requests, so a redirect
by the target itself is an error, as it is for a probe from this machine."""

TARGET_ERRORS = (
    "no such host",
    "server misbehaving",
    "tls: ",
    "x509: ",
    "TLS handshake timeout",
    "HTTP response to HTTPS client",
    "stopped after 10 redirects",
)
"""Errors of Go's client that indicate a bad name, certificate or server."""

UNSIGNED = "its certificate was not verified: the probe image does not trust its issuer, and no `ca` is declared"


class AgnhostRequest(Protocol):
    """One kind of target of the agent: `HttpRequest` for HTTP, `TcpRequest` for TCP, and `DnsRequest` for DNS."""

    silence: str
    """What a timeout may mean, other than that nothing listens."""

    def errand(self, nonce: str) -> str:
        """Returns the URL path of the command to the agent."""

    def heard(self, nonce: str, responses: Sequence[str], errors: Sequence[str]) -> Result:
        """Returns the result, from the agent's responses and errors."""


class HttpRequest(HttpClient):
    """An HTTP request. The agent reports the response's body, but not its status."""

    silence = ""

    def errand(self, nonce: str) -> str:
        order = self._order
        path = order["path"].replace(NONCE, nonce)[1:] or "?"  # the agent refuses an empty one
        return dial(order["host"], order["port"], "http", path.encode())

    def heard(self, nonce: str, responses: Sequence[str], errors: Sequence[str]) -> Result:
        if responses:
            return self._judge(nonce, 200, {}, responses[0])
        return _failed(errors[0] if errors else "an empty answer")


class RelayedHttpRequest(HttpClient):
    """An HTTP or HTTPS request whose status is reported. ``no-snat-test-proxy`` prefixes each URL with ``http://``, so
    it is redirected to the target by the agent in its own pod, on the port ``agent``.

    It trusts the CA certificates in ``SSL_CERT_FILE``, or else those of the image.
    """

    def errand(self, nonce: str) -> str:
        """Returns the URL path of the command to the proxy."""
        order = self._order
        url = f"{order['kind']}://{order['host_header']}{order['path']}".replace(NONCE, nonce)
        for _ in range(HOPS):
            url = f"http://127.0.0.1:{order['agent']}/redirect?location={quote(url, safe='')}"
        # The proxy's own suffix lands after the #, and is not sent.
        return f"/checknosnat?target={quote(url.removeprefix('http://') + '#', safe='')}"

    def heard(self, nonce: str, status: int, body: str) -> Result:
        """Returns the result, from the proxy's response."""
        match = re.match(
            r'error (?:querying|reading body of response from) "[^"]*", err: (.*)', body, re.DOTALL
        )
        if status != 500 or not match:
            return self._judge(nonce, status, {}, body)

        result = _failed(match[1])
        if "unknown authority" in match[1] and not self._order["ca"]:
            return Result(RequestOutcome.MISSED, detail=UNSIGNED)
        if (
            result.outcome is RequestOutcome.WRONG
        ):  # any other error is the pod's own, as for a `TcpRequest`
            result.outcome = (
                RequestOutcome.ERROR
                if any(phrase in match[1] for phrase in TARGET_ERRORS)
                else RequestOutcome.MISSED
            )
        return result


class TcpRequest:
    """A TCP connection."""

    silence = "no connection, or one on which the server sent nothing: a pod cannot tell them apart"

    def __init__(self, order: Mapping[str, Any]) -> None:
        self._host = order["host"]
        self._port = order["port"]

    def errand(self, nonce: str) -> str:
        return dial(self._host, self._port, "http", nonce.encode())

    def heard(self, nonce: str, responses: Sequence[str], errors: Sequence[str]) -> Result:  # noqa: ARG002
        if not errors:  # a response, even if empty
            return Result(RequestOutcome.OK)

        # Go's client reports, for example: Get "http://10.0.0.1:5432/NONCE": EOF
        match = re.match(rf'Get "http://[^/"]+/{nonce}": (.*)', errors[0], re.DOTALL)
        # An error about another URL: the port responded with a redirect, so it is open.
        if not match and errors[0].startswith('Get "'):
            return Result(RequestOutcome.OK)

        why = match[1] if match else errors[0]
        if not why.startswith("dial ") and any(phrase in why for phrase in OPENED):
            return Result(RequestOutcome.OK)

        result = _failed(why)
        if result.outcome is RequestOutcome.TIMEOUT:
            return Result(RequestOutcome.TIMEOUT, detail=self.silence)
        if result.outcome is not RequestOutcome.WRONG:
            return result

        # Any other error is the pod's own, such as a lack of free ports.
        return Result(RequestOutcome.MISSED, detail=result.detail)


class DnsRequest(DnsClient):
    """A DNS query. The response is visible except for the hidden bytes."""

    silence = ""

    def errand(self, nonce: str) -> str:
        return dial(self._address.host, self._address.port, "udp", self._asked(nonce[:2].encode()))

    def heard(self, nonce: str, responses: Sequence[str], errors: Sequence[str]) -> Result:
        if not responses:
            return _failed(errors[0] if errors else "an empty answer")

        data = b"".join(HIDDEN if char == "\ufffd" else char.encode() for char in responses[0])
        if not self._is_mine(data, nonce[:2].encode()):
            return Result(RequestOutcome.WRONG, detail="a response to another query")
        # The response code is hidden if the server offers recursion. A response with an address has no error code.
        response_code = data[3] & 0x0F
        if data[3:4] != HIDDEN and response_code:
            return refusal(response_code)

        try:
            addresses = list(self._addresses(data))
        except IndexError, ValueError:  # the length of a record may be hidden
            return Result(
                RequestOutcome.MISSED, detail="the pod's agent does not show enough of the answer"
            )

        if addresses:
            return Result(RequestOutcome.OK)

        return Result(RequestOutcome.WRONG, detail="no address")


KINDS: Mapping[str, type[HttpRequest | TcpRequest | DnsRequest]] = {
    "http": HttpRequest,
    "tcp": TcpRequest,
    "dns": DnsRequest,
}
"""The request type for each URL scheme."""


def _failed(text: str) -> Result:
    """Classifies an error message of the agent's client. The outcome of an unknown one is ``WRONG``."""
    outcome = RequestOutcome.WRONG
    if any(phrase in text for phrase in SILENT):
        outcome = RequestOutcome.TIMEOUT
    elif any(phrase in text for phrase in REFUSED):
        outcome = RequestOutcome.REFUSED
    elif "EOF" in text or "connection reset" in text:
        outcome = RequestOutcome.RESET

    return Result(outcome, detail=f"in the pod: {text}"[-200:])
