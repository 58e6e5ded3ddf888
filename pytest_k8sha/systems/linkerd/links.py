"""The mistakes in Links between clusters, and in the Services that are exported through them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import go_durations
from pytest_k8sha.core.kubernetes.selectors import is_empty
from pytest_k8sha.extension import FieldPath, Rule, annotations_of, labels_of, lint_rule, value_at
from pytest_k8sha.systems.linkerd.mistakes import REJECTED

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope

NOT_MIRRORED = Rule(
    "LNT-041",
    "error",
    "A Linkerd Link or export that mirrors no Service",
    "The other cluster's Service never appears or never becomes ready, so no traffic can move to it.",
    "generate the Link with `linkerd multicluster link-gen`, and export Services with a label",
)

GROUP = "multicluster.linkerd.io"
EXPORTED = "mirror.linkerd.io/exported"
FEDERATED = "mirror.linkerd.io/federated"
SELECTORS = ("selector", "remoteDiscoverySelector", "federatedServiceSelector")
NUMBERS_AS_TEXT = ("gatewayPort", "probeSpec.port", "probeSpec.failureThreshold")
GENERATE = "generate the Link and its Secret with `linkerd multicluster link-gen` against the target cluster"


@lint_rule(REJECTED, NOT_MIRRORED, kinds=[(GROUP, "Link")])
def link_mistakes(link: Object, _: Scope) -> Iterator[Finding]:
    """Yields the fields of a Link that have the wrong type, or without which it mirrors nothing."""
    spec = link.get("spec") or {}

    def at(field: str) -> FieldPath:
        return FieldPath(link, ("spec", *field.split(".")))

    for field in NUMBERS_AS_TEXT:
        value = value_at(spec, field)
        if isinstance(value, int):
            yield REJECTED.failed(
                f"not-a-string:{field}", at(field), f"{field} must be a string", f'write "{value}"'
            )

    if not spec.get("clusterCredentialsSecret"):
        message = "it has no clusterCredentialsSecret, so the mirror controller cannot read the target cluster"
        yield NOT_MIRRORED.failed(
            "no-credentials", at("clusterCredentialsSecret"), message, GENERATE
        )

    if not any(map(_selects, map(spec.get, SELECTORS))):
        message = "it has no selector, and a missing or empty selector mirrors no Service"
        remedy = f'set spec.selector to {{matchLabels: {{{EXPORTED}: "true"}}}}'
        yield NOT_MIRRORED.failed("no-selector", at("selector"), message, remedy)

    required = ["targetClusterName"]
    if spec.get("gatewayAddress"):
        required += ["gatewayPort", "gatewayIdentity"]
    if value_at(spec, "probeSpec.path"):
        required += ["probeSpec.port", "probeSpec.period"]

    for field in required:
        if not value_at(spec, field):
            yield NOT_MIRRORED.failed(f"missing:{field}", at(field), f"it has no {field}", GENERATE)

    period = value_at(spec, "probeSpec.period")
    if period and go_durations.parse(str(period)) is None:
        message = "probeSpec.period is not a duration, so the gateway is never probed"
        yield NOT_MIRRORED.failed(
            "invalid-period", at("probeSpec.period"), message, "write a duration such as 3s"
        )


def _selects(selector: Object | None) -> bool:
    return not is_empty(selector or {})


@lint_rule(NOT_MIRRORED, kinds=[("", "Service")])
def export_mistakes(service: Object, _: Scope) -> Iterator[Finding]:
    """Yields the export labels that a Service has only as annotations."""
    annotations = annotations_of(service)
    for key in (EXPORTED, FEDERATED):
        if key not in annotations or key in labels_of(service):
            continue
        message = f"{key} is an annotation, but Links select Services by label, so the Service is not exported"
        at = FieldPath(service, ("metadata", "annotations", key))
        yield NOT_MIRRORED.failed("export-as-annotation", at, message, "move it to metadata.labels")
