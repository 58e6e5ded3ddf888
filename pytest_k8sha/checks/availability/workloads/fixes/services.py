"""The fixes of Services that are missing or that reach no pod."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.workloads.fixes import disruption_budgets
from pytest_k8sha.checks.availability.workloads.fixes.planner import Planner, is_editable, replacing
from pytest_k8sha.checks.availability.workloads.pod_specs.container_probes import (
    distinct_probes,
    probes,
)
from pytest_k8sha.checks.availability.workloads.pod_specs.container_shutdown import shutdown
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.ports import ports_of, protocol_of, target_container
from pytest_k8sha.core.kubernetes.selectors import required_labels
from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.models.workloads.objects import subject

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object


def _can_serve(inventory: Inventory, workload: Workload, service: Object) -> bool:
    """Whether a workload has the probes, the shutdown and the replicas that this Service would make necessary."""

    def failures(services: list[Object]) -> Counter[tuple[str, str]]:
        alone = Inventory(workloads=[workload], services=services)
        results = (result for rule in (probes, distinct_probes, shutdown) for result in rule(alone))
        return Counter(
            (result.location.field, result.code) for result in results if result.is_failed
        )

    current = inventory.services_of(workload)
    if inventory.is_single_worker(workload):
        return False
    return failures([*current, service]) <= failures(current)


def _pod_selector(inventory: Inventory, workload: Workload) -> Object | None:
    """The selector for a Service of the workload; None if its labels also match other pods."""
    labels = required_labels(workload.spec["selector"])
    if labels and disruption_budgets.selects_only(inventory, {"matchLabels": labels}, workload):
        return labels
    return None


def fix_headless(planner: Planner, result: Finding) -> Fix | None:
    """The fix of AVL-STS-001. A Service with a cluster IP stays, because clients may use that address."""
    inventory = planner.inventory
    workload = planner.workload(result)
    if workload is None or result.code != "missing-service":
        return None

    selector = _pod_selector(inventory, workload)
    if not selector:
        return None

    name = workload.spec["serviceName"]
    namespace = workload.namespace
    neighbours = inventory.indexes.workloads[namespace]
    sharing = [other for other in neighbours if other.spec.get("serviceName") == name]
    if len(sharing) > 1:  # the selector of one workload would leave out the others
        return None

    declared = ports_of(long_running(workload.pod))
    names_by_port = {
        (port["containerPort"], protocol_of(port)): port.get("name") for port in declared
    }
    ports = [
        {"name": port_name or f"{protocol.lower()}-{number}", "port": number, "protocol": protocol}
        for (number, protocol), port_name in names_by_port.items()
    ]
    spec = {"clusterIP": "None", "selector": selector, "ports": ports}
    service = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name, "namespace": namespace},
        "spec": spec,
    }
    if not (
        planner.may_create(namespace, "services", "count/services")
        and _can_serve(inventory, workload, service)
    ):
        return None

    return Fix(
        f"Create the headless Service {name} for {workload}.",
        (changes.create(service, like=workload.obj),),
    )


def fix_selector(planner: Planner, result: Finding) -> Fix | None:
    """The fix of AVL-SEL-001, for an object that has the name of exactly one workload."""
    inventory = planner.inventory
    obj = planner.object(result)
    name = f"{obj['metadata']['namespace']}/{obj['metadata']['name']}"
    by_name = inventory.indexes.by_name
    namesakes = [
        by_name[key] for key in (f"Deployment {name}", f"StatefulSet {name}") if key in by_name
    ]
    if len(namesakes) != 1:
        return None

    [workload] = namesakes
    if not is_editable(workload) or owner_of(obj):
        return None

    if obj["kind"] != "Service":
        if inventory.wanted(workload) > 1:
            return disruption_budgets.cover(planner, workload)
        return None
    if result.code == "selects-no-pod":
        return _select(inventory, workload, obj)
    if not result.code.startswith("unknown-target-port"):
        return None

    return _target_port(inventory, workload, obj)


def _select(inventory: Inventory, workload: Workload, service: Object) -> Fix | None:
    """Returns the fix that makes a Service select the pods of a workload.

    Corrects only the values of labels: another key may be set at run time, or keep traffic away on purpose.
    """
    spec = service["spec"]
    selector = _pod_selector(inventory, workload)
    if not selector or {*spec["selector"]} != {*selector} or inventory.services_of(workload):
        return None

    has_all_targets = all(target_container(port, workload.pod) for port in spec.get("ports") or [])
    if spec.get("type") != "ClusterIP" or not has_all_targets:
        return None
    if not _can_serve(inventory, workload, {**service, "spec": {**spec, "selector": selector}}):
        return None

    patch = changes.patch(
        service, {"spec": {"selector": replacing(spec["selector"], selector)}}, "merge"
    )
    return Fix(
        f"Make {subject(service)} select the pods of {workload}, which then get its requests.",
        (patch,),
    )


def _target_port(inventory: Inventory, workload: Workload, service: Object) -> Fix | None:
    """Returns the fix of a wrong ``targetPort``, if the Service and its pods have one port each."""
    spec = service["spec"]
    ports = ports_of(long_running(workload.pod))
    if not len(spec["ports"]) == len(ports) == 1:
        return None

    [service_port] = spec["ports"]
    [container_port] = ports
    if service_port.get("protocol") != container_port.get("protocol"):
        return None
    if not disruption_budgets.selects_only(inventory, {"matchLabels": spec["selector"]}, workload):
        return None

    target = container_port.get("name") or container_port["containerPort"]
    port = {"port": service_port["port"], "targetPort": target}
    if not _can_serve(inventory, workload, {**service, "spec": {**spec, "ports": [port]}}):
        return None

    summary = f"Point {subject(service)} at {target}, the only port of its pods."
    return Fix(summary, (changes.patch(service, {"spec": {"ports": [port]}}),))
