"""Finds what the standby pulls from the primary or calls there, and would lose with it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.endpoints import load_balancer_addresses
from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.whatif.outages.registries import registry_of

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Workload
    from pytest_k8sha.whatif.standby.model import ClusterView, ScaleUp

_DNS_NAMES = "external-dns.alpha.kubernetes.io/hostname"


def judge(
    scale_ups: Sequence[ScaleUp],
    missing: Sequence[Workload],
    primary: ClusterView,
    standby: ClusterView,
) -> list[Finding]:
    """Fails the workloads that lack their registry or a Service. Returns the other findings."""
    served = _addresses(primary)
    # An address that both clusters serve is expected to move to the standby.
    own = _addresses(standby)
    lost = {host: server for host, server in served.items() if host not in own}
    remedy = (
        f"pull the images from a registry outside {primary.name}, such as a replica of this one"
    )

    def pulled_from(host: str) -> str:
        return f"it pulls from {host}, which {served[host]} of {primary.name} serves"

    findings = []
    for workload in missing:
        for host in sorted(_registries(workload) & lost.keys()):
            code = f"registry-in-primary:{host}"
            findings.append(Finding.failed(workload, pulled_from(host), code=code, remedy=remedy))

    for scale_up in scale_ups:
        for host in sorted(_registries(scale_up.pair.standby) & served.keys()):
            if host in lost:
                scale_up.fail(f"registry-in-primary:{host}", pulled_from(host), remedy)
            elif scale_up.new:
                condition = f"the registry in {standby.name} must take over first"
                scale_up.mark_unknown(f"{pulled_from(host)}; {condition}")

    _check_called_services(scale_ups, primary, standby)
    return [*findings, *_calls(scale_ups, lost, primary, standby)]


def _check_called_services(
    scale_ups: Sequence[ScaleUp], primary: ClusterView, standby: ClusterView
) -> None:
    """Finds the addresses that name a Service only in the primary. AVL-SEL-002 skips workloads at 0 replicas."""
    stopped = {str(s.pair.standby.ref): s for s in scale_ups if not s.pair.standby.replicas}
    never_resolved = {(address.caller, address.target) for address in primary.calls.unresolved}
    for address in standby.calls.unresolved:
        scale_up = stopped.get(address.caller)
        if not scale_up or (address.caller, address.target) in never_resolved:
            continue

        text = f"it is configured to call {address.target}, which matches no Service"
        if address.is_certain:
            remedy = "create that Service, or correct the address"
            scale_up.fail(f"route-missing:{address.target}", text, remedy)
        else:
            scale_up.mark_unknown(text)


def _calls(
    scale_ups: Sequence[ScaleUp], lost: dict[str, str], primary: ClusterView, standby: ClusterView
) -> Iterator[Finding]:
    """A call may be optional, or be the replication itself, so each is a suggestion."""
    edges = grouped((edge.caller, edge.target) for edge in standby.calls.needed)
    for scale_up in scale_ups:
        workload = scale_up.pair.standby
        hosts = sorted(lost.keys() & set(edges.get(str(workload.ref), ())))
        if hosts:
            text = f"it is configured to call {listed(hosts)}, which only {primary.name} serves"
            remedy = "change the address as a step of the failover, or serve it here too"
            yield Finding.failed(
                workload, text, code="calls-primary", remedy=remedy, suggestion=True
            )


def _registries(workload: Workload) -> set[str]:
    return {registry_of(container).partition(":")[0] for container in all_containers(workload.pod)}


def _addresses(cluster: ClusterView) -> dict[str, str]:
    """Returns the route or Service behind each host name or IP address that leads into a cluster."""
    servers = {edge.detail: edge.caller for edge in cluster.calls.edges if edge.source == "route"}
    for service in cluster.inventory.objects("", "Service"):
        if value_at(service, "spec.type") == "ExternalName":
            continue

        hosts = annotations_of(service).get(_DNS_NAMES, "").split(",")
        hosts += value_at(service, "spec.externalIPs") or ()
        hosts += load_balancer_addresses(service)
        for host in hosts:
            servers[host.strip(" .")] = str(ObjectRef.of(service))

    servers.pop("", None)
    return servers
