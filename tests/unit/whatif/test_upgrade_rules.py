"""The rules of ``--upgrade``, on snapshots of versions that no local control plane has."""

from __future__ import annotations

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.providers.twin.placeholders import placeholder
from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.kubernetes.well_known_labels import CONTROL_PLANE, MASTER
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.whatif.checks import upgrade_readiness as checks
from pytest_k8sha.whatif.selection import WhatIf
from pytest_k8sha.whatif.upgrade import api_usage, skew, versions
from pytest_k8sha.whatif.upgrade.plan import Upgrade

TWIN = SimpleNamespace(name="prod", state=SimpleNamespace(provider="twin"))


def manifest(api_version, kind, metadata=None, **fields):
    return {
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {"name": "x", **(metadata or {})},
        **fields,
    }


def node(minor, labels=None, name="x"):
    status = {"nodeInfo": {"kubeletVersion": f"v1.{minor}.2-eks-1"}}
    return manifest("v1", "Node", {"name": name, "labels": labels or {}}, status=status)


def deployment(**pod_spec):
    return manifest("apps/v1", "Deployment", {"uid": "1"}, spec={"template": {"spec": pod_spec}})


def upgrade(current, target, *objects, unread=()):
    snapshot = ClusterSnapshot(
        "prod", f"v1.{current}.4+k3s1", "", unread=dict.fromkeys(unread, "403 Forbidden")
    )
    for obj in (manifest("v1", "Namespace"), *objects):
        snapshot.objects.setdefault(f"{obj['kind'].lower()}s", []).append(redact(obj))
    return Upgrade(snapshot, target)


def verdict(check, *arguments):
    judge = Judge("", "")
    check(judge, *arguments)
    return str(judge.conclude()[0])


def codes(results):
    return [result.code.partition(":")[0] for result in results if result.is_failed]


@pytest.mark.parametrize(
    "text", ["", "36", "2.0", "1.x", "latest", "1.36\n", "1." + "9" * 5000], ids=lambda t: t[:8]
)
def test_an_invalid_target_is_a_usage_error(text):
    with pytest.raises(UsageError):
        versions.parse(text)


def test_a_downgrade_and_an_unknown_release_never_pass():
    future = upgrade(versions.NEWEST, versions.NEWEST + 1, node(versions.NEWEST))
    assert verdict(checks.judge_apis, TWIN, future) == "inconclusive"
    assert (
        verdict(checks.judge_volumes, future)
        == verdict(checks.judge_labels, future)
        == "inconclusive"
    )
    with pytest.raises(Inconclusive):
        checks.planned(TWIN, WhatIf(upgrade="1.30"), (), {"prod": future.snapshot})


def test_a_copy_cannot_rule_out_clients_of_a_removed_beta_api():
    assert verdict(checks.judge_apis, TWIN, upgrade(31, 32)) == "inconclusive"
    assert verdict(checks.judge_apis, TWIN, upgrade(30, 31)) == "passed"


OLD = {"manager": "helm", "apiVersion": "batch/v1beta1", "time": "2022-01-01T00:00:00Z"}
NEW = {"manager": "helm", "apiVersion": "batch/v1", "time": "2022-02-01T00:00:00Z"}
APPLIED = {api_usage.LAST_APPLIED: json.dumps({"apiVersion": "batch/v1beta1", "kind": "CronJob"})}


@pytest.mark.parametrize(
    ("current", "metadata", "fails"),
    [
        (24, {"managedFields": [OLD]}, True),
        (24, {"annotations": APPLIED}, True),
        (24, {"managedFields": [OLD, {**NEW, "manager": "kubectl"}]}, True),
        (24, {"managedFields": [NEW, OLD]}, False),
        (24, {"managedFields": [{**OLD, "manager": "kube-controller-manager"}]}, False),
        (23, {"managedFields": [OLD]}, False),
        (25, {"managedFields": [OLD]}, False),
    ],
)
def test_the_last_write_of_each_client_counts_in_the_upgrade_that_removes_its_version(
    current, metadata, fails
):
    plan = upgrade(current, current + 1, manifest("batch/v1", "CronJob", metadata))
    assert codes(api_usage.in_objects(plan, ())) == ["removed-api"] * fails


@pytest.mark.parametrize(
    ("listed", "fails"), [(["v1beta1"], True), (["v1beta1", "v1"], False), (["*"], False)]
)
def test_an_admission_rule_needs_a_version_that_remains(listed, fails):
    rules = [{"apiGroups": ["batch"], "apiVersions": listed, "resources": ["cronjobs"]}]
    group = "admissionregistration.k8s.io/v1"
    webhook = manifest(
        group, "ValidatingWebhookConfiguration", webhooks=[{"name": "a", "rules": rules}]
    )
    policy = manifest(
        group, "ValidatingAdmissionPolicy", spec={"matchConstraints": {"resourceRules": rules}}
    )
    assert (
        codes(api_usage.in_objects(upgrade(24, 25, webhook, policy), ()))
        == ["removed-reference"] * 2 * fails
    )


@pytest.mark.parametrize(
    ("version", "fails"), [("extensions/v1beta1", True), ("apps/v1beta2", False)]
)
def test_an_autoscaler_breaks_only_if_the_group_of_its_target_changes(version, fails):
    spec = {"scaleTargetRef": {"apiVersion": version, "kind": "Deployment"}}
    plan = upgrade(15, 16, manifest("autoscaling/v1", "HorizontalPodAutoscaler", spec=spec))
    assert codes(api_usage.in_objects(plan, ())) == ["removed-reference"] * fails


def test_a_kind_without_a_successor_fails_by_its_objects_and_not_by_the_requests_of_the_control_plane():
    plan = upgrade(24, 25, manifest("policy/v1beta1", "PodSecurityPolicy"))
    metrics = (
        api_usage.METRIC + '{group="policy",resource="podsecuritypolicies",version="v1beta1"} 1'
    )
    assert codes(api_usage.in_objects(plan, ())) == ["removed-kind"]
    assert [
        r.is_inconclusive
        for r in api_usage.in_requests(plan, metrics, {("policy/v1beta1", "podsecuritypolicies")})
    ] == [True]


def test_a_volume_type_fails_from_its_removal_but_not_in_an_earlier_revision():
    workload = deployment(volumes=[{"name": "data", "cephfs": {}}])
    owner = {"ownerReferences": [{"uid": "1", "controller": True}]}
    revision = manifest("apps/v1", "ReplicaSet", owner, spec=workload["spec"])
    assert verdict(checks.judge_volumes, upgrade(30, 31, workload)) == "failed"
    assert verdict(checks.judge_volumes, upgrade(29, 30, workload)) == "passed"
    assert verdict(checks.judge_volumes, upgrade(30, 31, deployment(), revision)) == "passed"
    assert (
        verdict(checks.judge_volumes, upgrade(30, 31, unread=["persistentvolumes"]))
        == "inconclusive"
    )


def proxy(tag):
    spec = {
        "nodeName": "x",
        "containers": [{"name": "proxy", "image": f"mirror:5000/kube-proxy-amd64{tag}"}],
    }
    return manifest("v1", "Pod", {"namespace": "kube-system"}, spec=spec)


@pytest.mark.parametrize(
    ("current", "target", "kubelet", "kube_proxy", "expected"),
    [
        (34, 35, 32, 32, []),
        (34, 34, 31, 34, []),
        (34, 36, 34, 34, ["skips-minor-version"]),
        (34, 35, 31, 34, ["too-old"]),
        (34, 35, 34, 31, ["too-old"]),
        (26, 27, 24, 26, ["too-old"]),
        (34, 35, 34, 35, ["newer-than-api-server"]),
        (34, 35, 34, 30, ["too-old", "proxy-kubelet-skew"]),
    ],
)
def test_the_limits_of_the_skew_policy(current, target, kubelet, kube_proxy, expected):
    plan = upgrade(
        current, target, node(kubelet), proxy(f":v1.{kube_proxy}.1-eksbuild.2@sha256:ab")
    )
    assert codes(skew.violations(plan)) == expected


def test_an_image_without_a_version_is_inconclusive():
    assert (
        verdict(checks.judge_skew, upgrade(34, 35, node(34), proxy("@sha256:ab"))) == "inconclusive"
    )


def terms(*keys, operator="Exists"):
    return {
        "nodeSelectorTerms": [
            {"matchExpressions": [{"key": key, "operator": operator}]} for key in keys
        ]
    }


def requiring(selector):
    return deployment(
        affinity={"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": selector}}
    )


def peer(selector):
    return manifest("crd.projectcalico.org/v1", "BGPPeer", spec={"peerSelector": selector})


KUBEADM = manifest("v1", "ConfigMap", {"name": "kubeadm-config", "namespace": "kube-system"})
NODES = (
    node(23, {MASTER: "", CONTROL_PLANE: ""}),
    node(23, {"beta.kubernetes.io/os": "linux"}, "worker"),
)
TOPOLOGIES = [{"matchLabelExpressions": [{"key": MASTER, "values": [""]}]}]


@pytest.mark.parametrize(
    ("obj", "expected"),
    [
        (peer(f"has({MASTER})"), "failed"),
        (peer(f"has({MASTER}) || has({CONTROL_PLANE})"), "passed"),
        (peer(f"has({MASTER}) || has(reflector)"), "inconclusive"),
        (peer(placeholder("a selector")), "inconclusive"),
        (peer([1, {"matchLabels": 2, "matchExpressions": [None]}]), "passed"),
        (deployment(nodeSelector={MASTER: ""}), "failed"),
        (deployment(nodeSelector={"beta.kubernetes.io/os": "linux"}), "passed"),
        (deployment(tolerations=[{"key": MASTER, "operator": "Exists"}]), "passed"),
        (deployment(topologySpreadConstraints=[{"topologyKey": MASTER}]), "failed"),
        (requiring(terms(MASTER)), "failed"),
        (requiring(terms(MASTER, CONTROL_PLANE)), "passed"),
        (requiring(terms(MASTER, operator="DoesNotExist")), "inconclusive"),
        (
            manifest("v1", "PersistentVolume", spec={"nodeAffinity": {"required": terms(MASTER)}}),
            "failed",
        ),
        (manifest("storage.k8s.io/v1", "StorageClass", allowedTopologies=TOPOLOGIES), "failed"),
    ],
)
def test_selectors_when_kubeadm_removes_the_master_label(obj, expected):
    assert verdict(checks.judge_labels, upgrade(23, 24, KUBEADM, *NODES, obj)) == expected
    assert verdict(checks.judge_labels, upgrade(22, 23, KUBEADM, *NODES, obj)) == "passed"


@pytest.mark.parametrize(
    "resource", ["bgppeers.crd.projectcalico.org", "resourceflavors.kueue.x-k8s.io"]
)
def test_an_unread_custom_resource_matters_only_if_a_label_goes_away(resource):
    assert (
        verdict(checks.judge_labels, upgrade(23, 24, KUBEADM, *NODES, unread=[resource]))
        == "inconclusive"
    )
    assert verdict(checks.judge_labels, upgrade(23, 24, NODES[1], unread=[resource])) == "passed"


def test_another_installer_may_keep_the_master_label():
    assert (
        verdict(checks.judge_labels, upgrade(23, 24, *NODES, peer(f"has({MASTER})")))
        == "inconclusive"
    )


@pytest.mark.parametrize(
    ("pools", "expected"), [("aa", "failed"), ("ab", "passed"), (("", ""), "inconclusive")]
)
def test_a_label_goes_away_if_the_newer_nodes_of_its_pool_lack_it(pools, expected):
    old, new = ({"eks.amazonaws.com/nodegroup": pool} if pool else {} for pool in pools)
    nodes = node(33, {**old, "disk": "ssd"}), node(34, new, "y")
    assert (
        verdict(
            checks.judge_labels, upgrade(34, 35, *nodes, deployment(nodeSelector={"disk": "ssd"}))
        )
        == expected
    )


def pool_node(name, pool, manager="", disk="ssd"):
    obj = node(
        34,
        ({"karpenter.sh/nodepool": pool} if pool else {}) | ({"disk": disk} if manager else {}),
        name,
    )
    if manager:
        fields = {"f:metadata": {"f:labels": {"f:disk": {}}}}
        obj["metadata"]["managedFields"] = [{"manager": manager, "fieldsV1": fields}]
    return obj


BY_HAND = pool_node("x", "a", "kubectl-label")


@pytest.mark.parametrize(
    ("nodes", "on_cluster", "on_copy"),
    [
        ([BY_HAND, pool_node("y", "a")], "failed", "inconclusive"),
        (
            [BY_HAND, pool_node("y", "a"), pool_node("z", "b", "kubelet", "hdd")],
            "failed",
            "inconclusive",
        ),
        (
            [BY_HAND, pool_node("y", "a"), pool_node("z", "b", "kubelet")],
            "inconclusive",
            "inconclusive",
        ),
        ([BY_HAND, pool_node("y", "a", "kubectl-label")], "inconclusive", "passed"),
        ([BY_HAND, pool_node("y", "a", "kubelet")], "passed", "passed"),
        ([pool_node("x", "a", "nfd-master"), pool_node("y", "a")], "passed", "passed"),
        ([pool_node("x", "", "kubectl-label"), pool_node("y", "")], "passed", "passed"),
    ],
)
def test_a_label_from_kubectl_is_lost_when_a_pool_replaces_the_node(nodes, on_cluster, on_copy):
    plan = upgrade(34, 35, *nodes, deployment(nodeSelector={"disk": "ssd"}))
    assert verdict(checks.judge_labels, replace(plan, original_nodes=nodes)) == on_cluster
    assert verdict(checks.judge_labels, plan) == on_copy
    assert (
        verdict(
            checks.judge_labels,
            replace(upgrade(34, 35, *nodes, deployment()), original_nodes=nodes),
        )
        == "passed"
    )


@pytest.mark.parametrize(
    ("api_version", "kind", "code"),
    [
        ("networking.k8s.io/v1beta1", "ServiceCIDR", "removed-api"),
        ("networking.k8s.io/v1beta1", "IPAddress", "removed-api"),
        ("storage.k8s.io/v1beta1", "VolumeAttributesClass", "removed-api"),
        ("certificates.k8s.io/v1alpha1", "ClusterTrustBundle", "removed-kind"),
        ("scheduling.k8s.io/v1alpha2", "PodGroup", "removed-kind"),
        ("scheduling.k8s.io/v1alpha2", "Workload", "removed-kind"),
    ],
)
def test_the_removals_of_1_37(api_version, kind, code):
    obj = manifest(api_version, kind, {"managedFields": [{**OLD, "apiVersion": api_version}]})
    assert codes(api_usage.in_objects(upgrade(36, 37, obj), ())) == [code]
    assert codes(api_usage.in_objects(upgrade(35, 36, obj), ())) == []


def test_an_upgrade_to_1_37_can_pass():
    plan = upgrade(36, 37, node(36), deployment())
    assert verdict(checks.judge_volumes, plan) == verdict(checks.judge_labels, plan) == "passed"


def test_a_label_from_kubectl_is_inconclusive_if_deployments_cannot_be_read():
    nodes = [pool_node("a", "blue", "kubectl-label")]
    plan = upgrade(33, 34, *nodes, unread=["deployments.apps"])

    assert verdict(checks.judge_labels, replace(plan, original_nodes=nodes)) == "inconclusive"


def test_unread_admission_rules_matter_even_if_no_removed_api_is_served():
    plan = upgrade(34, 35, unread=["validatingadmissionpolicies.admissionregistration.k8s.io"])

    assert any(finding.is_inconclusive for finding in api_usage.in_objects(plan, ()))
