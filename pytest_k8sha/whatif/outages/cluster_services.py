"""The loss of the cluster DNS, of each webhook, and of the control plane.

These only inform. AVL-DNS-001, AVL-WBH-001 and AVL-STA-008 report what is avoidable about them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.restarts.cold_start import uses_cluster_dns
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.models.admission import admission_requests
from pytest_k8sha.whatif.outages.model import Outage, Running, some

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.replicas import Source

_IP_ADDRESS = re.compile(r"[\d.]+|.*:.*")
_ANY_POD = admission_requests.Request("CREATE", "", "pods", {"metadata": {"name": "default"}})


def dns(workloads: Sequence[Running], calls: DependencyMap) -> Outage:
    callers = {edge.caller for edge in calls.needed if not _IP_ADDRESS.fullmatch(edge.target)}
    affected = []
    for workload, pod in workloads:
        if str(workload.ref) in callers and uses_cluster_dns(pod["spec"]):
            affected.append(workload)

    effect = "pods keep their open connections, but cannot connect by name"
    if affected:
        effect += f", which stops the configured calls of {some(affected)}"
    return Outage("the cluster DNS", effect, len(affected))


def webhooks(source: Source, workloads: Sequence[Running]) -> list[Outage]:
    """Returns the loss of each webhook that a new pod needs, first those that fail closed."""
    relevant = list(_pod_webhooks(source))
    if not relevant:
        return []

    requests = []
    for workload, pod in workloads:
        namespace = source.find("namespaces", workload.namespace)
        namespace = namespace or {"metadata": {"name": workload.namespace}}
        requests.append((workload, admission_requests.to_create(pod, namespace)))

    outages = []
    for webhook in sorted(relevant, key=_fails_open):
        matches = [(workload, request.matched_by(webhook)) for workload, request in requests]
        affected = [workload for workload, match in matches if match is not False]
        if not affected:
            continue

        effect = f"pods keep running, but {some(affected)} cannot replace a pod"
        if _fails_open(webhook):
            effect = f"pods keep running, but new ones of {some(affected)} lack what it adds"
        if any(match is None for _, match in matches):
            effect += ", unless its matchConditions exclude them"
        outages.append(Outage(f"webhook {webhook['name']}", effect, len(affected)))
    return outages


def control_plane(source: Source, workloads: Sequence[Running], leases: Sequence[Object]) -> Outage:
    # By the convention of client-go, the holder is the name of the pod, followed by "_" and a random id.
    holders = {str(value_at(lease, "spec.holderIdentity")).partition("_")[0] for lease in leases}
    leaders = []
    for workload, _ in workloads:
        if not holders.isdisjoint(map(name_of, source.inventory.pods_of(workload))):
            leaders.append(workload)

    effect = "pods keep running and containers restart, but no pod is replaced, added or taken out of a Service"
    if leaders:
        effect += f"; {some(leaders)} cannot renew a Lease, and may stop"
    return Outage("the control plane", effect, len(workloads))


def _pod_webhooks(source: Source) -> Iterator[Object]:
    """Yields the webhooks for new pods, except those that only validate and are ignored when they are down."""
    validating = (hook for hook in source.webhooks("validating") if not _fails_open(hook))
    for webhook in (*source.webhooks("mutating"), *validating):
        if _ANY_POD.matched_by({"rules": webhook.get("rules")}):
            yield webhook


def _fails_open(webhook: Object) -> bool:
    return webhook.get("failurePolicy") == "Ignore"
