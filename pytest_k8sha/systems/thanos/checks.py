"""Checks the objects of the Prometheus Operator that belong to a global view with Thanos. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.extension import Cause, NotEvaluated, Problem, resource_check
from pytest_k8sha.systems.prometheus.checks import CONTROLS
from pytest_k8sha.systems.thanos import GROUP

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object


@resource_check(
    "FLT-THA-001",
    "Every ThanosRuler has a query endpoint and selects rules",
    api_version=f"{GROUP}/v1",
    kind="ThanosRuler",
    severity="high",
    why="A ruler without them evaluates nothing, so no alert covers several clusters.",
    remedy="Set spec.queryEndpoints and spec.ruleSelector.",
    controls=CONTROLS,
    causes=[Cause("thanos-ruler-idle", "broken", "{object} {evaluates|evaluate} no rules")],
)
def check_ruler(ruler: Object) -> Iterator[Problem]:
    """The check fails if a ThanosRuler has neither `queryEndpoints` nor `queryConfig`, or has no
    `ruleSelector`.
    """
    spec = ruler.get("spec") or {}
    if not spec.get("queryEndpoints") and not spec.get("queryConfig"):
        message = "it has neither queryEndpoints nor queryConfig, so the operator creates no pods"
        yield Problem(
            message, "no-query", "spec.queryEndpoints", remedy="list the addresses of Thanos Query"
        )

    if spec.get("ruleSelector") is None:
        remedy = "set spec.ruleSelector to the labels of the rules that span clusters"
        yield Problem(
            "it has no ruleSelector, so it loads no rules",
            "no-rules",
            "spec.ruleSelector",
            remedy=remedy,
        )


@resource_check(
    "FLT-THA-002",
    "Every Prometheus with a Thanos sidecar has external labels that tell it from all others",
    api_version=f"{GROUP}/v1",
    kind="Prometheus",
    severity="medium",
    why="Thanos merges series with the same labels, so one cluster's data hides another's, and their blocks overlap.",
    remedy="Add a label with the cluster's name to spec.externalLabels.",
    controls=CONTROLS,
    causes=[
        Cause(
            "thanos-labels-not-unique",
            "hygiene",
            "Thanos cannot tell the series of {object} from those of other servers",
        )
    ],
)
def check_external_labels(prometheus: Object) -> Iterator[Problem]:
    """The check fails if a Prometheus with a Thanos sidecar has no external labels for its cluster or
    its replicas.
    """
    spec = prometheus.get("spec") or {}
    if spec.get("thanos") is None:
        raise NotEvaluated("it has no Thanos sidecar")

    labels = spec.get("externalLabels") or {}
    if not labels:
        message = "it has no external labels of its own, so the same object in another cluster gives the same series"
        yield Problem(message, "no-cluster-label", "spec.externalLabels")

    names_pod = any("$" in str(value) for value in labels.values())
    if spec.get("replicas", 1) > 1 and spec.get("replicaExternalLabelName") == "" and not names_pod:
        field = "spec.replicaExternalLabelName"
        remedy = "remove the field, and pass --query.replica-label to Thanos Query"
        yield Problem(
            "its replicas have the same external labels", "no-replica-label", field, remedy=remedy
        )


CHECKS = [check_ruler, check_external_labels]
