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
from pytest_k8sha.models.workloads.pod_references import RECREATED, references

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.whatif.replicas import Source

WORKLOADS = ("deployments.apps", "replicasets.apps", "statefulsets.apps", "daemonsets.apps")
BUDGETS = "poddisruptionbudgets.policy"
VOLUMES = ("persistentvolumes", "persistentvolumeclaims")
_STORAGE = (*VOLUMES, "storageclasses.storage.k8s.io", "csinodes.storage.k8s.io")
_WEBHOOKS = (
    "mutatingwebhookconfigurations.admissionregistration.k8s.io",
    "validatingwebhookconfigurations.admissionregistration.k8s.io",
)
ADMISSION = (
    "namespaces",
    "limitranges",
    "resourcequotas",
    *_WEBHOOKS,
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
    *_STORAGE,
)
"""The resources that decide whether a new pod is admitted, is scheduled and can start."""
_REFERRED_TO_AS = {
    "configmaps": "ConfigMap",
    "runtimeclasses.node.k8s.io": "RuntimeClass",
    "serviceaccounts": "ServiceAccount",
    **dict.fromkeys(_STORAGE, "PersistentVolumeClaim"),
}
"""The resources that matter only to a pod that refers to an object of this kind."""


def require(snapshot: ClusterSnapshot, resources: Iterable[str]) -> None:
    """Raises `Inconclusive` if one of the resources could not be read from the cluster."""
    unread = [resource for resource in resources if resource in snapshot.unread]
    if unread:
        reason = snapshot.unread[unread[0]]
        problem = f"{', '.join(unread)} could not be read ({reason})"
        raise Inconclusive(problem, remedy=remedy_for(reason))


def require_for_drains(source: Source) -> None:
    """Raises `Inconclusive` without budgets or volumes: one pod that cannot leave its node stops a whole drain."""
    has_claims = any(replica.claims for replica in source.replicas)
    require(source.snapshot, [BUDGETS, *VOLUMES] if has_claims else [BUDGETS])


def dependent_workloads(source: Source) -> dict[str, set[str]]:
    """Returns, for the resources that only some replacements need, the workloads that need them."""
    dependents: dict[str, set[str]] = {resource: set() for resource in _REFERRED_TO_AS}
    for resource in dependents.keys() & source.snapshot.unread.keys():
        for replica in source.by_revision.values():
            required = references(replica.pod["spec"])
            kinds = {kind for kind, name, _ in required if (kind, name) not in RECREATED}
            if replica.workload and _REFERRED_TO_AS[resource] in kinds:
                dependents[resource].add(replica.workload)

    # The pods of a DaemonSet name it as their owner, and never move.
    dependents["daemonsets.apps"] = set()
    if not any(source.snapshot[resource] for resource in _WEBHOOKS):
        dependents["services"] = set()
    return dependents


def withhold_passes(
    judge: Judge,
    snapshot: ClusterSnapshot,
    resources: Iterable[str],
    dependents: Mapping[str, set[str]] | None = None,
) -> None:
    """If the snapshot lacks one of the resources, skips the subjects that have passed, and adds an inconclusive
    finding for that resource. Failures remain. A resource in ``dependents`` affects only its subjects there."""
    dependents = dependents or {}
    unread = sorted(snapshot.unread.keys() & set(resources))
    missing = [name for name in unread if name not in dependents or dependents[name]]

    for index, finding in enumerate(judge.findings):
        subject = finding.subject
        needed = [name for name in missing if name not in dependents or subject in dependents[name]]
        if finding.is_passed and needed:
            reason = f"the result depends on {', '.join(needed)}, which could not be read"
            judge.findings[index] = Finding.skipped(subject, reason, about=finding.object)

    for resource in missing:
        reason = snapshot.unread[resource]
        problem = f"they could not be read ({reason}); {remedy_for(reason)}"
        judge.inconclusive(ObjectRef.for_name(resource), problem)
