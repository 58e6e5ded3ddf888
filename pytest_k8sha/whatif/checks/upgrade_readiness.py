"""Read-only checks of an upgrade to the version that ``--upgrade`` names."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.usage.control_plane import server_metrics
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, RequestError
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.whatif.upgrade import node_labels, skew, versions, volume_types
from pytest_k8sha.whatif.upgrade.plan import Upgrade

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.whatif.selection import WhatIf


def planned(
    cluster: Cluster,
    whatif: WhatIf,
    namespaces: Sequence[str],
    snapshots: dict[str, ClusterSnapshot],
) -> Upgrade:
    """Returns the upgrade that ``--upgrade`` names. Raises `NotEvaluated` without one, and `Inconclusive` for a
    downgrade.

    ``snapshots`` lets the checks of one cluster share a snapshot.
    """
    from pytest_k8sha.clusters.providers.twin import reader

    if not whatif.upgrade:
        raise MissingPrerequisite(
            ReasonCode.NOT_REQUESTED,
            "no target version is specified",
            remedy="use `k8sha whatif --upgrade VERSION`",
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


@check(
    "AVL-UPG-001",
    "No manifest, client or admission rule uses an API version that the upgrade removes",
    severity="high",
    impact="observe",
    why="After the upgrade, deployments and controllers get a 404 error, and admission rules stop matching.",
    remedy="Move to the API version that replaces it before the upgrade.",
    controls=REDUNDANCY,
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
    on_copy="configuration",
)
def judge_apis(judge: Judge, cluster: Cluster, upgrade: Upgrade) -> None:
    """The check looks for uses of API versions that the target version no longer serves. It fails on
    this evidence:

    - In `managedFields`, the last write of a client used a removed version. Kubernetes' own
      components are ignored.
    - The last-applied annotation has a removed version.
    - The object is a PodSecurityPolicy, or is served only in a removed alpha version.
    - The rules or `paramKind` of a webhook, admission policy or binding name a removed version and
      not its successor.
    - The API group of the target of a HorizontalPodAutoscaler is removed.
    - The metric `apiserver_requested_deprecated_apis` shows a request for a removed version.

    The metric covers only the API server that answers, since its last start. If it cannot be read,
    and the cluster serves an API that the upgrade removes, the check is inconclusive. A copy or a
    snapshot lacks the metric: the check is inconclusive if the upgrade removes a beta API, and
    otherwise lists the metric as skipped.
    """
    from pytest_k8sha.whatif.upgrade import api_usage, removed_apis

    _report_unknown_version(judge, upgrade)
    removals = removed_apis.between(upgrade.current, upgrade.target)
    if cluster.state.provider == "twin":
        # The copy does not show what its source serves, so each beta version is assumed to be served.
        served = [removal for removal in removals if "beta" in removal.version]
        metrics = ""
        reason = "a copy does not have the metrics of its source"
    else:
        kinds = {(kind.api_version, kind.kind) for kind in cluster.client.discovery.kinds}
        served = [removal for removal in removals if (removal.api_version, removal.kind) in kinds]
        metrics, reason = _read_metrics(cluster)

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


def _read_metrics(cluster: Cluster) -> tuple[str, str]:
    """The metrics of the API server, or the reason why there are none."""
    try:
        text = server_metrics(cluster.snapshot)
    except RequestError as error:
        return "", str(error)

    if "apiserver_request_total" in text:
        return (text, "")

    return ("", "/metrics has no metrics of the API server")


@check(
    "AVL-UPG-002",
    "No workload or volume uses a volume type that the target version does not support",
    severity="high",
    impact="observe",
    why="The API still accepts such a volume, but an upgraded kubelet cannot mount it.",
    remedy="Move the data to a volume and a StorageClass of a CSI driver before the upgrade.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "uses-removed-volume-type",
            "maintenance",
            "{object} {uses|use} a volume type that the target version does not support",
        )
    ],
    on_copy="configuration",
)
def judge_volumes(judge: Judge, upgrade: Upgrade) -> None:
    """Pod templates, PersistentVolumes and StorageClasses must not use a plugin that the target lacks,
    such as `glusterfs` (1.26), `cephfs` and `rbd` (1.31), or `gitRepo` (disabled by default in
    1.33, and always in 1.36).
    """
    _report_unknown_version(judge, upgrade)
    judge.add(volume_types.removed(upgrade))


@check(
    "AVL-UPG-003",
    "The upgrade keeps the control plane, the kubelets and kube-proxy within the supported version skew",
    severity="high",
    impact="observe",
    why="Other combinations are not tested. Managed clusters often leave kube-proxy or a node pool behind.",
    remedy="Upgrade the oldest components first, and the control plane one minor version at a time.",
    controls=REDUNDANCY,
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
    on_copy="configuration",
)
def judge_skew(judge: Judge, upgrade: Upgrade) -> None:
    """The check applies Kubernetes' version skew policy to the time when the API server is upgraded
    and the nodes are not. The limits are in minor versions:

    - The API server moves one step at a time.
    - The controller manager and the scheduler are not newer than the API server, and at most 1
      older.
    - The kubelet and kube-proxy are not newer than the API server, and at most 3 older (2 before
      1.25).
    - kube-proxy is at most 3 from the kubelet of its node (2 before 1.25).

    Versions of pods come from the image tags in `kube-system`. A tag without a version is
    inconclusive. A component without a pod, as in a managed control plane, is listed as skipped.
    """
    judge.add(skew.violations(upgrade))


@check(
    "AVL-UPG-004",
    "No selector depends on a node label that goes away in the upgrade",
    severity="high",
    impact="observe",
    why="A selector that matches no node causes no error: pods stay Pending, and network add-ons drop their peers.",
    remedy="Select a label that upgraded and new nodes have.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "selects-lost-node-label",
            "maintenance",
            "{object} {selects|select} a node label that goes away in the upgrade",
        )
    ],
    on_copy="configuration",
)
def judge_labels(judge: Judge, upgrade: Upgrade) -> None:
    """The check reads required node selectors, node affinity, topology keys and allowed topologies
    in all objects. In custom resources, it recognises them by field names such as `nodeSelector` and
    Calico's `peerSelector`. The verdict depends on the label:

    - `node-role.kubernetes.io/master`, for a target of 1.24 or later, fails with kubeadm, is
      skipped on OpenShift, and is otherwise inconclusive.
    - A label that only nodes with an older kubelet have fails within a node pool of GKE, EKS, AKS
      or kOps, and is otherwise inconclusive.
    - A label that kubectl set on a node of such a pool or of Karpenter fails if another node of the
      pool lacks it. It is inconclusive if all have it from kubectl, and passes if one has it from
      another source.
    - A deprecated label that is still set, such as `beta.kubernetes.io/os`, is skipped.

    A selector that would match other nodes than today, but still some, is inconclusive. If the new
    version drops a label, so is each custom resource that cannot be read.

    The template of a pool is not read, so a finding about a label from kubectl remains until the
    pool has labelled a node. On a copy or a snapshot, a label from `kubectl label` that only some
    nodes of a pool have is inconclusive, and the other labels from kubectl are listed as skipped.
    """
    _report_unknown_version(judge, upgrade)
    judge.add(node_labels.dependants(upgrade))
    if upgrade.snapshot["nodes"] and not upgrade.original_nodes:
        judge.skipped(
            "labels that were set by hand",
            "a copy does not show them all; check the source cluster too",
        )


def _report_unknown_version(judge: Judge, upgrade: Upgrade) -> None:
    """Makes the check inconclusive if the target is newer than the versions whose removals are known."""
    if upgrade.target > versions.NEWEST:
        reason = f"removals are known only up to 1.{versions.NEWEST}; update pytest-k8sha"
        judge.inconclusive(ObjectRef.for_name(f"Kubernetes 1.{upgrade.target}"), reason)
