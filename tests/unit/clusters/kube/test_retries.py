"""Retries of read-only runs, and the lists that such a run keeps."""

from __future__ import annotations

import json
from contextlib import suppress

import pytest

from pytest_k8sha.clusters.kube.listing.list_cache import Compactor
from pytest_k8sha.clusters.kube.transport import retries as module
from pytest_k8sha.clusters.kube.transport.retries import Retries
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, RequestError, TransportError

TIMEOUT = TransportError("timeout", method="GET", path="/", cause="no answer")


def status(code: int, retry_after: float | None = None) -> ApiError:
    return ApiError(code, method="GET", path="/", retry_after=retry_after)


def enabled() -> Retries:
    retries = Retries()
    retries.enabled = True
    return retries


def attempts(
    retries: Retries, error: Exception, path: str = "/api/v1/pods", method: str = "GET"
) -> int:
    sent = []

    def request() -> None:
        sent.append(path)
        raise error

    with suppress(RequestError):
        retries.send(method, path, request)
    return len(sent)


def test_only_a_busy_server_is_asked_again(monkeypatch: pytest.MonkeyPatch) -> None:
    """After its Retry-After. A denial, a time-out, a health endpoint and each request of other runs are sent once."""
    pauses: list[float] = []
    monkeypatch.setattr(clock, "pause", pauses.append)
    assert (attempts(enabled(), status(429, 1)), pauses) == (4, [1, 1, 2])
    assert {attempts(enabled(), error) for error in (status(403), status(429, 3600), TIMEOUT)} == {
        1
    }
    assert attempts(enabled(), status(500), "/readyz") == attempts(Retries(), status(500)) == 1
    assert attempts(enabled(), status(500), method="POST") == 1


def test_a_group_that_hangs_is_left_alone_and_others_are_not(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """For a while."""
    retries, metrics = enabled(), "/apis/metrics.k8s.io/v1beta1/pods"
    assert sum(attempts(retries, TIMEOUT, metrics) for _ in range(100)) == 3
    assert retries.server_down
    assert attempts(retries, status(404)) == 1
    assert not retries.server_down
    later = clock.now() + module.REST
    monkeypatch.setattr(clock, "now", lambda: later)
    assert attempts(retries, TIMEOUT, metrics) == 1


def test_shared_parts_change_no_value() -> None:
    """Python takes 1, 1.0 and True for equal; JSON does not."""
    text = json.dumps(
        [
            {"name": n, "spec": {"ports": [80], "value": [1, True, 1.0, "1"][n % 4]}}
            for n in range(200)
        ]
    )
    page = json.loads(text)
    Compactor()(page)
    assert json.dumps(page) == text
    assert page[0]["spec"]["ports"] is page[1]["spec"]["ports"]


def test_a_list_waits_for_the_cache_of_a_new_kind(monkeypatch: pytest.MonkeyPatch) -> None:
    """In every run, but not forever. A write and a 429 of API Priority and Fairness are still sent once."""
    elapsed = [clock.now()]
    monkeypatch.setattr(clock, "now", lambda: sum(elapsed))
    monkeypatch.setattr(clock, "pause", elapsed.append)
    filling = ApiError(429, method="GET", path="/", details={"retryAfterSeconds": 1})
    errors = [filling, filling]

    def request() -> str:
        if errors:
            raise errors.pop()
        return "listed"

    assert Retries().send("GET", "/apis/example.com/v1/banners", request) == "listed"
    assert 50 < attempts(Retries(), filling) < 200
    assert attempts(Retries(), filling, method="POST") == attempts(Retries(), status(429, 1)) == 1
