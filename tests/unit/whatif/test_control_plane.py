"""The members of a control plane are found on each distribution, and an unknown etcd never passes."""

import pytest

from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes.cluster_health import failure_domains, managed_control_plane
from pytest_k8sha.models.nodes import node_bound_pods
from pytest_k8sha.whatif import findings
from pytest_k8sha.whatif.control_plane import ControlPlane
from pytest_k8sha.whatif.outcomes import Blocker, Cause, Scenario, ScenarioOutcome

READY = {"conditions": [{"type": "Ready", "status": "True"}]}


def nodes(names, *roles, os_image="Ubuntu", status=READY):
    labels = {f"node-role.kubernetes.io/{role}": "" for role in roles}
    status = {**status, "nodeInfo": {"osImage": os_image}}
    return [
        {"kind": "Node", "metadata": {"name": name, "labels": labels}, "status": status}
        for name in names
    ]


def static(names, key, *values, owner="Node"):
    metadata = [{"labels": {key: value}, "ownerReferences": [{"kind": owner}]} for value in values]
    return [
        {"kind": "Pod", "metadata": m, "spec": {"nodeName": n}, "status": READY}
        for m in metadata
        for n in names
    ]


def verdict(objects, lost):
    """On the objects as a snapshot holds them."""
    objects = [redact({"apiVersion": "v1", **obj}) for obj in (*objects, *nodes("w"))]
    by_name = {obj["metadata"]["name"]: obj for obj in objects if obj["kind"] == "Node"}
    control_plane = ControlPlane(by_name, [obj for obj in objects if obj["kind"] == "Pod"])
    if control_plane.outage(set(lost)):
        return "failed"
    return "inconclusive" if control_plane.uncertainty(set(lost)) else "passed"


SERVERS = nodes("abc", "control-plane")
API_SERVERS = static("abc", "component", "kube-apiserver")
STACKED = {
    "kubeadm": [*SERVERS, *API_SERVERS, *static("abc", "component", "etcd")],
    "k3s": nodes("abc", "control-plane", "etcd"),
    "RKE": nodes("abc", "controlplane", "etcd"),
    "RKE2": [
        *nodes("abc", "control-plane", "etcd"),
        *API_SERVERS,
        *static("abc", "component", "etcd"),
    ],
    "OpenShift": [
        *nodes("abc", "master"),
        *static("abc", "app", "etcd", "openshift-kube-apiserver"),
    ],
    "kOps": [
        *SERVERS,
        *static("abc", "k8s-app", "etcd-manager-main", "etcd-manager-events", "kube-apiserver"),
    ],
    "Talos": [*nodes("abc", "control-plane", os_image="Talos (v1.11.2)"), *API_SERVERS],
}
UNKNOWN_ETCD = {
    "k0s, or k3s with an SQL database": SERVERS,
    "kubeadm with external etcd": [*SERVERS, *API_SERVERS],
    "an application's etcd": [*SERVERS, *static("abc", "app", "etcd", owner="StatefulSet")],
}


@pytest.mark.parametrize("name", STACKED)
def test_three_members_survive_the_loss_of_one(name):
    assert [verdict(STACKED[name], lost) for lost in ("w", "a", "ab")] == [
        "passed",
        "passed",
        "failed",
    ]


@pytest.mark.parametrize("name", UNKNOWN_ETCD)
def test_the_loss_of_a_control_plane_node_is_inconclusive_if_etcd_is_not_visible(name):
    verdicts = [verdict(UNKNOWN_ETCD[name], lost) for lost in ("w", "a", "ab", "abc")]
    assert verdicts == ["passed", "inconclusive", "inconclusive", "failed"]


def test_etcd_and_api_servers_on_separate_nodes_are_counted_separately():
    split = [*nodes("abc", "etcd"), *nodes("de", "control-plane")]
    assert [verdict(split, lost) for lost in ("ad", "ab", "de")] == ["passed", "failed", "failed"]


def test_a_member_that_is_already_down_does_not_count():
    degraded = [
        *nodes("ab", "control-plane", "etcd"),
        *nodes("c", "control-plane", "etcd", status={}),
    ]
    assert [verdict(degraded, lost) for lost in ("a", "w")] == ["failed", "passed"]


def test_an_uncertain_control_plane_makes_the_check_inconclusive():
    judge, outcome = (
        Judge(),
        ScenarioOutcome(
            Scenario("lose", "node a", ("a",)), control_plane_uncertainty="etcd is unknown"
        ),
    )
    findings.report(judge, [outcome], ["Deployment shop/web"], ["shop"])
    assert [f.subject for f in judge.findings if f.verdict == "inconclusive"] == ["control plane"]


@pytest.mark.parametrize("role", ["master", "controlplane", "etcd"])
def test_other_checks_know_the_same_roles(role):
    cluster = [*nodes("a", role), *nodes("w", "worker")]
    assert failure_domains.control_planes(cluster) == {"a"}
    assert managed_control_plane.managed_by("v1.34.1-eks-1", cluster) is None


def test_a_snapshot_keeps_the_annotation_that_binds_a_pod_to_its_node():
    annotations = {"cluster-autoscaler.kubernetes.io/daemonset-pod": "true"}
    assert node_bound_pods.kind_of(
        redact({"kind": "Pod", "metadata": {"name": "agent", "annotations": annotations}})
    )


def test_a_blocking_budget_keeps_its_object_and_its_workloads() -> None:
    web = ObjectRef("Deployment", "web", "shop", "apps/v1")
    budgets = [
        ObjectRef("PodDisruptionBudget", "web", namespace, "policy/v1")
        for namespace in ("shop", "other")
    ]
    cause = Cause("eviction-blocked", "it allows no eviction")
    blockers = [
        Blocker(Subject(ref), "a", cause, related=(web,), field="spec.minAvailable")
        for ref in budgets
    ]
    judge = Judge()
    findings.report(
        judge,
        [ScenarioOutcome(Scenario("drain", "node a", ("a",)), blockers=blockers)],
        [],
        ["shop"],
    )
    [finding] = judge.findings
    assert (finding.object, finding.related, finding.location.field) == (
        budgets[0],
        (web,),
        "spec.minAvailable",
    )
    assert (type(finding.subject), finding.namespace) == (str, "shop")


def test_new_control_plane_nodes_go_to_different_zones():
    """Otherwise the majority of three members is still lost with one zone."""
    [server] = nodes("a", "control-plane", "etcd")

    assert "different zones" in ControlPlane({"a": server}, []).remedy()
