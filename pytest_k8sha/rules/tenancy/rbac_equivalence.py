"""Groups namespaces in which a user has the same permissions, so that one access review covers them all.

In a namespace where no RoleBinding names a user, only ClusterRoleBindings apply. A large cluster has thousands of
service accounts, each named in only a few of hundreds of namespaces. Other authorizers can distinguish any two
namespaces, so if there is one, every namespace is reviewed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.rules.tenancy.access import REVIEWS, Scan, rules_of
from pytest_k8sha.rules.tenancy.rbac_rules import API_VERSION, subject_name
from pytest_k8sha.rules.tenancy.tenant import Persona

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster


def group_by_bindings(questions: Iterable[tuple[Persona, Sequence[str]]]) -> list[tuple[Persona, list[str]]]:
    """Groups the namespaces of each persona. A review of the first namespace holds for its whole group."""
    listed = list(questions)
    in_many_namespaces = next((persona for persona, spaces in listed if len(spaces) > 1), None)
    bound = _namespaces_by_subject(in_many_namespaces.cluster) if in_many_namespaces else None
    if bound is None:
        return [(persona, [space]) for persona, spaces in listed for space in spaces]
    groups_of_personas = []
    for persona, spaces in listed:
        bound_spaces = set[str]().union(*(bound.get(name, ()) for name in (persona.user, *persona.groups)))
        groups_of_personas += [(persona, [space]) for space in spaces if space in bound_spaces]
        if unbound := [space for space in spaces if space not in bound_spaces]:
            groups_of_personas.append((persona, unbound))
    return groups_of_personas


def format_namespaces(spaces: Sequence[str]) -> str:
    """Formats a group of namespaces, to follow the subject in a message."""
    suffix = f" and {len(spaces) - 1} more, where they have the same bindings" if len(spaces) > 1 else ""
    return f"in {spaces[0]}{suffix}" if spaces[0] else "at the cluster scope"


def _namespaces_by_subject(cluster: Cluster) -> dict[str, set[str]] | None:
    """Maps each user and group to the namespaces where a RoleBinding names it. Returns None if RBAC is not the only
    authorizer, or if the bindings cannot be read."""
    try:
        if _has_other_authorizers(cluster):
            return None
        bindings = cluster.snapshot.current(API_VERSION, "RoleBinding")
    except RequestError:
        return None
    namespaces: dict[str, set[str]] = {}
    for binding in bindings:
        space = binding["metadata"]["namespace"]
        for subject in binding.get("subjects") or []:
            namespaces.setdefault(subject_name(subject, space), set()).add(space)
    return namespaces


def _has_other_authorizers(cluster: Cluster) -> bool:
    """Detects other authorizers. A webhook makes every list of rules incomplete. ABAC lists its rules, but unlike RBAC
    it gives a reason when it denies an unknown user."""
    unknown_user = Persona(cluster, "stranger", user=nonce("k8sha-nobody"))
    rules = rules_of(Scan(unknown_user, "default"))
    if rules is None or not rules[1]:
        return True
    body = unknown_user.review("get", resource="secrets", namespace="default")
    status = cluster.client.request("POST", REVIEWS, body=body)["status"]
    return bool(status.get("allowed") or status.get("reason"))
