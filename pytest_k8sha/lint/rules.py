"""The checks that run on manifests: the same functions as on a cluster, without the input that manifests lack."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.routes import ROUTE_KINDS
from pytest_k8sha.core.catalogue.check_index import bundled_checks, functions_for, installed_checks
from pytest_k8sha.core.catalogue.declaration import spec_of
from pytest_k8sha.core.catalogue.system_checks import third_party_checks
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Severity as CheckSeverity
from pytest_k8sha.lint.api_versions import is_custom
from pytest_k8sha.lint.engine.finding import Rule, Severity
from pytest_k8sha.models.workloads.resource_checks import resource_rule_of

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.manifest_set import ManifestSet

    Judge = Callable[[ManifestSet], Iterable[Finding]]

SEVERITIES: dict[CheckSeverity, Severity] = {
    CheckSeverity.CRITICAL: "error",
    CheckSeverity.HIGH: "error",
    CheckSeverity.MEDIUM: "warning",
    CheckSeverity.LOW: "note",
}
"""The lint severity for each check severity."""

READ_BY_RULES = {
    ("gateway.networking.k8s.io", k)
    for k in ("Gateway", "ListenerSet", "ReferenceGrant", *ROUTE_KINDS)
}
"""Custom resources that a rule reads, and that are not always the subject of a result."""

NEED_A_CLUSTER = {
    spec.id: spec.needs_cluster for spec in bundled_checks().values() if spec.needs_cluster
}
"""The checks of workloads that cannot run on manifests, with what each needs."""


def judge(applied: ManifestSet) -> Iterator[tuple[str, Finding]]:
    """Yields the check id and the result for each rule and subject."""
    for spec in installed_checks().values():
        if not spec.on_manifests:
            continue

        with suppress(NotEvaluated):  # there is no subject
            for result in spec.on_manifests(applied):
                yield spec.id, result

    yield from _judge_custom_resources(applied)


def _judge_custom_resources(applied: ManifestSet) -> Iterator[tuple[str, Finding]]:
    """Applies the checks that the systems declare for one kind of custom resource."""
    custom = [manifest for manifest in applied.manifests if is_custom(manifest.data)]
    if not custom:
        return

    by_kind = grouped(((m.data["apiVersion"], m.kind), m.data) for m in custom)
    # Importing the checks of all systems takes longer than linting most folders.
    for function in (*functions_for(by_kind), *third_party_checks().values()):
        rule = resource_rule_of(function)
        spec = spec_of(function)
        if not rule or not spec:
            continue

        for obj in by_kind.get((rule.api_version, rule.kind), ()):
            for result in rule.evaluate(obj):
                yield spec.id, result


@cache
def rule_of(check: str) -> Rule:
    """Returns the lint rule that stands for the check with this id."""
    spec = installed_checks()[check]
    page = "docs/checks.md" if spec.on_manifests else "docs/writing-systems.md"
    return Rule(
        check, SEVERITIES[spec.severity], spec.title, spec.why, spec.remedy.rstrip("."), page=page
    )
