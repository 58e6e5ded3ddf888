"""Detects with one test write whether the service of a failover plan accepts numbered writes."""

from __future__ import annotations

import json
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, K8shaError, WaitTimeout
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.failover.scenarios.service_writes import Book
from pytest_k8sha.experiments.probes.target import Target

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.failover.plan import Service

STARTUP_TIMEOUT = 30.0
"""Seconds to wait for the first response that is not a server error."""
_PAYLOAD = b"azhzaGE="
_REQUEST_TIMEOUT = 10.0


def missing_ledger(service: Service, cluster: ConnectedCluster) -> str:
    """Returns why the service gets only reads; empty if it has a ledger.

    The test write stays in the journal of ``cluster`` until it is deleted, or known not to be stored. Raises
    `Inconclusive` if the service does not respond, or lacks a ledger that the plan requires.
    """
    if service.ledger is False:
        return "the plan says service.ledger: false"

    book = Book(service.url, cluster)
    stored = False
    try:
        remedy = "start the service, or set service.ledger: false if it does not accept writes"
        status = first_answer("PUT", f"{book.url}/1", _PAYLOAD, remedy=remedy).status
        stored = status < 300
        reason = f"a PUT returned {status}"
        if stored:  # some servers answer every request with 200
            stored = _is_ledger(first_answer("GET", book.url, remedy=remedy))
            reason += ", and its record cannot be read"
    finally:
        with suppress(K8shaError):  # the end of the run tries again, and reports it
            if stored:
                book.delete()
            else:
                book.release()

    if service.ledger and not stored:
        remedy = "make service.url accept PUT URL/BOOK/NUMBER and GET URL/BOOK, or set service.ledger: false"
        raise Inconclusive(f"the plan says service.ledger: true, but {reason}", remedy=remedy)
    return "" if stored else reason


def first_answer(
    method: str, url: str, body: bytes | None = None, *, remedy: str
) -> http_request.Reply:
    """Retries a request until the response is not a temporary error. Raises `Inconclusive` on timeout."""

    def request() -> http_request.Reply:
        try:
            reply = http_request.ask(method, url, body, timeout=_REQUEST_TIMEOUT)
        except OSError as error:
            raise AssertionError(f"{type(error).__name__}: {error}") from error

        # 501 is a final answer: the server does not support the method.
        if reply.status in {408, 429} or (
            reply.status >= 500 and reply.status != HTTPStatus.NOT_IMPLEMENTED
        ):
            raise AssertionError(f"HTTP {reply.status}")
        return reply

    name = f"{method} {Target(url).name}"
    try:
        return eventually(request, what=f"an answer to {name}", timeout=STARTUP_TIMEOUT)
    except WaitTimeout as error:
        raise Inconclusive(
            f"{name} failed for {STARTUP_TIMEOUT:g} s: {error.last}", remedy=remedy
        ) from error


def _is_ledger(reply: http_request.Reply) -> bool:
    """Whether a response can be the test ledger. An empty or missing one counts, because the member that serves reads
    may lag or lose writes."""
    if reply.status != HTTPStatus.OK:
        return True
    try:
        return {str(number) for number in dict(json.loads(reply.body))} <= {"1"}
    except ValueError, TypeError:
        return False
