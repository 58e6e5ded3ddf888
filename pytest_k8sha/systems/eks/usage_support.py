"""How many pod addresses the Amazon VPC CNI has for a node, and whether a subnet has run out of them.

The size of a subnet is neither in an object nor in a metric.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.usage.model import BY_NODE, Peaks
from pytest_k8sha.clusters.usage.support import AddressFailure, NodeAddresses, Query, UsageSupport
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.well_known_labels import INSTANCE_TYPE
from pytest_k8sha.systems.eks.pod_addresses import AGENT, has_more_addresses, max_pods

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

MAX_ADDRESSES = "vpc-cni-max-addresses"
SUBNET_FAILURES = "vpc-cni-subnet-failures"

_AGENTS_IN_MAX_PODS = 2
"""The published number of pods includes two on the host network."""

_ERRORS = 'awscni_aws_api_error_count{error=~"InsufficientFreeAddressesInSubnet|InsufficientCidrBlocks",$labels}'
_QUERIES = {
    MAX_ADDRESSES: Query("last_over_time(awscni_ip_max{$labels}[1h])", BY_NODE, has_trend=False),
    # The counter appears with the first error, which `increase` does not see.
    SUBNET_FAILURES: Query(
        f"sum(increase({_ERRORS}[7d]) > 0 or ({_ERRORS} unless {_ERRORS} offset 7d))",
        has_trend=False,
    ),
}


def node_addresses(node: Object, pods: Sequence[Object], peaks: Peaks) -> NodeAddresses | None:
    if not any(map(_assigns_single_addresses, pods)):
        return None

    instance_type = labels_of(node).get(INSTANCE_TYPE, "")
    measured = next(iter(peaks.of_node(MAX_ADDRESSES, node)), None)
    limit = int(measured or _addresses_of(instance_type))
    if not limit:
        return None

    origin = f"the VPC CNI runs without prefix delegation on {instance_type or 'its instance'}"
    remedy = (
        f"set the kubelet's maxPods to {limit + _AGENTS_IN_MAX_PODS} on new nodes; or, if the subnets have free "
        f"/28 blocks, set ENABLE_PREFIX_DELEGATION=true on {AGENT} and replace the nodes"
    )
    return NodeAddresses(limit, origin, remedy)


def _assigns_single_addresses(pod: Object) -> bool:
    """Whether a pod is the agent, and certainly has only the secondary addresses of its node."""
    if not name_of(pod).startswith(AGENT) or owner_of(pod).get("name") != AGENT:
        return False

    return has_more_addresses(pod["spec"]) is False


def _addresses_of(instance_type: str) -> int:
    pods = max_pods(instance_type)
    return pods - _AGENTS_IN_MAX_PODS if pods else 0


def address_failure(peaks: Peaks) -> AddressFailure | None:
    failures = peaks.latest(SUBNET_FAILURES, "")
    if not failures:
        return None

    return AddressFailure(
        f"a subnet had no free address or prefix for the VPC CNI (failed requests in 7 days: {failures:.0f})",
        "add a CIDR block and subnets to the VPC, and start new nodes there",
    )


USAGE_SUPPORT = [
    UsageSupport(queries=_QUERIES, node_addresses=node_addresses, address_failure=address_failure)
]
