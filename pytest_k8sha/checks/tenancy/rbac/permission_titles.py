"""Says in the title of a problem who can do what, by the most dangerous of the permissions."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.rbac.permission_findings import listing
from pytest_k8sha.models.rbac.access_types import READING

if TYPE_CHECKING:
    from pytest_k8sha.core.model import ObjectRef
    from pytest_k8sha.models.rbac.access_types import Pair

_ABILITIES = (
    ("secrets", READING, "read every Secret"),
    ("pods/exec", {"create"}, "run commands in every pod"),
    ("pods", {"create"}, "create pods"),
    ("serviceaccounts/token", {"create"}, "get a token for every service account"),
    ("nodes/proxy", {"get", "create"}, "use the kubelet API of every node"),
    ("pods", {"delete"}, "delete every pod"),
    ("persistentvolumeclaims", {"update", "patch"}, "change every PersistentVolumeClaim"),
)
"""A resource, the verbs of which one is enough, and what they allow. The most dangerous comes first."""
_SHOWN = 2


def title(grant: Sequence[ObjectRef], pairs: Sequence[Pair]) -> str:
    """Returns the title for the permissions of a binding. ``grant`` has the binding and its subject.

    Empty if RBAC did not give the permissions.
    """
    if not grant:
        return ""

    binding, subject = grant
    scope = f"in namespace {binding.namespace}" if binding.namespace else "in the cluster"
    return f"{subject} can {_describe(pairs)} {scope}, through {{object}}"


def _describe(pairs: Sequence[Pair]) -> str:
    abilities = []
    for resource, verbs, ability in _ABILITIES:
        # A permission for one object has that name in `what`, and so does not count as one for all.
        if any(pair.what == resource and pair.verb in verbs for pair in pairs):
            abilities.append(ability)
    if abilities:
        return " and ".join(abilities[:_SHOWN])

    dangerous = [pair for pair in pairs if pair.verb not in READING or pair.resource == "secrets"]
    return listing(dangerous or pairs, most=_SHOWN)
