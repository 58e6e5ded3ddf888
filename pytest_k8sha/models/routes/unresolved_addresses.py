"""Reports the addresses in the settings of workloads that mean a Service of the cluster, and name none."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.workloads.inventory import is_judged

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.edges import UnresolvedAddress

CODE = "unresolved-address"
PORT_CODE = "unknown-service-port"
RULE = "an address in the cluster names a Service that exists"
_API_VERSIONS = {"Pod": "v1", "Job": "batch/v1", "CronJob": "batch/v1"}
_PLACES = {
    "environment": "the variable {}",
    "arguments": "an argument of {}",
    "configmap": "the ConfigMap key {}",
}


def place_of(source: str, detail: str) -> str:
    """Describes where a workload has an address, as in "the variable DB_HOST"."""
    return _PLACES.get(source, "{}").format(detail)


def findings(
    addresses: Iterable[UnresolvedAddress], namespaces: Collection[str], stopped: Collection[str]
) -> Iterator[Finding]:
    """Yields a finding for each address of the judged namespaces. ``stopped`` are the workloads with 0 replicas."""
    for address in addresses:
        kind, namespace, name = parts_of(address.caller)
        if address.caller in stopped or not is_judged(namespace, namespaces):
            continue

        place = place_of(address.source, address.detail)
        seen = f"{place} names {address.host}, but no Service has that name"
        remedy = f"correct {place}, or create the Service"
        if "." not in address.host:
            seen = f"{place} names {address.host}, but namespace {namespace} has no such Service"
            remedy = f"{remedy}. For a Service in another namespace, write NAME.NAMESPACE"
        if address.port:
            seen = f"{place} names port {address.port} of {address.host}, but that Service has no such port"
            remedy = f"write a port of the Service in {place}; its targetPort cannot be called through it"
        elif not address.is_certain:
            seen = f"{seen}; the setting may be unused, or the name may resolve outside the cluster"

        yield Finding.failed(
            ObjectRef(kind, name, namespace, _API_VERSIONS.get(kind, "apps/v1")),
            seen,
            rule=RULE,
            remedy=remedy,
            code=f"{PORT_CODE if address.port else CODE}:{address.detail}",
            namespace=namespace,
            suggestion=not address.is_certain,
        )
