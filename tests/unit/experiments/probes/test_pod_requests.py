"""Requests that a pod makes: what cannot be asked is refused, and the agent's words are sorted without guessing."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.kube.streaming.http_response import ResponseReader
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core.errors import NotEvaluated, UsageError
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.experiments.probes.clients.pod_client import PodProbeClient
from pytest_k8sha.experiments.probes.outage import Outage
from pytest_k8sha.experiments.probes.pod_target import inside
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample

RUN = Run("r-test", "test", 9_999_999_999)
POD = {"pod": "p", "namespace": "n", "agent": 8080, "rate": 10, "timeout": 1.0}


def cluster(tmp_path: Path, ceiling: Impact = Impact.EXERCISE) -> Cluster:
    """One that gets no requests."""
    state = ClusterState(
        name="east", provider="local", place=str(tmp_path), kubeconfig=str(tmp_path / "kubeconfig")
    )
    return Cluster(state, Registry().get("local"), run=RUN, private=tmp_path, ceiling=ceiling)


def test_what_a_pod_cannot_ask_is_refused(tmp_path: Path) -> None:
    """Each with its reason, before anything is made."""
    east = cluster(tmp_path)
    with pytest.raises(UsageError, match="cannot see the HTTP status"):
        inside(east, "http://web.shop.svc/")
    with pytest.raises(UsageError, match="does not support TLS"):
        inside(east, "https://web.shop.svc/", expect="welcome")
    for url in ("tcp://db.shop.svc:5432", "dns://10.96.0.10/web.shop.svc.cluster.local"):
        assert inside(east, url).describe()["kind"] == "pod"
        with pytest.raises(UsageError, match="only whether the request succeeded"):
            inside(east, url, expect="10.96.0.17")
    with pytest.raises(NotEvaluated, match="needs impact exercise"):
        inside(cluster(tmp_path, Impact.OBSERVE), "http://web.shop.svc/", expect="welcome")
    target = inside(east, "http://web.shop.svc/x?{nonce}")
    assert target.name == "http://web.shop.svc/x from a pod of east"


def _answer(body: str, status: str = "200 OK") -> bytes:
    return f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()


@pytest.mark.parametrize(
    ("answer", "outcome"),
    [
        (_answer(json.dumps({"responses": ["welcome"]})), RequestOutcome.OK),
        (_answer(json.dumps({"responses": ["sorry"]})), RequestOutcome.WRONG),
        (
            _answer(json.dumps({"errors": ["dial tcp 10.0.0.1:80: i/o timeout"]})),
            RequestOutcome.TIMEOUT,
        ),
        (
            _answer(json.dumps({"errors": ["dial tcp 10.0.0.1:80: connect: connection refused"]})),
            RequestOutcome.REFUSED,
        ),
        (
            _answer(json.dumps({"errors": ["read tcp: connection reset by peer"]})),
            RequestOutcome.RESET,
        ),
        (_answer("{}"), RequestOutcome.WRONG),
        (_answer("lookup web: no such host", "400 Bad Request"), RequestOutcome.ERROR),
        (_answer("no JSON"), RequestOutcome.MISSED),
    ],
)
def test_the_agents_words(
    answer: bytes, outcome: RequestOutcome, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What the service did, what its name did, and what was not observed."""
    monkeypatch.setattr(
        "pytest_k8sha.experiments.probes.clients.pod_client.client_of", lambda *_, **__: None
    )
    order: dict[str, Any] = inside(cluster(tmp_path), "http://web/", expect="welcome").describe()
    asker = PodProbeClient({**order, **POD})
    report = ResponseReader()
    report.feed(answer)
    assert asker._parse_report("nonce", report).outcome is outcome


def test_the_way_is_not_taken_for_the_service() -> None:
    """A latency that holds the way to a pod says how slow a service is at most, and nothing of the least."""
    samples = [Sample(k, k / 10, k / 10, k / 10 + 0.05, RequestOutcome.OK) for k in range(10)]
    assert Outage(samples, relayed=True).latency(0.5).lo == 0
    assert Outage(samples).latency(0.5).lo == pytest.approx(0.05)
