"""The control plane's answers: parsed, and judged."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.core.errors import TransportError
from pytest_k8sha.core.kubernetes.health_checks import Health, parse_health
from pytest_k8sha.core.kubernetes.well_known_labels import CONTROL_PLANE
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.experiments.probes.cluster_health import control_plane, managed_control_plane
from pytest_k8sha.experiments.probes.cluster_health.control_plane import Endpoint
from pytest_k8sha.experiments.probes.cluster_health.leader_leases import judge_leaders
from pytest_k8sha.systems.aks import AKS
from pytest_k8sha.systems.eks import EKS
from pytest_k8sha.systems.gke import GKE
from tests import detection

READY = "[+]ping ok\n[+]etcd ok\n[+]informer-sync ok\n[+]shutdown ok\n"
LIVE = "[+]ping ok\n[+]etcd ok\n"
ONE, TWO = Endpoint("10.0.0.1", 6443, "https://a"), Endpoint("10.0.0.2", 6443, "https://b")
NOW = 1_767_225_600.0  # 2026-01-01T00:00:00Z


def said(ready: Any = READY, live: Any = LIVE) -> dict[tuple[str, str], Any]:
    """What two servers said: the first that all is well, the second as given."""
    answers: dict[tuple[str, str], Any] = {}
    for path, good, other in (("/readyz", READY, ready), ("/livez", LIVE, live)):
        answers["10.0.0.1", path] = parse_health(good, ok=True)
        answers["10.0.0.2", path] = (
            parse_health(other, ok="[-]" not in other) if isinstance(other, str) else other
        )
    return answers


def breaches(answers: dict[tuple[str, str], Any]) -> list[tuple[str, str]]:
    return [
        (s.subject, s.code)
        for s in control_plane.judge_health([ONE, TWO], answers)
        if not s.is_passed
    ]


def test_all_is_well() -> None:
    """Two servers that say ok to everything are four subjects that pass."""
    assert not breaches(said())


def test_a_failed_check_is_named() -> None:
    """[-] is a breach, with the server, the path and the check."""
    text = READY.replace("[+]etcd ok", "[-]etcd failed: reason withheld")
    assert breaches(said(text)) == [
        ("API server 10.0.0.2:6443 /readyz", "health-check-failed:etcd")
    ]


def test_an_excluded_check_is_no_pass() -> None:
    """The server answers 200 and says that it left a check out: that is a breach."""
    assert (
        breaches(said(READY.replace("[+]etcd ok", "[+]etcd excluded: ok")))[0][1]
        == "health-check-failed:etcd"
    )


def test_a_check_that_is_not_asked_is_noticed() -> None:
    """A server that asks less than its neighbour, or less than is essential, is a breach."""
    assert (
        breaches(said(READY.replace("[+]shutdown ok\n", "")))[0][1]
        == "health-check-failed:shutdown"
    )
    everywhere = dict.fromkeys(
        (("10.0.0.1", "/readyz"), ("10.0.0.2", "/readyz")), parse_health("[+]ping ok", ok=True)
    )
    assert len(breaches({**said(), **everywhere})) == 2


def test_a_server_out_of_reach_is_a_breach_and_no_server_is_not() -> None:
    """One of two that cannot be reached is a finding; when none can, it is this machine's view that is wrong."""
    lost = TransportError("timeout", method="GET", path="/readyz", cause="x")
    answers = said(lost, lost)
    assert [subject for subject, _ in breaches(answers)] == [
        "API server 10.0.0.2:6443 /readyz",
        "API server 10.0.0.2:6443 /livez",
    ]
    assert control_plane.reachable(answers)
    assert not control_plane.reachable(dict.fromkeys(answers, lost))


def test_an_answer_without_checks_is_a_breach() -> None:
    """A proxy that answers 'ok' to everything has proved nothing: no check was seen."""
    assert len(breaches({key: parse_health("ok", ok=True) for key in said()})) == 4


@given(st.text(max_size=200))
def test_any_text_is_parsed(text: str) -> None:
    """Whatever a server says, nothing raises, and no check is both failed and excluded."""
    found: Health = parse_health(text, ok=True)
    assert not set(found.failed) & set(found.excluded)


def lease(
    name: str, seconds: float | None, address: str = "", duration: int = 3600
) -> dict[str, Any]:
    from datetime import UTC, datetime

    stamp = datetime.fromtimestamp(NOW - seconds, UTC).isoformat() if seconds is not None else None
    notes = {control_plane.PEER: f"{address}:6443"} if address else {}
    return {
        "metadata": {"name": name, "annotations": notes, "labels": {"kubernetes.io/hostname": "h"}},
        "spec": {
            "renewTime": stamp,
            "leaseDurationSeconds": duration,
            "holderIdentity": f"{name}_1",
        },
    }


def identities(*leases: dict[str, Any]) -> list[tuple[str, Verdict]]:
    return [
        (s.subject, s.verdict)
        for s in control_plane.judge_identities([ONE, TWO], list(leases), NOW)
    ]


def test_leases_are_fresh_or_stale_by_their_renewals() -> None:
    """A Lease is valid for an hour and renewed every ten seconds: after three missed renewals its server is gone."""
    assert identities(lease("a", 5), lease("b", 29)) == [
        ("Lease a", Verdict.PASSED),
        ("Lease b", Verdict.PASSED),
    ]
    assert ("Lease b", Verdict.FAILED) in identities(lease("a", 5), lease("b", 31))
    assert ("Lease b", Verdict.FAILED) in identities(lease("a", 5), lease("b", None))


def test_a_lease_from_the_future_is_fresh() -> None:
    """The server's time is known to the second only, so a renewal may seem to lie ahead."""
    assert identities(lease("a", -0.9), lease("b", 0)) == [
        ("Lease a", Verdict.PASSED),
        ("Lease b", Verdict.PASSED),
    ]


def test_a_clock_that_is_ahead_tells_of_no_life() -> None:
    """A holder that renewed an hour from now may have died half an hour ago."""
    found = list(
        control_plane.judge_identities([ONE, TWO], [lease("a", -3600), lease("b", -2)], NOW)
    )
    assert [s.verdict for s in found] == [Verdict.INCONCLUSIVE, Verdict.PASSED]
    (seen,) = judge_leaders({"kube-scheduler": lease("x", -3600, duration=15)}, NOW)
    assert seen.is_inconclusive
    assert "a clock is wrong" in seen.seen


def test_servers_and_leases_are_counted_where_they_cannot_be_paired() -> None:
    """Two endpoints and one fresh Lease: one of them writes nothing."""
    assert identities(lease("a", 1)) == [
        ("Lease a", Verdict.PASSED),
        ("API servers", Verdict.FAILED),
    ]
    assert identities() == [("API servers", Verdict.FAILED)]


def test_servers_and_leases_are_paired_by_address() -> None:
    """Where Leases say whose they are, the endpoint without one is named, and so is a server that is not listed."""
    assert identities(lease("a", 1, "10.0.0.1"), lease("b", 1, "10.0.0.9")) == [
        ("Lease a", Verdict.PASSED),
        ("Lease b", Verdict.PASSED),
        ("API server 10.0.0.2:6443", Verdict.FAILED),
        ("API server 10.0.0.9", Verdict.FAILED),
    ]


def test_leaders() -> None:
    """A missing Lease, a holder that stopped renewing and a lease that is too long are breaches, each told apart."""
    for given_, code, value in (
        (None, "no-leader-lease", "kube-system/kube-scheduler"),
        (lease("x", 16, duration=15), "no-leader", "16 s"),
        (lease("x", 1, duration=60), "lease-duration-too-long", "60 s"),
        (lease("x", 2, duration=15), "", "x_1"),
    ):
        (seen,) = judge_leaders({"kube-scheduler": given_}, NOW)
        assert seen.verdict is (Verdict.FAILED if code else Verdict.PASSED)
        assert detection.codes([seen]) == ([code] if code else [])
        assert value in seen.seen


def test_three_members_or_more() -> None:
    """None is a breach as well: then the cluster advertises no API server to its own pods."""
    for count, verdict in (
        (0, Verdict.FAILED),
        (1, Verdict.FAILED),
        (2, Verdict.FAILED),
        (3, Verdict.PASSED),
        (5, Verdict.PASSED),
    ):
        (seen,) = control_plane.judge_number([ONE] * count)
        assert seen.verdict is verdict


def node(*labels: str) -> dict[str, Any]:
    return {"metadata": {"name": "n", "labels": dict.fromkeys(labels, "x")}}


@pytest.mark.parametrize(
    ("version", "labels", "name"),
    [
        ("v1.33.1-eks-b9364f6", (), "EKS"),  # such as with the nodes of Karpenter alone
        ("v1.33.1-eks-1-33-4", (CONTROL_PLANE,), None),  # EKS Distro
        ("v1.33.2-gke.1240000", ("cloud.google.com/gke-nodepool",), "GKE"),
        ("v1.33.2", ("kubernetes.azure.com/agentpool",), "AKS"),
        ("v1.33.2", (CONTROL_PLANE,), None),
        ("v1.33.2", (), None),
    ],
)
def test_a_managed_control_plane_is_recognised(
    version: str, labels: tuple[str, ...], name: str | None
) -> None:
    """A service is known by its version or its nodes; a control plane on nodes of the cluster is its users' own."""
    service = managed_control_plane.managed_by(version, [node(), node(*labels)])
    assert (service and service.name) == name


def test_eks_has_the_two_api_servers_that_it_promises() -> None:
    """At least two API servers, and three etcd of their own
    (https://docs.aws.amazon.com/eks/latest/userguide/disaster-recovery-resiliency.html). GKE and AKS promise no number,
    and the one address that is listed says nothing of it."""
    for service, count, verdict in (
        (EKS, 2, Verdict.PASSED),
        (EKS, 1, Verdict.FAILED),
        (EKS, 3, Verdict.PASSED),
        (GKE, 1, Verdict.NOT_EVALUATED),
        (AKS, 3, Verdict.PASSED),
    ):
        (seen,) = managed_control_plane.judge_number(service, [ONE] * count)
        assert seen.verdict is verdict, (service.name, count)


def test_a_service_replaces_its_api_servers() -> None:
    """The Lease of one that is gone remains for an hour, and several stand behind one address: no fault of either."""
    leases = [lease("a", 5), lease("b", 9), lease("gone", 1800)]
    found = managed_control_plane.judge_identities(EKS, leases, NOW)
    assert [(s.subject, s.verdict) for s in found] == [
        ("Lease a", Verdict.PASSED),
        ("Lease b", Verdict.PASSED),
    ]
    (seen,) = managed_control_plane.judge_identities(GKE, leases[2:], NOW)
    assert seen.is_inconclusive


def test_leaders_that_users_cannot_configure() -> None:
    """OpenShift's scheduler has its Lease in a namespace of its own, for 137 s
    (openshift/cluster-kube-scheduler-operator, bindata/assets/config/defaultconfig.yaml); a service may show none. A
    leader that is gone is a breach all the same."""
    long = lease("x", 100, duration=137)
    long["metadata"]["namespace"] = control_plane.OPENSHIFT
    objects = {("kube-controller-manager", "kube-system"): lease("y", 1, duration=15)}
    objects["kube-scheduler", control_plane.OPENSHIFT] = long
    cluster: Any = SimpleNamespace(
        resource=lambda *_: SimpleNamespace(find=lambda *key: objects.get(key))
    )
    leases = control_plane.leader_leases(cluster)
    assert {s.subject: s.verdict for s in judge_leaders(leases, NOW)} == {
        "kube-scheduler": Verdict.NOT_EVALUATED,
        "kube-controller-manager": Verdict.PASSED,
    }
    (gone,) = judge_leaders({"kube-scheduler": long}, NOW + 60)
    assert gone.is_failed
    (hidden,) = judge_leaders({"kube-scheduler": None}, NOW, operator="GKE")
    assert hidden.verdict is Verdict.NOT_EVALUATED
