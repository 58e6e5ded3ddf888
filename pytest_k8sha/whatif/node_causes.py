"""Names the nodes as the root cause of rehearsed failures: there are too few, or one runs all replicas."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.pod_placement import shared_nodes
from pytest_k8sha.core.finding import Finding, RootCause
from pytest_k8sha.core.text import plural
from pytest_k8sha.models.scheduler.topology import Topology
from pytest_k8sha.whatif import verdicts
from pytest_k8sha.whatif.outcomes import CAPACITY, ScenarioOutcome, Shortage

if TYPE_CHECKING:
    from pytest_k8sha.whatif.replicas import Source


def add(
    findings: Sequence[Finding], source: Source, outcomes: Sequence[ScenarioOutcome]
) -> Iterator[Finding]:
    """Yields the findings about the outcomes, with a root cause for those that the nodes explain."""
    shortage = _too_few_nodes(source, outcomes)
    shared = {}
    if any(finding.code == verdicts.COLOCATED for finding in findings):
        shared = shared_nodes.causes(Topology(source.inventory))

    for finding in findings:
        cause = finding.caused_by
        if finding.code in {CAPACITY, "too-few-nodes"}:
            cause = shortage
        elif finding.code == verdicts.COLOCATED:
            cause = shared.get(finding.subject)

        yield replace(finding, caused_by=cause) if finding.is_failed else finding


def _too_few_nodes(source: Source, outcomes: Sequence[ScenarioOutcome]) -> RootCause | None:
    """Describes the scenario that needs the most nodes. None if no scenario certainly lacks any."""
    shortages = {
        o.scenario: o.shortage for o in outcomes if o.shortage and not o.shortage.mitigation
    }
    if not shortages:
        return None

    scenario = max(shortages, key=lambda key: (shortages[key].nodes, shortages[key].pods))
    worst = shortages[scenario]

    size = str(len(source.nodes))
    if source.only_zone:
        size += ", in one zone"

    setting = verdicts.setting(scenario)
    effect = verdicts.describe_shortage(replace(worst, like=()))
    title = f"The cluster has too few nodes ({size}): {setting[0].lower()}{setting[1:]}, {effect}"

    remedy = _nodes_to_add(worst)
    if not all(s.nodes and Counter(s.like) <= Counter(worst.like) for s in shortages.values()):
        remedy += "; then check again, because another failure may need other nodes"
    return RootCause("too-few-nodes", title, remedy)


def _nodes_to_add(shortage: Shortage) -> str:
    if not shortage.nodes:
        return f"add a node with more {' or '.join(shortage.resources)} than the remaining ones"

    parts = []
    for name, count in Counter(shortage.like).items():
        nodes = plural(count, "node")
        parts.append(f"{nodes} like {name}")
    return f"add {' and '.join(parts)}"
