"""The advice for a workload whose replicas would share data, or would conflict: another replica needs a decision."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.rules.workloads import namespaces, operators, singletons, state

if TYPE_CHECKING:
    from pytest_k8sha.rules.workloads.workload import Workload

ADD_REPLICAS = (
    "Add replicas only where the pods keep no data and may run at the same time; a database needs replication with "
    "failover."
)
"""For the remedy of a check, which must be right for any workload."""

_CONTROLLER = re.compile(r"\b(controller|operator|scheduler|exporter)\b")
_REPLICATED = re.compile(
    r"\b(ingress|traefik|kong|coredns|kube-dns|webhook|istiod|metrics-server)|gateway\b"
)
"""Matches the names of add-on components that are made to run several replicas."""


def decision(workload: Workload) -> str:
    """The choices for a workload that must not simply get another replica; empty for any other workload."""
    reason = singletons.exemption(workload.pod)
    if reason:
        return f"accept an outage while its pod is replaced: {reason}"

    if workload.derived:
        replicas_field: str | None = workload.replicas_field
    else:
        replicas_field = operators.fields_of(workload.operator).get("replicas")
    # An operator that has a replica count gives a new replica its data.
    if replicas_field or not state.may_keep_data(workload):
        return ""

    data = f"its data ({', '.join(state.data_volumes(workload)) or 'in the pod'})"
    if workload.replicas > 1:
        return f"decide whether it needs another member, and add one only by a procedure that replicates {data}"

    choices = "move the data to a database or object store"
    if state.is_database(workload):
        # The same for all databases, so that their entry of the to-do list can show it.
        data = "its data"
        choices = (
            "set up replication with failover, move to an operator or a managed service that does"
        )

    return f"decide how to protect {data}, which more replicas would not replicate: {choices}, or accept the outage"


def may_run_alone(workload: Workload) -> bool:
    """Whether only the documentation of its program can tell if a second replica is safe."""
    if workload.replicas > 1 or workload.operator or _REPLICATED.search(workload.name):
        return False
    if workload.kind == "StatefulSet" or _CONTROLLER.search(workload.name):
        return True
    return namespaces.is_system(workload.namespace) or namespaces.is_add_on(workload.namespace)


def qualified(workload: Workload, remedy: str) -> str:
    """A remedy that runs more pods at once, with its condition, or else the decision that replaces it."""
    choices = decision(workload)
    if choices:
        return choices

    condition = (
        "accept the outage, unless its program supports several replicas, as with leader election"
    )
    if not may_run_alone(workload):
        return remedy

    return f"{condition}; if so, {remedy}"
