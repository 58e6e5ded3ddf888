"""Pod slots, quotas, and the size of etcd."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.usage.scope import Scope, resource
from pytest_k8sha.clusters.usage import model
from pytest_k8sha.clusters.usage.control_plane import DEFAULT_ETCD_QUOTA
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.node_status import is_schedulable
from pytest_k8sha.core.kubernetes.taints import untolerated
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.nodes.node_roles import is_control_plane
from pytest_k8sha.models.usage.figures import SAMPLE, Figure, Gap, Observation, size

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

SLOT_CODES = ("pod-slots",)
QUOTA_CODES = ("quota",)
ETCD_CODES = ("etcd-size",)

_MANY_OBJECTS = 50
_COUNTED = ("count/", "pods", "secrets", "configmaps")
_ETCD_THRESHOLD = 0.8
_HOSTED_ETCD_QUOTA = 6 * 2**30
"""The smallest among the large cloud providers."""
_LARGEST_ETCD_QUOTA = 8 * 2**30
_WORTH_ASKING = 0.25
"""The share of pod slots below which it does not matter whether an autoscaler can add more."""


def pod_slots(scope: Scope) -> Iterator[Observation]:
    """Nodes with the same taints take the same pods, so a full one among them does no harm."""
    groups = grouped((_taints(node), node) for node in scope.nodes if _takes_pods(node))
    for taints, nodes in groups.items():
        used = sum(len(scope.pods_on(node)) for node in nodes)
        limit = sum(resource(node["status"], "allocatable", "pods") for node in nodes)
        which = f"with the taint {taints}" if taints else "without taints"
        if used >= limit * _WORTH_ASKING and any(a.spare_nodes != 0 for a in scope.autoscalers):
            # An autoscaler keeps nodes full on purpose.
            yield Gap(f"the pod slots of the nodes {which}", "an autoscaler can add nodes")
            continue

        yield Figure(
            scope.cluster,
            f"pod-slots:{taints}" if taints else "pod-slots",
            used,
            limit,
            f"the nodes {which} run {used} pods, and allow {limit:.0f}",
            remedy="add nodes, or raise the maximum of their autoscaler",
            has_fixed_limit=False,
        )


def _takes_pods(node: Object) -> bool:
    # A serverless node is created for one pod.
    has_slots = resource(node.get("status"), "allocatable", "pods") > 1
    return has_slots and is_schedulable(node)


def _taints(node: Object) -> str:
    texts = set()
    for taint in untolerated(node, tolerations=()):
        is_condition = taint["key"].startswith("node.kubernetes.io/")
        if not is_condition:
            texts.add(f"{taint['key']}={taint.get('value', '')}".rstrip("="))
    return "+".join(sorted(texts))


def quotas(scope: Scope) -> Iterator[Figure]:
    for quota in scope.selected("", "ResourceQuota"):
        status = quota.get("status") or {}
        for name, text in (status.get("used") or {}).items():
            used = resource(status, "used", name)
            limit = resource(status, "hard", name)
            if not limit:  # a prohibition
                continue

            # A quota that is met exactly was sized for what runs, unless many objects have piled up to it.
            has_piled_up = name.startswith(_COUNTED) and limit >= _MANY_OBJECTS
            yield Figure(
                ObjectRef.of(quota),
                f"quota:{name}",
                used,
                limit,
                f"{text} of {status['hard'][name]} {name} are used",
                remedy="raise the quota, or remove what the namespace no longer needs",
                may_be_intended=used == limit and not has_piled_up,
            )


def etcd(scope: Scope) -> Iterator[Observation]:
    control_plane = scope.usage.control_plane
    peaks = scope.usage.peaks
    used = control_plane.etcd_size or peaks.latest(model.ETCD, "")
    if not used:
        yield Gap("the size of etcd", control_plane.etcd_unavailable, ETCD_CODES)
        return

    quota = control_plane.etcd_quota or _assumed_quota(scope, used)
    if not quota:
        yield Gap("the size of etcd", f"it is {size(used)}, and the quota is unknown", ETCD_CODES)
        return

    which = "its quota" if control_plane.etcd_quota else "an assumed quota"
    yield Figure(
        scope.cluster,
        "etcd-size",
        used,
        quota,
        f"etcd's database takes {size(used)} of {which} of {size(quota)}",
        remedy="find the objects that fill it (metric apiserver_storage_objects) and remove those that are not "
        "needed; if you run etcd, take a snapshot and defragment one member at a time",
        threshold=_ETCD_THRESHOLD,
        basis=SAMPLE if control_plane.etcd_size else "peak of 24 hours",
        daily=peaks.daily(model.ETCD, ""),
    )


def _assumed_quota(scope: Scope, used: float) -> int:
    """Returns the smallest usual quota that the size does not rule out; 0 if there is none."""
    has_pools = any(pool.kind != "Node" for pool in scope.pools)
    is_hosted = has_pools and not any(map(is_control_plane, scope.nodes))
    if not is_hosted:
        # The pods of etcd may set any quota. This raises if they are forbidden, so that none is assumed.
        scope.read("", "Pod", "kube-system")

    for quota in (_HOSTED_ETCD_QUOTA if is_hosted else DEFAULT_ETCD_QUOTA, _LARGEST_ETCD_QUOTA):
        if used <= quota * 1.05:  # the last writes can exceed it
            return quota
    return 0
