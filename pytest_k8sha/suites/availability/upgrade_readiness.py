"""Read-only checks of an upgrade to the version that ``--upgrade`` names."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, RequestError
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.rules.workloads.controls import REDUNDANCY
from pytest_k8sha.whatif.upgrade import node_labels, skew, versions, volume_types
from pytest_k8sha.whatif.upgrade.plan import Upgrade

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.whatif.selection import WhatIf

_check = partial(
    check, severity="high", impact="observe", controls=REDUNDANCY, on_copy="configuration"
)


def planned(
    cluster: Cluster,
    whatif: WhatIf,
    namespaces: Sequence[str],
    snapshots: dict[str, ClusterSnapshot],
) -> Upgrade:
    """``snapshots`` lets the checks of one cluster share a snapshot."""
    from pytest_k8sha.clusters.providers.twin import reader

    if not whatif.upgrade:
        raise NotEvaluated(
            "no target version is specified", remedy="use `k8sha whatif --upgrade VERSION`"
        )
    if cluster.name not in snapshots:
        snapshots[cluster.name] = reader.read(cluster.snapshot, cluster.name)

    upgrade = Upgrade(snapshots[cluster.name], versions.parse(whatif.upgrade), namespaces)
    if upgrade.target < upgrade.current:
        problem = f"the cluster has 1.{upgrade.current}, and a downgrade to 1.{upgrade.target} cannot be checked"
        raise Inconclusive(problem, remedy=f"use --upgrade 1.{upgrade.current + 1}")
    if cluster.state.provider == "twin":
        return upgrade

    return replace(upgrade, original_nodes=cluster.snapshot.list("v1", "Node"))


@_check(
    "AVL-UPG-001",
    "No manifest, client or admission rule uses an API version that the upgrade removes",
    why="After the upgrade, deployments and controllers get a 404 error, and admission rules stop matching.",
    remedy="Move to the API version that replaces it before the upgrade.",
    causes=[
        Cause(
            "uses-removed-api",
            "maintenance",
            "{object} {uses|use} an API version that the upgrade removes",
        ),
        Cause(
            "removed-api-requested",
            "maintenance",
            "{object} {is|are} still requested, and removed by the upgrade",
            code="requested-api",
        ),
    ],
)
def judge_apis(judge: Judge, cluster: Cluster, upgrade: Upgrade) -> None:
    from pytest_k8sha.whatif.upgrade import api_usage, removed_apis

    _require_tables(judge, upgrade)
    removals = removed_apis.between(upgrade.current, upgrade.target)
    if cluster.state.provider == "twin":
        served = [removal for removal in removals if "beta" in removal.version]
        metrics = ""
        reason = "a copy does not have the metrics of its source"
    else:
        kinds = {(kind.api_version, kind.kind) for kind in cluster.client.discovery.kinds}
        served = [removal for removal in removals if (removal.api_version, removal.kind) in kinds]
        metrics, reason = _metrics(cluster)

    judge.add(api_usage.in_objects(upgrade, served))
    if metrics:
        preferred = {(kind.api_version, kind.plural) for kind in cluster.client.discovery.preferred}
        judge.add(api_usage.in_requests(upgrade, metrics, preferred))
    else:
        record = judge.inconclusive if served else judge.skipped
        record(
            ObjectRef.for_name(api_usage.METRIC),
            f"clients that only read are not checked: {reason}",
        )


def _metrics(cluster: Cluster) -> tuple[str, str]:
    """The metrics of the API server, or the reason why there are none."""
    try:
        text = str(cluster.client.get("/metrics"))
    except RequestError as error:
        return "", str(error)

    if "apiserver_request_total" in text:
        return (text, "")

    return ("", "/metrics has no metrics of the API server")


@_check(
    "AVL-UPG-002",
    "No workload or volume uses a volume type that the target version does not support",
    why="The API still accepts such a volume, but an upgraded kubelet cannot mount it.",
    remedy="Move the data to a volume and a StorageClass of a CSI driver before the upgrade.",
    causes=[
        Cause(
            "uses-removed-volume-type",
            "maintenance",
            "{object} {uses|use} a volume type that the target version does not support",
        )
    ],
)
def judge_volumes(judge: Judge, upgrade: Upgrade) -> None:
    _require_tables(judge, upgrade)
    judge.add(volume_types.removed(upgrade))


@_check(
    "AVL-UPG-003",
    "The upgrade keeps the control plane, the kubelets and kube-proxy within the supported version skew",
    why="Other combinations are not tested. Managed clusters often leave kube-proxy or a node pool behind.",
    remedy="Upgrade the oldest components first, and the control plane one minor version at a time.",
    causes=[
        Cause(
            "upgrade-exceeds-skew",
            "maintenance",
            "{object} {is|are} outside the version skew that the upgrade allows",
            cluster_wide=True,
        ),
        Cause(
            "upgrade-skips-version",
            "maintenance",
            "{object} must be upgraded one minor version at a time",
            code="skips-minor-version",
            object="cluster",
        ),
    ],
)
def judge_skew(judge: Judge, upgrade: Upgrade) -> None:
    judge.add(skew.violations(upgrade))


@_check(
    "AVL-UPG-004",
    "No selector depends on a node label that goes away in the upgrade",
    why="A selector that matches no node causes no error: pods stay Pending, and network add-ons drop their peers.",
    remedy="Select a label that upgraded and new nodes have.",
    causes=[
        Cause(
            "selects-lost-node-label",
            "maintenance",
            "{object} {selects|select} a node label that goes away in the upgrade",
        )
    ],
)
def judge_labels(judge: Judge, upgrade: Upgrade) -> None:
    _require_tables(judge, upgrade)
    judge.add(node_labels.dependants(upgrade))
    if upgrade.snapshot["nodes"] and not upgrade.original_nodes:
        judge.skipped(
            "labels that were set by hand",
            "a copy does not show them all; check the source cluster too",
        )


def _require_tables(judge: Judge, upgrade: Upgrade) -> None:
    if upgrade.target > versions.NEWEST:
        reason = f"removals are known only up to 1.{versions.NEWEST}; update pytest-k8sha"
        judge.inconclusive(ObjectRef.for_name(f"Kubernetes 1.{upgrade.target}"), reason)
