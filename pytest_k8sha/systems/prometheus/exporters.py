"""What the metrics of well-known exporters look like. assumptions.yaml names the sources."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from math import inf


@dataclass(frozen=True)
class Metric:
    """``keys`` are the labels that tell its series apart, and ``values`` all values of some of them. ``lacks`` are
    labels of the exporter's other metrics. Relabeling can add or drop any label."""

    exporter: str
    keys: str = ""
    values: dict[str, tuple[str, ...]] = field(default_factory=dict)
    lacks: str = ""
    low: float = 0
    high: float = inf
    is_counter: bool = False


_STATE = "kube-state-metrics"
_CADVISOR = "the kubelet"
_TRUTH = ("true", "false", "unknown")
_OWNERS = "deployment statefulset daemonset"


def _pod(keys: str = "", high: float = 1, has: str = "", **values: tuple[str, ...]) -> Metric:
    labels = ["namespace", "pod", *keys.split(), *values]
    lacks = {"node", "phase", "condition", "status", "reason", *_OWNERS.split()} - {*labels, has}
    return Metric(_STATE, " ".join(labels), values, " ".join(lacks), high=high)


_METRICS = {
    "up|probe_success": Metric("Prometheus", high=1),
    "kube_pod_info": _pod(has="node"),
    "kube_pod_status_phase": _pod(phase=("Pending", "Running", "Succeeded", "Failed", "Unknown")),
    "kube_pod_status_(ready|scheduled)": _pod(condition=_TRUTH),
    "kube_pod_container_status_(ready|running|waiting|terminated)": _pod("container"),
    "kube_pod_container_status_(waiting|terminated|last_terminated)_reason": _pod(
        "container reason"
    ),
    "kube_pod_container_resource_(requests|limits)": _pod("container resource", inf, has="node"),
    "kube_pod_container_status_restarts_total": Metric(
        _STATE, "namespace pod container", lacks=f"node phase reason {_OWNERS}", is_counter=True
    ),
    "kube_node_status_condition": Metric(
        _STATE, "node condition status", {"status": _TRUTH}, "phase type", high=1
    ),
    "kube_node_spec_unschedulable": Metric(_STATE, "node", high=1),
    "kube_node_status_(allocatable|capacity)": Metric(_STATE, "node resource"),
    "kube_deployment_status_condition": Metric(
        _STATE, "namespace deployment condition status", {"status": _TRUTH}, "type", high=1
    ),
    r"kube_deployment_(spec|status)_replicas(_\w+)?": Metric(_STATE, "namespace deployment"),
    r"kube_statefulset_(status_)?replicas(_\w+)?": Metric(_STATE, "namespace statefulset"),
    "kube_job_(complete|failed)": Metric(
        _STATE, "namespace job_name condition", {"condition": _TRUTH}, high=1
    ),
    "kube_persistentvolumeclaim_status_phase": Metric(
        _STATE,
        "namespace persistentvolumeclaim phase",
        {"phase": ("Pending", "Bound", "Lost")},
        high=1,
    ),
    "kube_persistentvolume_status_phase": Metric(
        _STATE,
        "persistentvolume phase",
        {"phase": ("Pending", "Available", "Bound", "Released", "Failed")},
        high=1,
    ),
    "kube_resourcequota": Metric(
        _STATE, "namespace resourcequota resource type", {"type": ("hard", "used")}
    ),
    "container_memory_(working_set_bytes|usage_bytes|rss)": Metric(
        _CADVISOR, lacks=f"pod_name container_name {_OWNERS}"
    ),
    r"container_(cpu|network)_\w+_total": Metric(
        _CADVISOR, lacks=f"pod_name container_name {_OWNERS}", is_counter=True
    ),
    r"node_(memory_Mem\w+_bytes|filesystem_(avail|free|size)_bytes|load(1|5|15))": Metric(
        "node_exporter"
    ),
    "apiserver_request_total": Metric("the API server", is_counter=True),
}

_KSM_2 = "kube-state-metrics removed it in v2.0"
_NOT_EXPORTED = {
    r"(kube_(?:pod_container_resource_(?:requests|limits)|node_status_(?:capacity|allocatable)))"
    r"_(cpu|memory|pods)(?:_cores|_bytes)?": (_KSM_2, r'use \1{resource="\2"}'),
    r"kube_hpa_(\w+)": (_KSM_2, r"use kube_horizontalpodautoscaler_\1"),
    "kube_daemonset_(updated_number_scheduled)": (_KSM_2, r"use kube_daemonset_status_\1"),
    "kube_node_status_(?:ready|phase)": (
        "kube-state-metrics removed it",
        "use kube_node_status_condition",
    ),
    r"kubefed_\w+": (
        "no metric of KubeFed starts with kubefed_",
        "use a metric that KubeFed exports, such as kubefedcluster_total, or deploy an exporter for this one",
    ),
}


def describe(name: str) -> Metric | None:
    return next(
        (metric for pattern, metric in _METRICS.items() if re.fullmatch(pattern, name)), None
    )


def not_exported(name: str) -> tuple[str, str] | None:
    """Returns the reason and the remedy if the exporter that a name suggests does not have the metric."""
    for pattern, (reason, remedy) in _NOT_EXPORTED.items():
        match = re.fullmatch(pattern, name)
        if match:
            return reason, match.expand(remedy)
    return None


def successor(name: str) -> str | None:
    """Returns the name of the metric that replaced a removed one."""
    missing = not_exported(name)
    if not missing:
        return None
    return missing[1].removeprefix("use ").partition("{")[0]
