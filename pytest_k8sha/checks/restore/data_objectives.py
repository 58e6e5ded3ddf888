"""Finds the RPO of each claim and database in the restore plan and its business impact analysis (BIA)."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore import bia_map
from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.impact_analysis import bia
from pytest_k8sha.models.workloads import inventory as inventories

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.experiments.backups.plan import RestorePlan
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.workloads.model import Inventory


def rpos_of(
    cluster: Cluster, claims: Sequence[Claim], namespaces: Collection[str], plan: RestorePlan
) -> dict[Claim, float]:
    """Returns the RPO in seconds of each claim that has one."""
    default = plan.objectives.oldest
    rpos = {} if default is None else dict.fromkeys(claims, default)
    if plan.bia is None:
        return rpos

    inventory = inventories.read(cluster, namespaces)
    names = {claim: _names(inventory, claim) for claim in claims}
    return rpos | bia_map.rpos(bia.load(plan.bia), declared_map(cluster.snapshot), names)


def _names(inventory: Inventory, claim: Claim) -> list[str]:
    """Returns the objects by which a BIA can name the data of a claim."""
    names = [str(ObjectRef.of(claim.obj))]
    workload = claim.workload
    if workload is None:
        return names

    names.append(str(workload.ref))
    names += [str(ObjectRef.of(service)) for service in inventory.services_of(workload)]
    if workload.operator:
        names.append(f"{workload.operator['kind']} {claim.namespace}/{workload.operator['name']}")
    return names
