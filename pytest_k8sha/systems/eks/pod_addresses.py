"""Finds nodes that accept more pods than the Amazon VPC CNI has addresses for."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.well_known_labels import INSTANCE_TYPE
from pytest_k8sha.core.text import listed
from pytest_k8sha.extension import Finding, Object

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Inventory

AGENT = "aws-node"
_MORE_ADDRESSES = ("ENABLE_PREFIX_DELEGATION", "ENABLE_IPv6", "ENABLE_POD_ENI")
"""With any of these settings, the secondary addresses of a node are not the limit."""

_LARGE = {"xlarge": 58, "2xlarge": 58, "4xlarge": 234, "8xlarge": 234}
_MAX_PODS = {
    re.compile(r"[cmr][5-7](?!zn).*|[cmr]8gd?"): {"medium": 8, "large": 29, **_LARGE},
    re.compile(r"t3|t4g"): {"small": 11, "medium": 17, "large": 35, **_LARGE},
    re.compile(r"t3a"): {"small": 8, "medium": 17, "large": 35, **_LARGE},
}
"""By instance family and size, from ``misc/eni-max-pods.txt`` of the plugin."""
_HOST_NETWORK_PODS = 8
"""Pods on the host network need no address, so a slightly higher limit can be deliberate."""


def shortages(inventory: Inventory) -> Iterator[Finding]:
    """Compares the pod limit of each node that runs the plugin with the addresses of its instance type."""
    daemon_sets = inventory.indexes.objects_by_name("apps", "DaemonSet", "kube-system") or {}
    agent = daemon_sets.get(AGENT)
    if not agent:
        return

    spec = agent["spec"]["template"]["spec"]
    has_more = has_more_addresses(spec)
    if has_more:
        yield Finding.not_applicable(agent, "the instance type does not limit its addresses")
        return
    if has_more is None:
        yield Finding.skipped(agent, "it is not known whether it uses prefix delegation")
        return

    known = set()
    unknown = set()
    short = set()
    for name in inventory.node_filters.feasible(spec, only_schedulable=True):
        node = inventory.node_filters.nodes[name]
        instance_type = labels_of(node).get(INSTANCE_TYPE, "unknown")
        limit = max_pods(instance_type)
        if not limit:
            unknown.add(instance_type)
            continue

        known.add(instance_type)
        accepted = quantity.parse(value_at(node, "status.allocatable.pods") or "0")
        if accepted > limit + _HOST_NETWORK_PODS:
            short.add(f"{instance_type} nodes accept {accepted} pods but can run {limit}")

    if unknown:
        subject = f"instance type {listed(sorted(unknown))}"
        yield Finding.skipped(subject, "its number of addresses is not known")
    if short:
        yield Finding.failed(
            agent,
            f"without prefix delegation, {listed(sorted(short))}: further pods get no IP address, and stay in "
            "ContainerCreating",
            remedy="set ENABLE_PREFIX_DELEGATION=true in the VPC CNI add-on if the subnets have free /28 blocks; "
            "otherwise lower maxPods of the nodes to the limit of their instance type",
            code="more-pods-than-addresses",
        )
    elif known:
        yield Finding.passed(agent, "the nodes have addresses for the pods that they accept")


def max_pods(instance_type: str) -> int | None:
    """Returns how many pods a node can run without prefix delegation; None if that is not known."""
    family, _, size = instance_type.partition(".")
    for families, by_size in _MAX_PODS.items():
        if families.fullmatch(family):
            return by_size.get(size)
    return None


def has_more_addresses(pod_spec: Object) -> bool | None:
    """Whether the agent has more addresses than the secondary ones of its node; None if its spec does not show that."""
    containers = pod_spec["containers"]
    agent = next((c for c in containers if c.get("name") == AGENT), containers[0])
    variables = {entry["name"]: entry.get("value") for entry in agent.get("env") or ()}
    values = {str(variables.get(name, "false")).lower() for name in _MORE_ADDRESSES}

    if "true" in values:
        return True
    if values != {"false"} or agent.get("envFrom"):  # a value comes from another object
        return None
    return False
