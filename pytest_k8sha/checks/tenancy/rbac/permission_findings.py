"""The parts of a finding about an excess permission: its namespace, text, code and remedy."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.models.rbac.grants import DEFAULT_BINDINGS, RBAC_REASON, Explanation, granted_by
from pytest_k8sha.models.rbac.rbac_rules import FOR_USERS
from pytest_k8sha.models.workloads.namespaces import is_system

if TYPE_CHECKING:
    from pytest_k8sha.models.rbac.access_types import Pair
    from pytest_k8sha.models.tenants.tenant import Persona


def responsible(binding_namespace: str, home: str) -> str:
    """Returns the namespace whose owner must revoke a permission: that of the RoleBinding, or the subject's ``home`` if
    the binding is cluster-scoped or in a system namespace."""
    if binding_namespace and not (home and is_system(binding_namespace)):
        return binding_namespace
    return home


def namespace_for(persona: Persona, reason: str) -> str:
    """Like `responsible`, for a reason of the authorizer."""
    grant = granted_by(reason)
    return responsible(grant[0] if grant else "", persona.home)


def usual_in(namespaces: Collection[str], explanation: Explanation) -> str:
    """Returns why a permission is acceptable in the holder's own namespaces: a user-facing role of Kubernetes grants it
    there. Empty for any other permission."""
    grant = RBAC_REASON.search(explanation.text)
    if (
        not grant
        or grant["binding"] != "RoleBinding"
        or not explanation.origin.is_default
        or grant["rolename"] not in FOR_USERS
    ):
        return ""
    if grant["name"].partition("/")[2] not in namespaces:
        return ""

    return (
        f'ClusterRole "{grant["rolename"]}" of Kubernetes grants it to users who can already run pods as these '
        "accounts; to revoke it, bind a role of your own instead"
    )


def remedy(explanation: Explanation) -> str:
    """Returns what to change: the rule if the binding is the tenant's own, otherwise the binding."""
    # The authorizer puts the namespace after a name, and reports put it first.
    grant = RBAC_REASON.search(
        re.sub(r'(RoleBinding|ServiceAccount) "([^"/]+)/([^"]+)"', r'\1 "\3/\2"', explanation.text)
    )
    if not grant:
        return "revoke the permission in the cluster's authorizer that grants it"

    role = f'{grant["role"]} "{grant["rolename"]}"'
    is_default_binding = f"{grant['subject']} {grant['who']}" in DEFAULT_BINDINGS.get(
        grant["rolename"], ()
    )
    origin = explanation.origin
    if origin.is_default and not is_default_binding:
        return (
            f'bind {grant["subject"]} "{grant["who"]}" by {grant["binding"]} "{grant["name"]}" to a role of your own '
            f"without this rule: Kubernetes restores the rules of {role}"
        )

    if origin.aggregated_from:
        role = f'ClusterRole "{origin.aggregated_from}", which is aggregated into {role}'
    if is_default_binding:
        return (
            f"remove the rule from {role}; keep the binding, because clients need the default rules"
        )

    return (
        f"remove only these permissions from {role}, unless one of its subjects uses them. Or remove "
        f'{grant["subject"]} "{grant["who"]}" from {grant["binding"]} "{grant["name"]}", if it does not need the role'
    )


def listing(pairs: Iterable[Pair], most: int = 12) -> str:
    """Formats permissions grouped by resource: ``get, list secrets; create pods/exec; …``."""
    verbs = _verbs_by_resource(pairs)
    shown = "; ".join(f"{', '.join(names)} {resource}" for resource, names in verbs[:most])
    if len(verbs) > most:
        return f"{shown}; and {len(verbs) - most} more resources"
    return shown


def permissions_code(pairs: Iterable[Pair]) -> str:
    """Formats permissions for a cause code, so that additional permissions produce a new finding."""
    return ";".join(
        f"{','.join(verbs)} {resource}" for resource, verbs in _verbs_by_resource(pairs)
    )


def _verbs_by_resource(pairs: Iterable[Pair]) -> list[tuple[str, list[str]]]:
    """Groups the verbs by resource, with the most dangerous resources first."""
    verbs = grouped((pair.what, pair.verb) for pair in pairs)
    dangerous = ("secrets", "pods/exec", "*")
    resources = sorted(verbs, key=lambda name: (not name.startswith(dangerous), name))
    return [(resource, verbs[resource]) for resource in resources]
