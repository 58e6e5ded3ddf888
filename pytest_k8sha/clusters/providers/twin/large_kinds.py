"""Chooses the objects of a very large custom kind that a rehearsal needs.

The API server of a copy keeps all objects in memory, and thousands of finished runs decide nothing about where pods go.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.compressed_list import is_large
from pytest_k8sha.clusters.providers.twin.policies import POLICIES
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.kubernetes.owners import owner_references
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.registry import systems

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object

_REHEARSED_SUITES = frozenset({"availability", "tenancy"})


def is_needed_whole(kind: Kind, snapshot: ClusterSnapshot) -> bool:
    """Whether an admission policy reads the kind, or a system does for the checks of a rehearsal."""
    for policy in snapshot[POLICIES]:
        parameters = policy["spec"].get("paramKind") or {}
        if (group_of(parameters), parameters.get("kind")) == (kind.group, kind.kind):
            return True

    for system in systems():
        for rule in system.reads:
            has_kind = rule.api_group == kind.group and {kind.plural, "*"} & set(rule.resources)
            if has_kind and _REHEARSED_SUITES.intersection(rule.suites):
                return True
    return False


def pod_owners(objects: Iterable[Object], snapshot: ClusterSnapshot) -> list[Object]:
    """Returns the objects that own a running or pending pod, directly or through objects of the snapshot."""
    by_uid: dict[str, Object] = {}
    for others in snapshot.objects.values():
        if not is_large(others):
            by_uid |= {obj["metadata"].get("uid"): obj for obj in others}

    owner_uids = set()
    dependents = [pod for pod in snapshot["pods"] if not is_terminated(pod)]
    while dependents:
        for reference in owner_references(dependents.pop()):
            uid = reference["uid"]
            if uid in by_uid and uid not in owner_uids:
                dependents.append(by_uid[uid])
            owner_uids.add(uid)

    return [obj for obj in objects if obj["metadata"].get("uid") in owner_uids]
