"""The cause of a real failure, and the verdict of the read-only rules that are responsible for that cause."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from itertools import chain

from pytest_k8sha.checks.availability.restarts.placement import Placement
from pytest_k8sha.checks.availability.workloads.disruptions import budgets, updates
from pytest_k8sha.checks.availability.workloads.pod_placement import replacements
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.restarts import next_pods
from pytest_k8sha.models.restarts.admission import Admission
from pytest_k8sha.models.restarts.lookup import Lookup
from pytest_k8sha.models.workloads.model import Inventory
from tests.integration.whatif.helpers.real_faults import QUOTA

BUDGET, PLACEMENT, RESOURCES = "budget", "placement", "resources"
RESOURCES_AND_PLACEMENT, VOLUME_LIMIT, EXCEEDED_QUOTA = (
    "resources and placement",
    "volume limit",
    "quota",
)
SHORTAGES = RESOURCES, RESOURCES_AND_PLACEMENT, VOLUME_LIMIT

_BY_OTHER_PODS = re.compile("free ports|topology spread|affinity rules|ReadWriteOncePod")
_WORST_FIRST = (Verdict.FAILED, Verdict.INCONCLUSIVE, Verdict.NOT_EVALUATED, Verdict.PASSED)
_Findings = defaultdict[tuple[str, str], list[Finding]]


def cause_of(refusals: Collection[str], *, blocks: bool) -> str:
    """``refusals`` are the scheduler's messages, which name the first filter that refused each node."""
    text = " ".join(refusals)
    if "Insufficient" in text:
        return RESOURCES_AND_PLACEMENT if _BY_OTHER_PODS.search(text) else RESOURCES
    if "max volume count" in text:
        return VOLUME_LIMIT
    if set(refusals) == {QUOTA}:
        return EXCEEDED_QUOTA
    return BUDGET if blocks and not refusals else PLACEMENT


class Rules:
    """Runs AVL-PDB-001, AVL-PDB-002, AVL-SPR-002, AVL-STA-004, AVL-STA-007 and AVL-WRK-006 once for all set-ups."""

    def __init__(self, inventory: Inventory) -> None:
        lookup = Lookup(inventory.objects)
        placement, admission = Placement(inventory, lookup), Admission(lookup, minor=34)
        pods = [
            pod for pod in next_pods.predict(inventory, bool) if isinstance(pod, next_pods.NextPod)
        ]
        self._coverage = _by_workload(budgets.coverage(inventory))
        self._budget = _by_workload(budgets.satisfiable(inventory) if inventory.budgets else ())
        self._placement = _by_workload(replacements.replaceable(inventory))
        self._room = _by_workload(finding for pod in pods for finding in placement.room(pod))
        self._quota = _by_workload(finding for pod in pods for finding in admission.built_in(pod))
        self._rollout = _by_workload(updates.rollout(inventory))

    def verdict(
        self, namespace: str, name: str, cause: str, nodes: Collection[str], *, is_rollout: bool
    ) -> Verdict:
        """The verdict of the rule for the cause, unless a related rule fails or is inconclusive. That a related rule
        skips the workload does not excuse a pass.

        ``nodes`` are those that are down at the same time. For a workload that recovers, ``cause`` is empty, and the
        rules about placement and room count."""
        by_cause: dict[str, tuple[_Findings, ...]] = {
            BUDGET: (self._budget, self._coverage),
            PLACEMENT: (self._placement,),
            RESOURCES: (self._room,),
            RESOURCES_AND_PLACEMENT: (self._room, self._placement),
            VOLUME_LIMIT: (self._room,),
            EXCEEDED_QUOTA: (self._quota,),
            "": (self._placement, self._room),
        }
        rules = by_cause[cause]
        if is_rollout:
            rules = (self._rollout, *rules)
        own, *related = (rule[namespace, name] for rule in rules)
        findings = [*own, *(f for f in chain(*related) if f.is_failed or f.is_inconclusive)]
        verdicts = (
            f.verdict for f in findings if len(nodes) > 1 or not _is_skipped_for_zones(f, name)
        )
        return min(verdicts, key=_WORST_FIRST.index, default=Verdict.NOT_EVALUATED)


def _is_skipped_for_zones(finding: Finding, name: str) -> bool:
    return finding.verdict is Verdict.NOT_EVALUATED and finding.subject.endswith(
        f"/{name} over zones"
    )


def _by_workload(findings: Iterable[Finding]) -> _Findings:
    """The budgets of the workload ``w1`` are named ``w1-0`` and ``w1-1``."""
    groups: _Findings = defaultdict(list)
    for finding in findings:
        assert finding.object, finding
        groups[finding.object.namespace, finding.object.name.partition("-")[0]].append(finding)
    return groups
