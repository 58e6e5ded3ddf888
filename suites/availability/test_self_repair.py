"""The cluster repairs itself: a leader, a node and a zone are taken away, and given back."""

from collections.abc import Mapping

from pytest_k8sha import Cluster, Judge, check
from pytest_k8sha.suites.availability import leader_election
from pytest_k8sha.suites.availability.power_loss import PowerLosses
from pytest_k8sha.workloads.model import Inventory

RECOVERY = ["SOC2:A1.2", "SOC2:A1.3", "ISO-27001:A.8.14", "ISO-27001:A.5.30", "NIST-800-53r5:CP-4", "DORA:11"]


@check(
    "AVL-LDR-002",
    "When a leader dies, another instance leads in time, and pods are scheduled again",
    severity="high",
    impact="disrupt",
    why="Without a leader no pod is scheduled and no lost pod replaced, and a second failure becomes an outage.",
    remedy="Run the scheduler and the controller manager on three members, with leader election.",
    controls=RECOVERY,
    requires=["faults:members"],
)
def test_a_dead_leader_is_replaced(cluster: Cluster, namespace: str, judge: Judge, goals: Mapping[str, float]) -> None:
    found = leader_election.candidates(cluster, judge, goals["takeover"])
    if found:
        leader_election.kill_leaders(cluster, judge, namespace, found)
        leader_election.restart(cluster, judge, namespace, found)


@check(
    "AVL-LDR-003",
    "A leader that hangs or is cut off is replaced in time, and stops leading when it comes back",
    severity="high",
    impact="disrupt",
    why="A leader that only seems dead may go on, and two leaders then schedule and scale the same pods.",
    remedy="Run the scheduler and the controller manager on three members, with the default leader election.",
    controls=RECOVERY,
    requires=["faults:members"],
)
def test_a_silent_leader_is_replaced(
    cluster: Cluster, namespace: str, judge: Judge, goals: Mapping[str, float]
) -> None:
    found = leader_election.candidates(cluster, judge, goals["takeover"])
    if found:
        leader_election.freeze_leaders(cluster, judge, namespace, found)


@check(
    "AVL-NOD-001",
    "The pods of a lost node are evicted and replaced in time",
    severity="high",
    impact="disrupt",
    why="A pod that stays bound to a lost node is missing capacity until an operator notices.",
    remedy="Give tolerations a key or tolerationSeconds, and keep nodes on which the replacements may run.",
    controls=RECOVERY,
    requires=["faults:heartbeat", "nodes>=2"],
)
def test_a_lost_node_is_made_up_for(
    cluster: Cluster, namespace: str, present: Inventory, judge: Judge, power_losses: PowerLosses
) -> None:
    power_losses.judge_replacement("AVL-NOD-001", cluster, judge, namespace, present)


@check(
    "AVL-ZON-001",
    "The pods of a lost zone are evicted, and replaced in the other zones",
    severity="high",
    impact="disrupt",
    why=(
        "Until the pods are replaced, the other zones carry the load with fewer replicas, and the next failure is "
        "an outage."
    ),
    remedy=(
        "Spread replicas over zones with nodeTaintsPolicy: Honor, and keep capacity for the replicas of a lost zone."
    ),
    controls=RECOVERY,
    requires=["faults:heartbeat", "zones>=2"],
)
def test_a_lost_zone_is_made_up_for(
    cluster: Cluster, namespace: str, present: Inventory, judge: Judge, power_losses: PowerLosses
) -> None:
    power_losses.judge_replacement("AVL-ZON-001", cluster, judge, namespace, present)
