"""The advice for a workload whose replicas would share data, or would conflict: another replica needs a decision."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.rollouts import uses_recreate
from pytest_k8sha.core.model import Purpose
from pytest_k8sha.models.workloads import namespaces, operators, singletons, state
from pytest_k8sha.models.workloads.purposes import purpose_of

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Inventory
    from pytest_k8sha.models.workloads.workload import Workload

ADD_REPLICAS = (
    "Add replicas only where the pods keep no data and may run at the same time; a database needs replication with "
    "failover."
)
"""For the remedy of a check, which must be right for any workload."""

ADD_VOLUME = (
    "export the data, because the next step replaces the pod. Then mount a PersistentVolumeClaim at the data "
    "directory (in a Deployment, also replace the strategy with Recreate), and import the data"
)
REPLICATE = (
    "set up replication with automatic failover, for example with an operator; more replicas alone do not "
    "copy the data"
)

_CONTROLLER = re.compile(r"\b(controller|operator|scheduler|exporter)\b")
_REPLICATED = re.compile(
    r"\b(ingress|traefik|kong|coredns|kube-dns|webhook|istiod|metrics-server)|gateway\b"
)
"""Matches the names of add-on components that are made to run several replicas."""


def decision(workload: Workload, inventory: Inventory | None = None) -> str:
    """The next step for a workload that must not simply get another replica; empty for any other workload.

    With ``inventory``, a database is also recognized by the ports of its Services.
    """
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

    # These are the same for all databases, so that their entry of the to-do list can show them.
    purpose = purpose_of(inventory, workload) if inventory else None
    if purpose is Purpose.EPHEMERAL_DATABASE:
        return ADD_VOLUME
    if purpose is Purpose.DATABASE or state.is_database(workload):
        return REPLICATE

    return (
        "decide whether it may be down while its pod is replaced; if not, follow the program's guide to high "
        f"availability, because more replicas alone do not replicate {data}"
    )


def is_replicated(workload: Workload) -> bool:
    """Whether the workload is known to work with several pods at once."""
    if workload.replicas > 1:
        return True

    # A team's own "payment-gateway" only has a similar name.
    return _is_of_add_on(workload) and bool(_REPLICATED.search(workload.name))


def _is_of_add_on(workload: Workload) -> bool:
    return namespaces.is_system(workload.namespace) or namespaces.is_add_on(workload.namespace)


def stops_first(workload: Workload) -> bool:
    """Whether an update stops the only pod before it starts another. That is no default, so somebody chose it."""
    if workload.replicas != 1:
        return False

    max_surge = value_at(workload.spec, "strategy.rollingUpdate.maxSurge")
    return uses_recreate(workload.spec) or max_surge in {0, "0%"}


def is_single_by_choice(inventory: Inventory, workload: Workload) -> bool:
    """Whether one replica and the strategy Recreate say that the owner accepts an outage to never run two pods.

    A database has this strategy because of its volume, which says nothing about the outage.
    """
    if workload.replicas != 1 or not uses_recreate(workload.spec):
        return False
    return not (inventory.indexes.autoscaler_of(workload) or state.is_database(workload))


def may_run_alone(workload: Workload) -> bool:
    """Whether only the documentation of its program can tell if a second replica is safe."""
    if workload.replicas > 1 or workload.operator or _REPLICATED.search(workload.name):
        return False
    if workload.kind == "StatefulSet" or _CONTROLLER.search(workload.name):
        return True
    return _is_of_add_on(workload)


def qualified(workload: Workload, remedy: str) -> str:
    """A remedy that runs more pods at once, with its condition, or else the decision that replaces it."""
    choices = decision(workload)
    if choices:
        return choices

    if stops_first(workload):
        return (
            f"if two pods may run at once, {remedy}; otherwise accept the outage, because its update strategy may be "
            "there to prevent that"
        )
    if may_run_alone(workload):
        return f"only if two pods may run at once, as with leader election, {remedy}"
    if workload.replicas == 1 and not (workload.operator or is_replicated(workload)):
        return f"if two pods may run at once, {remedy}"
    return remedy
