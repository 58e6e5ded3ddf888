"""The cause of a real failure, and the verdict of the read-only rules that are responsible for that cause."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable

from pytest_k8sha.clusters.kube.objects import labels_of, owner_of
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.rules.workloads import budgets, replacements, updates
from pytest_k8sha.rules.workloads.model import Inventory
from pytest_k8sha.rules.workloads.restarts import next_pods
from pytest_k8sha.rules.workloads.restarts.lookup import Lookup
from pytest_k8sha.rules.workloads.restarts.placement import Placement
from tests.integration.whatif.real_faults import QUOTA

BUDGET, PLACEMENT, RESOURCES = "budget", "placement", "resources"
UNJUDGED = "resources and placement", "volume limit", "quota"
"""The causes that only a rehearsal evaluates."""

_BY_OTHER_PODS = re.compile("free ports|topology spread|affinity rules|ReadWriteOncePod")
_WORST_FIRST = (Verdict.FAILED, Verdict.INCONCLUSIVE, Verdict.NOT_EVALUATED, Verdict.PASSED)


def cause_of(refusals: Collection[str], *, blocks: bool) -> str:
    """``refusals`` are the scheduler's messages, which name the first filter that refused each node."""
    text = " ".join(refusals)
    if "Insufficient" in text:
        return UNJUDGED[0] if _BY_OTHER_PODS.search(text) else RESOURCES
    if "max volume count" in text:
        return UNJUDGED[1]
    if set(refusals) == {QUOTA}:
        return UNJUDGED[2]
    return BUDGET if blocks and not refusals else PLACEMENT


class Rules:
    """Runs AVL-PDB-001, AVL-PDB-002, AVL-SPR-002, AVL-STA-007 and AVL-WRK-006 once for all set-ups."""

    def __init__(self, inventory: Inventory) -> None:
        placement = Placement(inventory, Lookup(inventory.objects))
        pods = [pod for pod in next_pods.predict(inventory, bool) if isinstance(pod, next_pods.NextPod)]
        self._pods = [pod for pod in inventory.pods if owner_of(pod).get("kind") != "DaemonSet"]
        satisfiable = budgets.satisfiable(inventory) if inventory.budgets else ()
        self._budget = _by_workload([*budgets.coverage(inventory), *satisfiable])
        self._placement = _by_workload(replacements.replaceable(inventory))
        self._room = _by_workload(finding for pod in pods for finding in placement.room(pod))
        self._rollout = _by_workload(updates.rollout(inventory))

    def verdict(self, namespace: str, name: str, cause: str, nodes: Collection[str], *, is_rollout: bool) -> Verdict:
        """``nodes`` are those that are down at the same time. For a workload that recovers, ``cause`` is empty, and
        the verdict is that of the rules about placement or rollouts."""
        key = namespace, name
        placement = [f for f in self._placement[key] if len(nodes) > 1 or not _is_skipped_for_zones(f, name)]
        if cause == BUDGET:
            findings = self._budget[key]
        elif cause == RESOURCES:  # AVL-STA-007 is about one replica, while all others stay where they are
            moved = [labels_of(pod).get("app") for pod in self._pods if pod["spec"].get("nodeName") in nodes]
            findings = self._room[key] if len(nodes) == 1 and moved == [name] else []
        elif cause in UNJUDGED:
            findings = []
        elif is_rollout:
            findings = [*self._rollout[key], *(f for f in placement if f.is_failed or f.is_inconclusive)]
        else:
            findings = placement
        return min((finding.verdict for finding in findings), key=_WORST_FIRST.index, default=Verdict.NOT_EVALUATED)


def _is_skipped_for_zones(finding: Finding, name: str) -> bool:
    return finding.verdict is Verdict.NOT_EVALUATED and finding.subject.endswith(f"/{name} over zones")


def _by_workload(findings: Iterable[Finding]) -> defaultdict[tuple[str, str], list[Finding]]:
    """The budgets of the workload ``w1`` are named ``w1-0`` and ``w1-1``."""
    groups: defaultdict[tuple[str, str], list[Finding]] = defaultdict(list)
    for finding in findings:
        assert finding.object, finding
        groups[finding.object.namespace, finding.object.name.partition("-")[0]].append(finding)
    return groups
