"""The decisions of the trials for guest clusters, and the validation of their tenants."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, cast

import pytest

from pytest_k8sha.checks.tenancy.guest_clusters import guest_network, guest_pods
from pytest_k8sha.checks.tenancy.guest_clusters.pods import GuestPodOutcome, denial_in
from pytest_k8sha.checks.tenancy.provisioning.leftovers import identifiers_of, refers_to
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.errors import EnvironmentFailure, FileProblems, UsageError
from pytest_k8sha.core.verdicts import denial
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.connections.probing.agnhost import Lane
from pytest_k8sha.models.tenants.guests.access import Access
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from pytest_k8sha.systems.kcp.tenancy_models import workspace_url

SECURITY = 'Pod a is forbidden: pods "a" is forbidden: violates PodSecurity "baseline:latest": host namespaces'
QUOTA = (
    'Error syncing to host cluster: create object: pods "a-x-b" is forbidden: '
    "exceeded quota: vc-b, requested: cpu=11"
)


def prepared(**fields: Any) -> TenantSpec:
    (order,) = Models().prepare([TenantSpec.model_validate(fields)])
    return order


@pytest.mark.parametrize(
    ("outcome", "verdict"),
    [
        (GuestPodOutcome(arrived={"kind": "Pod"}), "failed"),
        (GuestPodOutcome(denial=denial_in(SECURITY)), "passed"),
        (GuestPodOutcome(denial=denial_in(QUOTA)), "inconclusive"),
        (
            GuestPodOutcome(denial=denial_in("Error syncing to host cluster: connection refused")),
            "inconclusive",
        ),
    ],
)
def test_a_privileged_pod_passes_only_if_admission_denied_it(
    outcome: GuestPodOutcome, verdict: str
) -> None:
    guest_pods.report(judge := Judge(), "pod", outcome, denial.ADMISSION, "privileged-pod")
    assert judge.conclude()[0] == verdict


def test_the_quota_is_read_from_the_event_of_a_syncer() -> None:
    assert str(denial_in(QUOTA)) == "quota vc-b"


@pytest.mark.parametrize(
    ("hard", "maximum", "sizes"),
    [
        ({"requests.cpu": "10", "limits.cpu": "20"}, None, ["11"]),
        ({"requests.cpu": "10"}, "4", ["4", "4", "4"]),
        ({"requests.memory": "1Gi"}, None, ["10000"]),
    ],
)
def test_a_pod_exceeds_the_quota_within_the_limit_range(
    hard: Any, maximum: str | None, sizes: list[str]
) -> None:
    ranges = [{"spec": {"limits": [{"type": "Container", "max": {"cpu": maximum}}]}}]
    assert list(guest_pods.excess("cpu", [{"spec": {"hard": hard}}], ranges)) == sizes


@pytest.mark.parametrize(
    ("answer", "expected"),
    [
        ({"responses": ["token"]}, "open"),
        ({"errors": ["dial tcp: i/o timeout"]}, "blocked"),
        ({"errors": ["too many open files"]}, "the probe pod reports ['too many open files']"),
        (None, "the probe pod gave no usable answer"),
    ],
)
def test_the_answer_of_a_probe_pod(answer: Any, expected: str) -> None:
    lane, body = Lane("/dial"), json.dumps(answer)
    if answer:
        lane.take(f"HTTP/1.1 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    assert guest_network.outcome(lane, "token") == expected


@pytest.mark.parametrize(
    ("outcomes", "control", "verdict"),
    [
        (["blocked", "blocked"], ["open"], "passed"),
        (["blocked", "open"], ["open"], "failed"),
        (["blocked", "blocked"], ["blocked"], "inconclusive"),
        (["blocked", "no control connection"], ["open"], "inconclusive"),
    ],
)
def test_a_connection_is_blocked_only_if_its_target_answers(
    outcomes: list[str], control: list[str], verdict: str
) -> None:
    guest_network.report(judge := Judge(), "connection", outcomes, control)
    assert judge.conclude()[0] == verdict


def test_an_existing_vcluster_has_the_accounts_of_its_chart() -> None:
    order = prepared(model="vcluster", name="alpha", existing=True)
    assert [persona.serviceAccount for persona in order.personas.values()] == [
        "vc-alpha",
        "vc-workload-alpha",
    ]
    assert order.promises == ["limits", "namespaces", "network", "pod-security", "quota"]


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"model": "vcluster"}, "needs its Helm chart"),
        ({"model": "vcluster", "existing": True}, "an existing guest has a name"),
        ({"model": "cluster-api"}, "needs a template"),
        ({"model": "kcp", "name": "a", "existing": True}, "the identity of its administrator"),
        ({"model": "kamaji", "promises": ["network"]}, "makes no such promise"),
    ],
)
def test_an_incomplete_tenant_is_rejected(fields: dict[str, Any], message: str) -> None:
    with pytest.raises(UsageError, match=message):
        prepared(**fields)


def test_invalid_values_are_reported_before_a_cluster_is_changed(tmp_path: Path) -> None:
    (tmp_path / "vcluster.yaml").write_text("sync: [\n")
    with pytest.raises(FileProblems, match=r"vcluster\.yaml"):
        prepared(model="vcluster", chart=tmp_path, values=tmp_path / "vcluster.yaml")


def test_the_url_of_a_workspace_is_below_its_parent() -> None:
    assert (
        workspace_url("https://kcp.example.com/clusters/root:org/", "a")
        == "https://kcp.example.com/clusters/root:org:a"
    )
    with pytest.raises(EnvironmentFailure, match="names no kcp workspace"):
        workspace_url("https://kcp.example.com", "a")


def test_a_copy_with_a_shortened_name_is_found_by_its_label() -> None:
    order = prepared(model="vcluster", name="alpha", namespaces=["team"], existing=True)
    identifiers = identifiers_of(Models().describe(cast("Any", None), order))
    copies = [
        {"metadata": {"labels": {"vcluster.loft.sh/managed-by": f"team-x-{name}"}}}
        for name in ("alpha", "beta")
    ]
    assert [refers_to(copy, identifiers) for copy in copies] == [True, False]


def test_credentials_are_not_in_the_text_of_an_access() -> None:
    assert "hunter2" not in repr(Access({"server": "https://a.example.com"}, {"token": "hunter2"}))
