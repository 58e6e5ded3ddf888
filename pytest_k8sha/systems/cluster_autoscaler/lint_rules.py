"""The rules of ``k8sha lint`` for the configuration of Cluster Autoscaler, and for spot nodes."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes import node_affinity
from pytest_k8sha.core.kubernetes.flags import flag_value
from pytest_k8sha.extension import (
    FieldPath,
    LintRules,
    Rule,
    labels_of,
    lint_rule,
    name_of,
    selects,
    value_at,
)
from pytest_k8sha.lint.for_systems.mistakes import IGNORED
from pytest_k8sha.systems.cluster_autoscaler import PRIORITIES

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope

ONLY_SPOT = Rule(
    "LNT-026",
    "warning",
    "A workload with a disruption budget that may run only on spot nodes",
    "A cloud provider reclaims spot nodes regardless of budgets, and may have none to replace them.",
    "prefer spot nodes with a preferred node affinity, instead of requiring them",
    not_broken=("only-spot",),
)

PRIORITIES_KEY = "priorities"
SPOT_LABELS = {
    "eks.amazonaws.com/capacityType": "SPOT",
    "karpenter.sh/capacity-type": "spot",
    "cloud.google.com/gke-spot": "true",
    "cloud.google.com/gke-preemptible": "true",
    "kubernetes.azure.com/scalesetpriority": "spot",
}
_SETTINGS = re.compile(r"^scaleDown:", re.MULTILINE)


@lint_rule(IGNORED, kinds=[("", "ConfigMap")])
def _config_map(config_map: Object, scope: Scope) -> Iterator[Finding]:
    """Finds settings in a ConfigMap that Cluster Autoscaler does not read, and that no pod mounts."""
    name = name_of(config_map)
    data = config_map.get("data") or {}
    at = FieldPath(config_map, ("data",))
    if not name.startswith("cluster-autoscaler"):
        return
    if name == PRIORITIES:
        yield from _priorities(config_map, scope)
    elif not any(
        value_at(volume, "configMap.name") == name
        for pod in scope.pods
        for volume in pod.volumes.values()
    ):
        for key in (key for key, text in data.items() if _SETTINGS.search(text)):
            message = "Cluster Autoscaler reads no scale-down settings, node groups or priorities from this ConfigMap"
            remedy = (
                "pass flags such as --scale-down-unneeded-time and --nodes=MIN:MAX:GROUP; to prefer spot nodes, add "
                f"--expander=priority and the ConfigMap {PRIORITIES}"
            )
            yield IGNORED.failed("settings-not-read", at / key, message, remedy, "warning")


def _priorities(config_map: Object, scope: Scope) -> Iterator[Finding]:
    """Checks that the ConfigMap of the priority expander has the right key, and that the expander is on."""
    at = FieldPath(config_map, ("data",))
    if PRIORITIES_KEY not in (config_map.get("data") or {}):
        message = f"the priority expander reads only the key {PRIORITIES_KEY}"
        yield IGNORED.failed("settings-not-read", at, message, f"name the key {PRIORITIES_KEY}")

    containers = (container for pod in scope.pods for container in pod.containers)
    commands = [c.argv for c in containers if c.repository.endswith("/cluster-autoscaler")]
    if commands and not any(map(_may_use_priorities, commands)):
        message = "Cluster Autoscaler runs without the priority expander, so it does not prefer these node groups"
        yield IGNORED.failed(
            "expander-not-enabled", at, message, "set --expander=priority in its command", "warning"
        )


def _may_use_priorities(arguments: list[str]) -> bool:
    """Whether the last ``--expander`` names the priority expander, or a variable."""
    # An argument may be a shell script, in which flags are quoted or assigned to variables.
    words = re.split(r"""[\s"'=(]+""", " ".join(arguments))
    expanders = flag_value(words, "--expander") or ""
    return "priority" in expanders or "$" in expanders


def _requires_spot(pod_spec: Object) -> bool:
    """Returns whether a pod can run only on spot nodes."""
    terms = node_affinity.terms(pod_spec)
    # A node must match one of the terms, so each of them must ask for spot nodes.
    return bool(terms) and all(map(_asks_for_spot, terms))


def _asks_for_spot(term: list[Mapping[str, Any]]) -> bool:
    spot = [{"key": key, "operator": "In", "values": [value]} for key, value in SPOT_LABELS.items()]
    return any(requirement in spot for requirement in term)


@lint_rule(ONLY_SPOT, kinds=[("apps", "Deployment"), ("apps", "StatefulSet")])
def _workload(workload: Object, scope: Scope) -> Iterator[Finding]:
    """Finds a workload that has a PodDisruptionBudget, and may run only on spot nodes.

    A budget shows that the workload must stay up. One that also covers another workload may rely on
    that.
    """
    template = workload["spec"]["template"]
    namespace = workload["metadata"]["namespace"]
    if not _requires_spot(template["spec"]):
        return

    elsewhere = [
        pod for pod in scope.pods if pod.namespace == namespace and not _requires_spot(pod.spec)
    ]
    for name, budget in scope.by_name("policy", "PodDisruptionBudget", namespace).items():
        selector = value_at(budget, "spec.selector")
        if selects(selector, labels_of(template)) and not any(
            selects(selector, pod.labels) for pod in elsewhere
        ):
            message = f"it may run only on spot nodes, which are reclaimed regardless of the PodDisruptionBudget {name}"
            yield ONLY_SPOT.failed(
                "only-spot", FieldPath(workload, ("spec", "template", "spec")), message
            )
            return


LINT_RULES = [LintRules.of(__name__)]
