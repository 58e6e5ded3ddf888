"""Finds a required pod affinity that selects no pod, so that the scheduler places no new pod."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.selectors import text
from pytest_k8sha.models.workloads import remedies
from pytest_k8sha.models.workloads.unread_kinds import WORKLOADS

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Inventory

CODE = "affinity-selects-nothing"
_TERMS = "affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution"


def unmatched_affinities(inventory: Inventory) -> Iterator[Finding]:
    """Yields a failure for each workload that must run next to pods that its namespace does not have."""
    indexes = inventory.indexes
    for workload in inventory.workloads:
        if not workload.replicas:
            continue

        for index, term in enumerate(value_at(workload.pod, _TERMS) or ()):
            # The inventory may lack the pods of other namespaces.
            namespaces = term.get("namespaces") or [workload.namespace]
            if "namespaceSelector" in term or namespaces != [workload.namespace]:
                continue

            selector = term.get("labelSelector")
            templates = indexes.template_labels(workload.namespace)
            pods = indexes.pod_labels(workload.namespace)
            if any(templates.select(selector)) or any(pods.select(selector)):
                continue

            remedy = "correct the labelSelector of the pod affinity; for pods of another namespace, add namespaces"
            failure = Finding.failed(
                workload,
                f"its required pod affinity {text(selector)} matches no pod of the namespace, so new pods stay Pending",
                rule="a required pod affinity matches at least one pod",
                remedy=remedies.for_workload(workload, remedy),
                field=f"spec.template.spec.{_TERMS}[{index}]",
                code=CODE,
            )
            yield inventory.unread.doubt(failure, *WORKLOADS)
            break
