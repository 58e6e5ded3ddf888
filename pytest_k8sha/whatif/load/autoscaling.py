"""How many pods a HorizontalPodAutoscaler adds soon after a loss.

The pods of a lost node count as replicas until they are evicted, and the autoscaler takes a pod
without metrics for idle when it scales up. So a loss leaves the average that it sees unchanged:
https://kubernetes.io/docs/tasks/run-application/horizontal-pod-autoscale/#algorithm-details
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import pod_resources, quantity
from pytest_k8sha.core.kubernetes.conditions import condition, is_condition_false
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.timestamps import seconds_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.load.pods import WorkloadUsage

IN_TIME = 120
"""The seconds within which a new pod must be ready to count."""
_DEFAULT_TOLERANCE = "0.1"
_DEFAULT_POLICIES: list[Object] = [{"type": "Pods", "value": 4}, {"type": "Percent", "value": 100}]


@dataclass(frozen=True)
class ScaleUp:
    """What an autoscaler does about a loss. ``reason`` follows the words "its autoscaler"."""

    reason: str
    pods: int = 0
    possible: int = 0
    """The pods that it may add for a metric that cannot be predicted, such as the length of a queue."""


def scale_up(autoscaler: Object, usage: WorkloadUsage) -> ScaleUp:
    """Returns what the autoscaler adds in its first step, if the nodes have room."""
    spec = autoscaler["spec"]
    current = max(len(usage.replicas), value_at(autoscaler, "status.currentReplicas") or 0)
    rules = value_at(spec, "behavior.scaleUp") or {}

    if current >= spec["maxReplicas"]:
        return ScaleUp("is at its maximum")

    is_inactive = is_condition_false(autoscaler, "ScalingActive")
    if is_inactive or rules.get("selectPolicy") == "Disabled":
        return ScaleUp("does not scale up")

    startup = min(_startup_seconds(replica.pod) for replica in usage.replicas)
    delay = startup + (rules.get("stabilizationWindowSeconds") or 0)
    if delay > IN_TIME:
        return ScaleUp(f"needs {delay:.0f} s to add a ready pod")

    metrics = spec.get("metrics") or []
    allowed = min(spec["maxReplicas"] - current, _step(rules, current))
    has_other_metric = any(metric["type"] in {"External", "Object", "Pods"} for metric in metrics)
    possible = allowed if has_other_metric else 0

    desired = max((_desired_replicas(metric, usage) for metric in metrics), default=0)
    tolerance = quantity.parse(rules.get("tolerance", _DEFAULT_TOLERANCE))
    # Rounded, because with a tolerance of 0 an error in the last digit would add a pod.
    desired = round(desired, 6)
    if desired <= float(current * (1 + tolerance)):
        return ScaleUp("adds no pod, because it counts the lost pods as idle", 0, possible)

    pods = min(math.ceil(desired) - current, allowed)
    return ScaleUp(f"adds {pods} of these pods", pods, possible)


def _step(rules: Object, current: int) -> int:
    """Returns the number of pods that the scale-up policies allow at once."""
    steps = []
    for policy in rules.get("policies") or _DEFAULT_POLICIES:
        if policy["type"] == "Pods":
            steps.append(int(policy["value"]))
        else:
            steps.append(math.ceil(current * policy["value"] / 100))
    return min(steps) if rules.get("selectPolicy") == "Min" else max(steps)


def _desired_replicas(metric: Object, usage: WorkloadUsage) -> float:
    """Returns the replicas at which a CPU metric meets its target; 0 for any other metric."""
    source = metric.get("resource") or metric.get("containerResource") or {}
    if source.get("name") != "cpu":
        return 0

    spec = usage.replicas[0].pod["spec"]
    only = source.get("container")
    containers = [
        container for container in long_running(spec) if only in {None, container["name"]}
    ]
    used = sum(usage.averages.get(container["name"], 0) for container in containers)

    if "averageValue" in source["target"]:
        target = float(quantity.parse(source["target"]["averageValue"]))
    else:
        requested = _cpu_request(spec, containers, is_whole_pod=only is None)
        target = requested * source["target"].get("averageUtilization", 0) / 100
    return len(usage.replicas) * used / target if target else 0


def _cpu_request(spec: Object, containers: list[Object], *, is_whole_pod: bool) -> float:
    """Returns the request to which a utilization refers; 0 if the autoscaler cannot compute it.

    As ``calculateRequests`` in kubernetes/kubernetes, pkg/controller/podautoscaler/replica_calculator.go.
    """
    if is_whole_pod and pod_resources.declared(spec, "requests"):
        return float(pod_resources.requests(spec).get("cpu", 0))

    requests = [pod_resources.declared(container, "requests") for container in containers]
    if any("cpu" not in request for request in requests):
        return 0
    return float(sum(request["cpu"] for request in requests))


def _startup_seconds(pod: Object) -> float:
    """Returns how long a pod took to become ready; 0 if its status does not say."""
    started = value_at(pod, "status.startTime")
    ready = condition(pod, "Ready").get("lastTransitionTime")
    if not (started and ready):
        return 0
    return seconds_of(ready) - seconds_of(started)
