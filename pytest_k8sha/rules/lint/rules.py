"""The checks that run on manifests. Each uses the same function as on a cluster, without the input that manifests
cannot provide."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING, cast

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Severity as CheckSeverity
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.rules.catalogue import Catalogue, spec_of
from pytest_k8sha.rules.lint import api_versions, route_rules, tenancy_rules
from pytest_k8sha.rules.lint.engine.finding import Rule
from pytest_k8sha.rules.system_checks import checks_by_id
from pytest_k8sha.rules.workloads import budgets, conflicts, containers, ingresses, references, scale_down, spread
from pytest_k8sha.rules.workloads.model import subject
from pytest_k8sha.rules.workloads.resource_checks import resource_rule_of

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from pytest_k8sha.rules.catalogue import CheckSpec
    from pytest_k8sha.rules.lint.engine.finding import Severity
    from pytest_k8sha.rules.lint.manifest_set import ManifestSet
    from pytest_k8sha.rules.lint.objects import Manifest
    from pytest_k8sha.rules.workloads.model import Inventory, Object

    Judge = Callable[[ManifestSet], Iterable[Finding]]

SEVERITIES: dict[CheckSeverity, Severity] = {
    CheckSeverity.CRITICAL: "error",
    CheckSeverity.HIGH: "error",
    CheckSeverity.MEDIUM: "warning",
    CheckSeverity.LOW: "note",
}
"""The lint severity for each check severity."""


def _selectors(applied: ManifestSet) -> Iterator[Finding]:
    """A selector may match pods that are in no manifest, or labels that the pods get at run time."""
    inventory = applied.inventory
    selecting = {subject(obj): obj["spec"].get("selector") for obj in (*inventory.services, *inventory.budgets)}
    for result in references.selectors(inventory):
        namespace = result.subject.split()[1].partition("/")[0]
        if result.location.field.startswith("spec.selector"):
            if not applied.shows_pods(namespace):
                result = result.as_inconclusive(f"the manifests do not show all pods of {namespace}")
            elif later := applied.later_labels(namespace, selecting[result.subject] or {}):
                reason = f"pods may get the label {', '.join(later)} while they run"
                result = result.as_inconclusive(reason)
        yield result


def _three_replicas(applied: ManifestSet) -> Iterator[Finding]:
    """Skips workloads with one replica, which AVL-WRK-001 reports."""
    single = {result.subject for result in references.replicas(applied.inventory, 2) if result.is_failed}
    return (result for result in references.replicas(applied.inventory, 3) if result.subject not in single)


def _coverage(applied: ManifestSet) -> Iterator[Finding]:
    for result in budgets.coverage(applied.inventory):
        if result.is_failed and not applied.complete:
            result = result.as_inconclusive("its budget may be in a manifest that cannot be read")
        yield result


def _rollout(applied: ManifestSet) -> Iterator[Finding]:
    """Skips StatefulSets with one replica, which AVL-WRK-001 reports."""
    return (
        result
        for result in budgets.rollout(applied.inventory)
        if result.is_passed or result.location.field != "spec.replicas"
    )


def _images(applied: ManifestSet) -> Iterator[Finding]:
    """An image with a placeholder that a later step fills in, such as ``${IMAGE}``, is inconclusive."""
    for result in containers.images(applied.inventory):
        if "$" in result.seen:
            result = result.as_inconclusive("the image has a variable")
        yield result


def _services_unknown(name: str, namespace: str) -> Finding:
    return Finding.inconclusive(name, f"the manifests do not show all Services of {namespace}")


def _ingress_backends(applied: ManifestSet) -> Iterator[Finding]:
    yield from route_rules.references(applied)
    checkable = []
    for ingress in applied.inventory.ingresses:
        namespace = ingress["metadata"]["namespace"]
        if applied.shows_services(namespace):
            checkable.append(ingress)
        else:
            yield _services_unknown(subject(ingress), namespace)
    yield from conflicts.ingress_backends(replace(applied.inventory, ingresses=checkable))


def _stateful_services(applied: ManifestSet) -> Iterator[Finding]:
    checkable = []
    for workload in applied.inventory.workloads:
        if not workload.spec.get("serviceName") or applied.shows_services(workload.namespace):
            checkable.append(workload)
        else:
            yield _services_unknown(str(workload), workload.namespace)
    yield from references.stateful_services(replace(applied.inventory, workloads=checkable))


def _autoscalers(inventory: Inventory) -> list[Object]:
    return [scaler for scaler in inventory.autoscalers if scaler["kind"] == "HorizontalPodAutoscaler"]


def _autoscaler_targets(applied: ManifestSet) -> Iterator[Finding]:
    inventory = applied.inventory
    scalers = []
    for scaler in _autoscalers(inventory):
        if not applied.shows_pods(scaler["metadata"]["namespace"]):  # its target may be in other manifests
            scaler = {**scaler, "spec": {**scaler["spec"], "scaleTargetRef": {}}}
        scalers.append(scaler)
    return references.autoscalers(replace(inventory, autoscalers=scalers), real=False)


def _scale_down(applied: ManifestSet) -> Iterable[Finding]:
    return scale_down.dips(replace(applied.inventory, autoscalers=_autoscalers(applied.inventory)))


def _retries(applied: ManifestSet) -> Iterator[Finding]:
    """The manifests rarely include the controller, so its settings are inferred from the Ingresses."""
    classes = {
        manifest.name: manifest.data
        for manifest in applied.of_kind("IngressClass")
        if manifest.group == "networking.k8s.io"
    }
    controllers = ingresses.infer(applied.inventory.ingresses, classes)
    return ingresses.retries(applied.inventory.ingresses, controllers)


AVAILABILITY: dict[str, dict[str, Judge]] = {
    "test_placement.py": {
        "AVL-WRK-001": lambda applied: references.replicas(applied.inventory, 2),
        "AVL-WRK-002": _three_replicas,
        "AVL-SPR-001": lambda applied: spread.spread_constraints(applied.inventory),
        "AVL-SPR-002": lambda applied: spread.replaceable(applied.inventory),
    },
    "test_containers.py": {
        "AVL-PRB-001": lambda applied: containers.probes(applied.inventory),
        "AVL-PRB-002": lambda applied: containers.distinct_probes(applied.inventory),
        "AVL-WRK-003": lambda applied: containers.shutdown(applied.inventory),
        "AVL-WRK-004": lambda applied: containers.resources(applied.inventory),
        "AVL-WRK-005": _images,
    },
    "test_budgets.py": {
        "AVL-PDB-001": _coverage,
        "AVL-PDB-002": lambda applied: budgets.satisfiable(applied.inventory),
        "AVL-WRK-006": _rollout,
    },
    "test_selectors.py": {
        "AVL-SEL-001": _selectors,
        "AVL-SEL-002": _ingress_backends,
        "AVL-SEL-003": lambda applied: conflicts.shared_selectors(applied.inventory),
        "AVL-STS-001": _stateful_services,
        "AVL-HPA-001": _autoscaler_targets,
        "AVL-HPA-003": _scale_down,
    },
    "test_ingresses.py": {"AVL-ING-002": _retries},
}
TENANCY: dict[str, dict[str, Judge]] = {
    "test_access.py": {"TEN-ACC-008": tenancy_rules.default_accounts, "TEN-ACC-011": tenancy_rules.public_subjects},
    "test_network.py": {"TEN-NET-015": tenancy_rules.unused_policies},
    "test_policies.py": {"TEN-POL-007": tenancy_rules.operations},
    "test_quota.py": {"TEN-QUO-003": tenancy_rules.quotas},
}
SUITES = {"availability": AVAILABILITY, "tenancy": TENANCY}
"""The rules by suite, by the file that declares their check, and by its id."""

READ_BY_RULES = {
    ("gateway.networking.k8s.io", kind)
    for kind in (
        "Gateway",
        "ListenerSet",
        "ReferenceGrant",
        "HTTPRoute",
        "GRPCRoute",
        "TLSRoute",
        "TCPRoute",
        "UDPRoute",
    )
}
"""Custom resources that a rule reads, and that are not always the subject of a result."""

NEED_A_CLUSTER = {
    "AVL-CRT-002": "certificates",
    "AVL-IMG-001": "pods",
    "AVL-RUN-001": "pods",
    "AVL-PDB-003": "the API server's answer",
    "AVL-PLC-001": "pods and nodes",
    "AVL-PLC-002": "pods and nodes",
    "AVL-STS-003": "pods and claims",
    "AVL-WBH-001": "pods",
    "AVL-WRK-007": "the state of rollouts",
}
"""The workload checks that cannot run on manifests, with what each reads from a cluster."""


def judge(applied: ManifestSet) -> Iterator[tuple[str, Finding]]:
    """Yields the check id and the result for each rule and subject."""
    for files in SUITES.values():
        for rules in files.values():
            for check, rule in rules.items():
                try:
                    for result in rule(applied):
                        yield check, result
                except NotEvaluated:  # there is no subject
                    continue
    # Without a custom resource, the checks of the systems are not imported.
    if custom := [manifest for manifest in applied.manifests if _is_custom_resource(manifest)]:
        for check, (_, function) in checks_by_id().items():
            if (resource_rule := resource_rule_of(function)) is None:
                continue
            for manifest in custom:
                if (manifest.data["apiVersion"], manifest.kind) == (resource_rule.api_version, resource_rule.kind):
                    yield from ((check, result) for result in resource_rule.evaluate(manifest.data))


def _is_custom_resource(manifest: Manifest) -> bool:
    return "." in manifest.group and not api_versions.class_of(str(manifest.data["apiVersion"]), manifest.kind)


def _test_file(check: str) -> tuple[str, str] | None:
    """Returns the suite and the file of a check in `SUITES`; None for any other."""
    return next(((suite, file) for suite, files in SUITES.items() for file in files if check in files[file]), None)


@cache
def rule_of(check: str) -> Rule:
    """Returns a check as a lint rule. For a check in `SUITES`, only the file that declares it is read."""
    if location := _test_file(check):
        spec, page = Catalogue.of([bundled("suites", *location)]).checks[check], "docs/checks.md"
    else:
        spec, page = cast("CheckSpec", spec_of(checks_by_id()[check][1])), "docs/writing-systems.md"
    remedy = spec.remedy.rstrip(".")
    return Rule(check, SEVERITIES[spec.severity], spec.title, spec.why, remedy, page=page)
