"""The rules for the clusters of one Submariner broker."""

from collections.abc import Iterator

from pytest_k8sha.extension import FieldPath, Finding, LintRules, Object, Scope, lint_rule, name_of
from pytest_k8sha.lint.for_systems.network_rules import RANGES
from pytest_k8sha.models.network.address_ranges import NOUNS, overlaps_between
from pytest_k8sha.systems.submariner import GROUP
from pytest_k8sha.systems.submariner.address_ranges import FIELDS, ranges_of, routed


@lint_rule(RANGES, kinds=[(GROUP, "Cluster")])
def cluster_mistakes(cluster: Object, scope: Scope) -> Iterator[Finding]:
    """Compares a Cluster with those before it in its namespace."""
    for name, other in scope.by_name(GROUP, "Cluster", cluster["metadata"]["namespace"]).items():
        overlaps = overlaps_between(
            ranges_of(cluster), ranges_of(other), [*routed(cluster), *routed(other)]
        )
        if name < name_of(cluster):
            for entry, other_entry in overlaps[:1]:
                at = FieldPath(cluster, ("spec", FIELDS[entry.purpose]))
                message = f"its {NOUNS[entry.purpose]} {entry.value} overlaps the {other_entry}"
                remedy = "use separate ranges, or deploy the broker with Globalnet and join the clusters again"
                yield RANGES.failed(f"clusters-overlap:{name}", at, message, remedy)


LINT_RULES = [LintRules.of(__name__)]
