"""Keeps a rehearsal from passing because its copy lacks objects that could not be read.

Secrets and custom resources are in none of these lists. A read-only role usually leaves them out, so the result names
them as a gap of the copy.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.control_plane import ADMISSION_PLUGINS
from pytest_k8sha.clusters.providers.twin.policies import BINDINGS, POLICIES
from pytest_k8sha.clusters.providers.twin.snapshot import remedy_for
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import ObjectRef

if TYPE_CHECKING:
    from collections.abc import Iterable

    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.rules.judge import Judge

WORKLOADS = ("deployments.apps", "replicasets.apps", "statefulsets.apps", "daemonsets.apps")
ADMISSION = (
    "namespaces",
    "limitranges",
    "resourcequotas",
    "mutatingwebhookconfigurations.admissionregistration.k8s.io",
    "validatingwebhookconfigurations.admissionregistration.k8s.io",
    POLICIES,
    BINDINGS,
)
"""The resources that decide whether the API server accepts an object."""
NEW_PODS = (
    *WORKLOADS,
    *ADMISSION,
    *ADMISSION_PLUGINS,
    "configmaps",
    "services",  # they lead to the pods of webhooks
    "persistentvolumeclaims",
    "persistentvolumes",
    "storageclasses.storage.k8s.io",
    "csinodes.storage.k8s.io",
)
"""The resources that decide whether a new pod is admitted, is scheduled and can start."""


def require(snapshot: ClusterSnapshot, resources: Iterable[str]) -> None:
    """Raises `Inconclusive` if one of the resources could not be read from the cluster."""
    unread = [resource for resource in resources if resource in snapshot.unread]
    if unread:
        reason = snapshot.unread[unread[0]]
        problem = f"{', '.join(unread)} could not be read ({reason})"
        raise Inconclusive(problem, remedy=remedy_for(reason))


def withhold_passes(judge: Judge, snapshot: ClusterSnapshot, resources: Iterable[str]) -> None:
    """If the snapshot lacks one of the resources, skips the subjects that have passed, and adds an inconclusive
    finding for that resource. Failures remain."""
    missing = sorted(snapshot.unread.keys() & set(resources))
    if not missing:
        return

    skip_reason = f"the result depends on {', '.join(missing)}, which could not be read"
    for index, finding in enumerate(judge.findings):
        if finding.is_passed:
            skipped = Finding.skipped(finding.subject, skip_reason, about=finding.object)
            judge.findings[index] = skipped

    for resource in missing:
        reason = snapshot.unread[resource]
        problem = f"they could not be read ({reason}); {remedy_for(reason)}"
        judge.inconclusive(ObjectRef.for_name(resource), problem)
