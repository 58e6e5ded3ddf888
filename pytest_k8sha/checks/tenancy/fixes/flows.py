"""Gives the requests of a tenant a limited priority level with separate queues."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.fair_share.flow_control import API, Flow
from pytest_k8sha.checks.tenancy.fixes.bindings import owners
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.core.kubernetes.objects import annotations_of, name_of

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.models.tenants.tenant import Tenant

DEFAULT_LEVEL = "global-default"
QUEUING = {"queues": 64, "handSize": 8}
"""The defaults of the API server."""


def separate(cluster: Cluster, tenants: Sequence[Tenant], flow: Flow) -> Fix | None:
    """Returns the fix that gives a flow its own queues. None for the API server's own configuration, and for a
    FlowSchema that also matches the platform."""
    try:
        schemas = _by_name(cluster, "FlowSchema")
        levels = _by_name(cluster, "PriorityLevelConfiguration")
    except K8shaError:
        return None

    schema = schemas.get(flow.schema)
    level = levels.get(DEFAULT_LEVEL if flow.level.exempt else flow.level.name)
    if not schema or not level:
        return None
    if _is_built_in(schema) or level["spec"]["type"] == "Exempt":
        return None

    for rule in schema["spec"].get("rules") or ():
        if not all(owners(tenants, _subject(subject)) for subject in rule["subjects"]):
            return None

    patches = []
    # Without a distinguisherMethod, all requests of a FlowSchema are one flow, and share their queues.
    if flow.level.exempt or not flow.by:
        spec = {
            "priorityLevelConfiguration": {"name": name_of(level)},
            "distinguisherMethod": {"type": flow.by or "ByUser"},
        }
        patches.append(changes.patch(schema, {"spec": spec}, "merge"))

    queuing = level["spec"]["limited"]["limitResponse"].get("queuing") or {}
    if queuing.get("queues", 0) < 2:
        if _is_built_in(level):
            return None
        limited = {"limitResponse": {"type": "Queue", "queuing": QUEUING}}
        patches.append(changes.patch(level, {"spec": {"limited": limited}}, "merge"))

    summary = (
        f"Give the requests of FlowSchema {flow.schema} separate queues in priority level {name_of(level)}; a client "
        "that floods the API server is throttled."
    )
    assumption = "the requests of these clients fit in the priority level"
    return Fix(summary, tuple(patches), assumption=assumption)


def _by_name(cluster: Cluster, kind: str) -> dict[str, Mapping[str, Any]]:
    return {name_of(obj): obj for obj in cluster.snapshot.of_kind(API, kind)}


def _is_built_in(obj: Mapping[str, Any]) -> bool:
    """Whether the API server maintains the object, and so reverts changes to it."""
    return annotations_of(obj).get("apf.kubernetes.io/autoupdate-spec") == "true"


def _subject(subject: Mapping[str, Any]) -> str:
    """Returns a subject of a FlowSchema as ``User NAME`` or ``Group NAME``."""
    account = subject.get("serviceAccount")
    if account:
        return f"User system:serviceaccount:{account['namespace']}:{account['name']}"
    return f"{subject['kind']} {subject[subject['kind'].lower()]['name']}"
