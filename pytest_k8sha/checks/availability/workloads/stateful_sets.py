"""The health of StatefulSets: ready pods, few restarts, bound claims."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import name_of, namespace_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import long_running_statuses
from pytest_k8sha.core.kubernetes.storage import claim_template_names, stateful_set_claim
from pytest_k8sha.models.workloads.model import Inventory, Workload, require
from pytest_k8sha.models.workloads.results import code_of
from pytest_k8sha.models.workloads.root_causes import dead_node_of_workload

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge

RESTARTS = 5
"""A container with more restarts than this is considered to be crash-looping."""


@check(
    "AVL-STS-003",
    "Every StatefulSet is healthy: all pods are ready with few restarts, and every claim is bound",
    severity="high",
    impact="observe",
    why="If a member is already missing, the next failure may cause a loss of quorum or an outage.",
    remedy="Read the events of the pod or claim that the finding names.",
    controls=[
        "SOC2:A1.2",
        "ISO-27001:A.8.14",
        "NIST-800-53r5:CP-2",
        "NIST-800-53r5:SI-13",
        "DORA:7",
    ],
    causes=[Cause("unhealthy-statefulset")],
    on_copy="configuration",
    needs_cluster="pods and claims",
)
def check_health(cluster: Cluster, inventory: Inventory, judge: Judge) -> None:
    """No container or native sidecar may have restarted more than 5 times."""
    require(
        [workload for workload in inventory.scalable if workload.kind == "StatefulSet"],
        "running StatefulSet",
    )
    judge.add(health(inventory, cluster.snapshot.list("v1", "PersistentVolumeClaim")))


def health(inventory: Inventory, claims: Iterable[Mapping[str, Any]]) -> Iterator[Finding]:
    """Evaluates the health of each StatefulSet. ``claims`` are all PersistentVolumeClaims."""
    phases = {(namespace_of(c), name_of(c)): value_at(c, "status.phase") or "" for c in claims}

    for workload in inventory.workloads_of_kind("StatefulSet"):
        if workload.derived:
            continue
        if not workload.replicas:
            yield Finding.skipped(workload, "it is scaled to 0", code="scaled-to-zero")
            continue

        problems = [*_pod_problems(inventory, workload), *_claim_problems(workload, phases)]
        codes = [code for code, _ in problems]
        texts = [text for _, text in problems]
        only_unready = codes == ["pods-not-ready"]
        yield Finding.that(
            not problems,
            workload,
            "; ".join(texts) or f"{workload.replicas} pods are ready",
            rule=f"all pods are ready, no container was restarted more than {RESTARTS} times, and every claim is bound",
            remedy="read the events of the pod or claim that is named, and the log of the container's last run",
            code=code_of("unhealthy", codes),
            caused_by=dead_node_of_workload(inventory, workload) if only_unready else None,
        )


def _pod_problems(inventory: Inventory, workload: Workload) -> Iterator[tuple[str, str]]:
    """Yields a cause code and a message for missing ready pods, and for each container that restarts often."""
    ready = inventory.ready_count(workload)
    if ready < workload.replicas:
        yield "pods-not-ready", f"{ready} of {workload.replicas} pods are ready"

    for pod in inventory.pods_of(workload):
        for container in long_running_statuses(pod):
            restarts = int(container.get("restartCount") or 0)
            if restarts > RESTARTS:
                text = f"{container['name']} of {pod['metadata']['name']} was restarted {restarts} times"
                yield "frequent-restarts", text


def _claim_problems(
    workload: Workload, phases: Mapping[tuple[str, str], str]
) -> Iterator[tuple[str, str]]:
    """Returns the unbound claims, by the names that the controller generates (``TEMPLATE-SET-NUMBER``)."""
    first = int((workload.spec.get("ordinals") or {}).get("start") or 0)
    for template in claim_template_names(workload.spec):
        for number in range(first, first + workload.replicas):
            name = stateful_set_claim(template, f"{workload.name}-{number}")
            phase = phases.get((workload.namespace, name), "missing")
            if phase != "Bound":
                yield "claim-not-bound", f"claim {name} is {phase}"
