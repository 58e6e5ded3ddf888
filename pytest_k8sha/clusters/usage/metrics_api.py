"""Reads one sample of pods and nodes from the metrics API. A failure is a reason, and never an error."""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.usage.model import Amount, Usage
from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.core.errors import ApiError, RequestError, UsageError
from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.runtime import garbage_collection

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object

GROUP = "metrics.k8s.io"
_MAX_SAMPLE_AGE = HOUR
"""Seconds. metrics-server takes a sample at least every minute; the rest allows for clocks that differ."""
_MALFORMED = (LookupError, TypeError, ValueError, OverflowError, UsageError)
_USUAL_UNITS = {"n": 1e-9, "Ki": 1024.0}


def sample(client: Client, namespaces: Collection[str] = ()) -> Usage:
    """Returns the usage of the nodes, and of the pods in ``namespaces`` or in all."""
    containers: dict[tuple[str, str], dict[str, Amount]] = {}
    nodes: dict[str, Amount] = {}

    def add_pod(item: Object) -> None:
        amounts = {entry["name"]: _amount(entry["usage"]) for entry in item["containers"]}
        if amounts:
            containers[item["metadata"]["namespace"], name_of(item)] = amounts

    def add_node(item: Object) -> None:
        nodes[name_of(item)] = _amount(item["usage"])

    pod_failure = ""
    for namespace in namespaces or [""]:
        pod_failure = _list(client, "pods", namespace, add_pod) or pod_failure
    node_failure = _list(client, "nodes", "", add_node)

    no_pods = pod_failure or f"the metrics API ({GROUP}) reports no pods"
    no_nodes = node_failure or f"the metrics API ({GROUP}) reports no nodes"
    return Usage(containers, nodes, "" if containers else no_pods, "" if nodes else no_nodes)


def _list(client: Client, plural: str, namespace: str, add: Callable[[Object], None]) -> str:
    """Passes each item to ``add``. Returns why that failed; empty if it did not."""
    resource = f"{plural}.{GROUP}"
    try:
        served = [kind for kind in client.discovery.preferred if kind.qualified == resource]
        if not served:
            return _why_not_served(client)

        # Without pages, which metrics-server does not support.
        with garbage_collection.paused():
            answer = client.get(served[0].path(namespace))
    except ApiError as error:
        if error.status == 403:
            return f"the user may not list {resource}"
        return f"the metrics API ({GROUP}) responds with {error.status} {error.reason}".strip()
    except RequestError:
        return f"the metrics API ({GROUP}) does not respond"

    items = answer.get("items") if isinstance(answer, dict) else None
    failure = ""
    for item in items or ():
        with suppress(*_MALFORMED):  # the object then counts as not measured
            if _is_stale(item):
                failure = f"the metrics API ({GROUP}) has only samples that are older than an hour"
            else:
                add(item)
    return failure


def _is_stale(item: Object) -> bool:
    if "timestamp" not in item:
        return False
    return clock.epoch() - seconds_of(item["timestamp"]) > _MAX_SAMPLE_AGE


def _why_not_served(client: Client) -> str:
    if any(name.startswith(f"{GROUP}/") for name in client.discovery.unavailable):
        return f"the metrics API ({GROUP}) is registered, but unavailable"
    return f"the cluster has no metrics API ({GROUP})"


def _amount(usage: Any) -> Amount:
    return Amount(round(_number(usage["cpu"]), 6), _number(usage["memory"]))


def _number(value: Any) -> float:
    # Exact fractions would take a second on a large cluster.
    text = str(value)
    digits = text.rstrip("nKi")
    factor = _USUAL_UNITS.get(text[len(digits) :])
    number = float(digits) * factor if factor else float(quantity.parse(text))
    if not 0 <= number < 1e30:
        raise ValueError(text)
    return number
