"""Groups namespaces in which a user has the same permissions, so that one access review covers them all.

In a namespace where no RoleBinding names a user, only ClusterRoleBindings apply. A large cluster has thousands of
service accounts, each named in only a few of hundreds of namespaces. Other authorizers can distinguish any two
namespaces, so if there is one, every namespace is reviewed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.models.rbac.authorizers import ALLOWS_MORE, Authorizers
from pytest_k8sha.models.rbac.rbac_rules import API_VERSION, subject_name

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.models.tenants.tenant import Persona


def group_by_bindings(
    questions: Iterable[tuple[Persona, Sequence[str]]],
) -> list[tuple[Persona, list[str]]]:
    """Groups the namespaces of each persona. A review of the first namespace holds for its whole group."""
    listed = list(questions)
    # The bindings are read only if there is something to group.
    with_several = [persona for persona, spaces in listed if len(spaces) > 1]
    bound = _namespaces_by_subject(with_several[0].cluster) if with_several else None

    groups = []
    for persona, spaces in listed:
        if bound is None:
            groups += [(persona, [space]) for space in spaces]
            continue

        bound_spaces: set[str] = set()
        for name in (persona.user, *persona.groups):
            bound_spaces.update(bound.get(name, ()))

        groups += [(persona, [space]) for space in spaces if space in bound_spaces]
        unbound = [space for space in spaces if space not in bound_spaces]
        if unbound:
            groups.append((persona, unbound))
    return groups


def format_namespaces(spaces: Sequence[str]) -> str:
    """Formats a group of namespaces, to follow the subject in a message."""
    first, *others = spaces
    if not first:
        return "at the cluster scope"
    if others:
        return f"in {first} and {len(others)} more, where they have the same bindings"
    return f"in {first}"


def _namespaces_by_subject(cluster: ConnectedCluster) -> dict[str, list[str]] | None:
    """Maps each user and group to the namespaces where a RoleBinding names it. Returns None if RBAC is not the only
    authorizer, or if the bindings cannot be read."""
    authorizers = Authorizers.of(cluster)
    if not authorizers.only_rbac or ALLOWS_MORE in authorizers.doubts:
        return None

    try:
        bindings = cluster.snapshot.current(API_VERSION, "RoleBinding")
    except RequestError:
        return None

    bound = [
        (binding["metadata"]["namespace"], binding.get("subjects") or []) for binding in bindings
    ]
    return grouped(
        (subject_name(subject, space), space) for space, subjects in bound for subject in subjects
    )
