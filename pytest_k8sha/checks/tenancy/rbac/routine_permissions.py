"""Recognizes the permissions that ordinary programs need beyond their namespace, and that give no control over others.

A log collector reads pods to label their logs, a database reads its node to learn its zone, and a server asks the API
server to review a token. The lists name what is harmless, so that anything unknown counts as a problem.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.models.rbac.access_types import READING

if TYPE_CHECKING:
    from pytest_k8sha.core.model import ObjectRef
    from pytest_k8sha.models.rbac.access_types import Pair

_DISCOVERY = {
    "": {"endpoints", "events", "pods", "replicationcontrollers", "services"},
    "apps": {"daemonsets", "deployments", "replicasets", "statefulsets"},
    "batch": {"cronjobs", "jobs"},
    "discovery.k8s.io": {"endpointslices"},
    "events.k8s.io": {"events"},
    "networking.k8s.io": {"ingresses"},
}
"""The namespaced resources that programs read to find pods and their owners, by API group."""

_REQUESTS = {
    ("authentication.k8s.io", "tokenreviews"),
    ("authorization.k8s.io", "subjectaccessreviews"),
    ("certificates.k8s.io", "certificatesigningrequests"),
}
"""Creating one of these only asks a question, or asks for a certificate that somebody else must approve."""

_DESCRIPTIVE_SUBRESOURCES = {"", "finalizers", "metrics", "stats", "status"}
"""Reading another subresource, such as ``nodes/proxy`` or ``pods/exec``, can run commands or show data."""


def are_routine(grant: Sequence[ObjectRef], pairs: Iterable[Pair], *, is_namespaced: bool) -> bool:
    """Whether a binding gives only routine permissions, and gives them to the service account of one program.

    ``grant`` has the binding and its subject. It is empty if RBAC did not give the permissions.
    """
    is_program = any(ref.kind == "ServiceAccount" and ref.name != "default" for ref in grant)
    return is_program and all(_is_routine(pair, is_namespaced=is_namespaced) for pair in pairs)


def _is_routine(pair: Pair, *, is_namespaced: bool) -> bool:
    if pair.verb == "create":
        return not pair.subresource and (pair.group, pair.resource) in _REQUESTS
    if pair.verb not in READING or pair.subresource not in _DESCRIPTIVE_SUBRESOURCES:
        return False
    return not is_namespaced or pair.resource in _DISCOVERY.get(pair.group, ())
