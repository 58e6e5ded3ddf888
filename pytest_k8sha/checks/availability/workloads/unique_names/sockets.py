"""Finds two users of one port: within a pod, on a node, or at an external address."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.unique_names.conflict import Conflict, in_order
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.ports import host_ports, numbers_by_name, ports_of, protocol_of
from pytest_k8sha.core.kubernetes.well_known_labels import OPERATING_SYSTEM
from pytest_k8sha.models.workloads import ports

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory
    from pytest_k8sha.models.workloads.workload import Workload

_CONTAINERS = "spec.template.spec.containers"
_MAX_DAEMON_SETS = 50
"""Limits the DaemonSets with one host port that each workload is compared with."""


def container_conflicts(workload: Workload) -> Iterator[Conflict]:
    """Yields the ports that two containers of a pod declare."""
    obj = workload.obj
    owners: dict[str, Object] = {}
    for container in long_running(workload.pod):
        for port in container.get("ports") or ():
            number = port.get("containerPort")
            name = f"port {number}/{protocol_of(port)}"
            first = owners.setdefault(name, container)
            if first is not container:
                effect = f"only one of the containers {first['name']} and {container['name']} can listen on it"
                remedy = "give one of the programs another port, or remove the declaration that is not used"
                is_certain = _uses(first, number) and _uses(container, number)
                yield Conflict(obj, obj, name, effect, remedy, _CONTAINERS, is_certain)


def port_name_conflicts(inventory: Inventory, workload: Workload) -> Iterator[Conflict]:
    """Yields a name that two ports of a pod have, if a Service has the number of the second and targets the name."""
    containers = long_running(workload.pod)
    numbers = numbers_by_name(containers)
    for port in ports_of(containers):
        name = port.get("name")
        number = port.get("containerPort")
        if numbers.get(name, number) == number:
            continue

        entries = ports_of(service["spec"] for service in inventory.services_of(workload))
        if any((entry["port"], entry.get("targetPort")) == (number, name) for entry in entries):
            effect = f"port {number} of its Service leads to port {numbers[name]} of the pods"
            remedy = f"give port {number} another name, also in its probes and in the Service"
            obj = workload.obj
            yield Conflict(obj, obj, f"port name {name}", effect, remedy, _CONTAINERS)


def _uses(container: Object, port: int) -> bool:
    configured = {setting.port for setting in ports.listen_settings(container)}
    return port in configured | ports.probed([container])


def host_port_conflicts(workloads: list[Workload]) -> Iterator[Conflict]:
    """Yields the host ports of a workload that a DaemonSet takes on all of its nodes.

    Two other workloads with one host port only have to run on different nodes.
    """
    running = [workload for workload in workloads if workload.replicas]
    users = grouped((port, each) for each in running for port in sorted({*host_ports(each.pod)}))
    for (number, protocol, _), sharing in users.items():
        sharing.sort(key=str)
        daemon_sets = [each for each in sharing if not each.scalable][:_MAX_DAEMON_SETS]
        reported = set[tuple[str, str]]()
        for workload in sharing:
            for daemon_set in daemon_sets:
                if daemon_set is workload or (str(workload), str(daemon_set)) in reported:
                    continue
                if not _covers(daemon_set, workload) or _both_run(daemon_set, workload):
                    continue

                reported.add((str(daemon_set), str(workload)))
                name = f"host port {number}/{protocol}"
                effect = "on each node, the pod that comes second stays Pending"
                remedy = "give one of them another port, or run them on different nodes"
                yield Conflict(daemon_set.obj, workload.obj, name, effect, remedy, _CONTAINERS)
                break


def _covers(daemon_set: Workload, workload: Workload) -> bool:
    """Whether a DaemonSet runs on the nodes that a workload selects."""
    own = daemon_set.pod
    other = workload.pod
    affinity = "affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution"
    if value_at(own, affinity) not in (None, value_at(other, affinity)):
        return False

    linux = {OPERATING_SYSTEM: "linux"}
    own_labels = linux | (own.get("nodeSelector") or {})
    other_labels = linux | (other.get("nodeSelector") or {})
    if not own_labels.items() <= other_labels.items():
        return False

    has_same_nodes = own_labels == other_labels and not value_at(other, affinity)
    if has_same_nodes and not workload.scalable:
        return True

    # The workload may have tainted nodes to itself.
    tolerations = own.get("tolerations") or []
    tolerates_all = any(not each.get("key") for each in tolerations)
    return tolerates_all or all(each in tolerations for each in other.get("tolerations") or ())


def _both_run(*workloads: Workload) -> bool:
    """Whether their status shows that they do not share a node after all."""
    complete = []
    for workload in workloads:
        status = workload.obj.get("status") or {}
        wanted = status.get("desiredNumberScheduled", workload.replicas)
        if not wanted and status.get("observedGeneration"):
            return True

        ready = status.get("numberReady") or status.get("readyReplicas") or 0
        complete.append(0 < wanted <= ready)
    return all(complete)


def address_conflicts(services: list[Object]) -> Iterator[Conflict]:
    """Yields the ports of a fixed external address that two Services ask for. They may share the address itself."""
    owners: dict[str, Object] = {}
    for service in in_order(services):
        spec = service.get("spec") or {}
        addresses = list(spec.get("externalIPs") or ())
        if spec.get("type") == "LoadBalancer" and spec.get("loadBalancerIP"):
            addresses.append(spec["loadBalancerIP"])

        for address in addresses:
            for port in spec.get("ports") or ():
                name = f"address {address} port {port['port']}/{protocol_of(port)}"
                first = owners.setdefault(name, service)
                # The unspecified address asks for one from DHCP.
                if first is not service and address.strip("0.:"):
                    effect = "only one of the Services gets the connections"
                    remedy = "give the Service that does not get them another address or port"
                    yield Conflict(first, service, name, effect, remedy, "spec")
