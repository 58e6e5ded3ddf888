"""The Lease of API servers that share a host name is judged, and the servers are named as skipped."""

from __future__ import annotations

import socket
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes.cluster_health import shared_hostname
from pytest_k8sha.experiments.probes.cluster_health.control_plane import Endpoint
from tests.unit.experiments.probes.test_control_plane import NOW, lease

MEMBERS = [Endpoint(f"10.0.0.{number}", 6443, f"https://member-{number}") for number in (1, 2, 3)]
GHOST = Endpoint("10.0.0.9", 6443, "https://ghost")


@pytest.fixture(autouse=True)
def _hostname(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "gethostname", lambda: "h")


def judged(servers: list[Endpoint], *leases: dict[str, Any]) -> Judge:
    judge = Judge()
    judge.add(shared_hostname.judge_identities(servers, MEMBERS, list(leases), NOW))
    return judge


@pytest.mark.parametrize("last_writer", ["", "10.0.0.1", "10.0.0.3"])
def test_one_fresh_lease_passes_with_any_last_writer(last_writer: str) -> None:
    """Since Kubernetes 1.36, the Lease names the address of its last writer."""
    judge = judged(MEMBERS, lease("shared", 3, last_writer))

    assert judge.count() == {Verdict.PASSED: 1, Verdict.NOT_EVALUATED: 3}


@pytest.mark.parametrize(
    ("servers", "leases", "code"),
    [
        (MEMBERS, [], "lease-count-mismatch"),
        (MEMBERS, [lease("shared", 90)], "lease-expired"),
        ([*MEMBERS, GHOST], [lease("shared", 3)], "lease-count-mismatch"),
        ([*MEMBERS, GHOST], [lease("shared", 3, "10.0.0.2")], "endpoint-without-lease"),
        (
            MEMBERS,
            [lease("shared", 3, "10.0.0.2"), lease("other", 3, "10.0.0.9")],
            "lease-without-endpoint",
        ),
    ],
)
def test_other_faults_still_fail(
    servers: list[Endpoint], leases: list[dict[str, Any]], code: str
) -> None:
    findings = judged(servers, *leases).findings

    assert code in {finding.code for finding in findings if finding.is_failed}


def test_a_host_name_that_is_no_label_value_explains_a_missing_lease(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(socket, "gethostname", lambda: "m" * 64)

    assert judged(MEMBERS).conclude()[0] is Verdict.NOT_EVALUATED


def test_the_servers_of_a_real_cluster_never_count_as_one() -> None:
    """Two real API servers with one host name are a fault, also if k8sha runs on that host."""
    cluster: Any = SimpleNamespace(
        capabilities=SimpleNamespace(known={}), provider=SimpleNamespace(name="context")
    )

    assert shared_hostname.servers_sharing(cluster, MEMBERS, [lease("shared", 3)]) == []
