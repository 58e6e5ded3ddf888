"""Decides what the copy of a user's namespace may contain, and isolates its pods."""

from __future__ import annotations

from collections.abc import Collection
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.backups.isolation import kinds
from pytest_k8sha.experiments.backups.isolation.namespaces import RestoreIsolation
from pytest_k8sha.experiments.backups.namespaces.method import Safeguards
from pytest_k8sha.models.network import unevaluated

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.namespaces.content import NamespaceContent
    from pytest_k8sha.experiments.backups.namespaces.method import SavedNamespace

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


def set_up(
    saved: SavedNamespace,
    cluster: ConnectedCluster,
    namespace: str,
    allow_kinds: Collection[str],
    *,
    isolated: bool,
) -> Safeguards | None:
    """Returns None for a namespace that the run created, and for one that returns to its original place. Raises
    `Inconclusive` if nothing may be restored, or the pods cannot be isolated."""
    content = saved.content
    if content.is_own or saved.is_original(cluster, namespace):
        return None

    # Velero also restores the objects that an operator owns.
    left_out = saved.with_same_fate(kinds.left_out(content.objects, allow_kinds, isolated=isolated))
    if content.restorable.keys() <= left_out.keys():
        names = sorted({key.qualified for key in content.restorable})
        raise Inconclusive(
            f"nothing was restored, because each object of namespace {content.namespace} may have effects outside it",
            value=listed(names),
            remedy="pass the kinds whose copies can do no harm to restore(…, allow_kinds=[…])",
        )
    if not isolated:
        return Safeguards(left_out)

    # If the original accepts all connections, so does the copy, which the test may send traffic to.
    allowed: dict[str, list[Object]] = {} if _has_policies(content, cluster) else {"ingress": [{}]}
    isolation = RestoreIsolation(cluster, [namespace], "call restore(…, isolated=False)", allowed)
    isolation.begin({key: obj for key, obj in content.objects.items() if key not in left_out})
    return Safeguards(left_out, isolation)


def _has_policies(content: NamespaceContent, cluster: ConnectedCluster) -> bool:
    policy_kinds = {
        (kind.group, kind.kind) for kind in cluster.kinds if unevaluated.effect_of(kind)
    }
    return any((key.group, key.kind) in policy_kinds for key in content.objects)
