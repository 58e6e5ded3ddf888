"""Checks that new nodes can take the pods of the nodes before them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.node_pools import differences
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.models.network.addons import NETWORK_ADDONS
from pytest_k8sha.models.workloads.controls import CAPACITY
from pytest_k8sha.models.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.checks.availability.restarts.checks import Restarts
    from pytest_k8sha.core.verdicts.judge import Judge


@check(
    "AVL-STA-010",
    "New nodes offer what the nodes before them do, and have addresses for their pods",
    severity="high",
    impact="observe",
    why="A mistake in the template of a node pool shows only when the old nodes are gone and the new ones fill up.",
    remedy="Correct the template of the new nodes, and keep the old nodes until then.",
    controls=CAPACITY,
    causes=[
        Cause(
            "new-nodes-differ",
            "maintenance",
            "The new nodes of {object} offer less than the nodes before them",
            cluster_wide=True,
        ),
        Cause(
            "more-pods-than-addresses",
            "maintenance",
            "Nodes accept more pods than {object} {has|have} IP addresses for",
            code="more-pods-than-addresses",
            cluster_wide=True,
        ),
    ],
    on_copy="configuration",
    needs_cluster="nodes",
)
def check_new_nodes(restarts: Restarts, judge: Judge) -> None:
    """Compares the newest nodes of each pool with its older ones, and a pool with the one that it
    replaces. A pool counts as replaced if all its nodes are cordoned, and a newer pool is the only
    other one, has the same name apart from a suffix, or has the same instance type and taints.

    The check fails if the new nodes:

    - have less than 60 % of the allocatable disk, and less than 80 GiB;
    - have less than 80 % of the allocatable memory or 70 % of the pods, with the same instance type;
    - lack a label, an extended resource or a CSI driver that a pod on the old nodes needs, or have a
      taint that it does not tolerate. Nodes get 15 minutes for these;
    - have another architecture, and pods that are ready on the old nodes do not start on them.

    The last two apply only to the pools of EKS, GKE, AKS and kOps, since others, such as those of
    Karpenter, may be mixed on purpose. Nodes without the label of a pool are not compared.

    With the Amazon VPC CNI and without prefix delegation, it also fails if nodes accept more pods
    than their instance type has addresses for. The common sizes of the families C, M, R and T are
    known. A copy lacks the settings of the plugin.
    """
    findings = list(differences.findings(restarts.inventory, restarts.lookup, restarts.read_at))
    for addon in NETWORK_ADDONS:
        if addon.address_shortages:
            findings += addon.address_shortages(restarts.inventory)

    require(findings, "node pool with several nodes")
    judge.add(findings)
