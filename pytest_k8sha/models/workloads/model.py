"""The inventory: workloads, and the objects that affect their availability."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import cached_property, wraps
from typing import Any

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import limit_ranges
from pytest_k8sha.core.kubernetes.autoscalers import min_active_replicas
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import Object, labels_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.ports import (
    declared_numbers,
    numbers_by_name,
    ports_of,
    target_of,
)
from pytest_k8sha.core.kubernetes.rollouts import uses_recreate
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME
from pytest_k8sha.models.scheduler.node_filters import NodeFilters
from pytest_k8sha.models.workloads import scale_to_zero, singletons
from pytest_k8sha.models.workloads.indexes import Contents, Indexes
from pytest_k8sha.models.workloads.objects import age, newest, subject
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.models.workloads.state import (
    is_database,
    is_monitoring_port,
    may_keep_data,
)
from pytest_k8sha.models.workloads.unread_kinds import BUDGET, OPERATOR_WORKLOAD, REPLICATED
from pytest_k8sha.models.workloads.workload import Workload, role_of

__all__ = ["ALONE", "SINGLE_WORKER", "Inventory", "Workload", "age", "require", "subject"]


_METRICS_SERVICE = re.compile(r"-metrics(-service)?$")


ALONE = "one replica with strategy Recreate that gets no requests: a worker that must not run twice"
"""Why some rules do not apply to a workload that `Inventory.must_run_alone`."""
SINGLE_WORKER = (
    "a worker with one replica and no Service, whose work only pauses while its pod is replaced"
)


PLACEHOLDER = "its pods have a negative priority and no Service, so they exist to be evicted"


def _per_workload[T](
    method: Callable[[Inventory, Workload], T],
) -> Callable[[Inventory, Workload], T]:
    """Caches a method's result in the indexes, since most rules ask for it. Do not change the result."""

    @wraps(method)
    def cached(inventory: Inventory, workload: Workload) -> T:
        return inventory.indexes.result(method, inventory, workload)

    return cached


class Inventory(Contents):
    """The workloads of some namespaces, the objects that affect their availability, and the relations between them."""

    def __setattr__(self, name: str, value: object) -> None:
        # These cached properties are computed from the lists, so replacing a list invalidates them.
        for cached in ("indexes", "node_filters", "scalable", "_budget_workloads"):
            self.__dict__.pop(cached, None)
        super().__setattr__(name, value)

    @cached_property
    def indexes(self) -> Indexes:
        """The lookup tables. They are rebuilt when a list is replaced, so do not modify a list in place."""
        return Indexes(self)

    @cached_property
    def node_filters(self) -> NodeFilters:
        """Finds the nodes that accept a pod. All rules share its results."""
        return NodeFilters(self.nodes, self.resting)

    def workloads_of_kind(self, kind: str) -> list[Workload]:
        """The workloads of one built-in kind."""
        self.unread.need_as_subjects(kind, OPERATOR_WORKLOAD)
        return [workload for workload in self.readable_workloads if workload.kind == kind]

    @property
    def replicated(self) -> list[Workload]:
        """The workloads that have a replica count, even if it is 0."""
        self.unread.need_as_subjects(*REPLICATED)
        return [workload for workload in self.readable_workloads if workload.scalable]

    @cached_property
    def scalable(self) -> list[Workload]:
        """The workloads of any kind that have a replica count and should run; one that is scaled to 0 is left out."""
        single = [w for w in self.replicated if self.indexes.replica_group(w) is None]
        return [w for w in (*single, *self.replica_groups) if w.scalable and self.wanted(w) > 0]

    @cached_property
    def _budget_workloads(self) -> dict[tuple[str, str], list[Workload]]:
        return grouped(
            ((w.namespace, b["metadata"]["name"]), w)
            for w in self.scalable
            for b in self.budgets_of(w)
        )

    @_per_workload
    def wanted(self, workload: Workload) -> int:
        """The lowest number of replicas that the running workload may be scaled to: the minimum of its autoscaler, or
        else its own replicas. It is 0 for a workload at 0, on which a HorizontalPodAutoscaler does not act."""
        scaler = self.indexes.autoscaler_of(workload)
        if not workload.replicas and (scaler is None or not scale_to_zero.is_source(scaler)):
            return 0
        if scaler is not None:
            return min_active_replicas(scaler)

        minimum = scale_to_zero.knative_minimum(workload)
        if minimum is None:
            return workload.replicas
        return max(1, minimum)

    @_per_workload
    def services_of(self, workload: Workload) -> list[Object]:
        """The Services whose selector matches the workload's template, or one of its pods."""
        label_sets = [workload.labels, *map(labels_of, self.pods_of(workload))]
        return self.indexes.service_selectors(workload.namespace).matching(*label_sets)

    @_per_workload
    def gets_requests(self, workload: Workload) -> bool:
        """Whether a Service selects its pods or a container declares a port, except for metrics and health."""
        ports = ports_of(long_running(workload.pod))
        observed = self._observed_ports(workload)
        return bool(self.fronts_of(workload)) or any(
            port.get("containerPort") not in observed for port in ports
        )

    @_per_workload
    def fronts_of(self, workload: Workload) -> list[Object]:
        """Returns the Services that send requests to the workload, except those that only expose its metrics."""
        observed = self._observed_ports(workload)
        return [
            s
            for s in self.services_of(workload)
            if not _target_ports(s) or not _target_ports(s) <= observed
        ]

    @_per_workload
    def _observed_ports(self, workload: Workload) -> set[Any]:
        """The numbers and names of the pods' ports that only serve metrics or probes."""
        observed: set[Any] = set()
        served: set[Any] = set()
        # An application such as order-metrics gives its own name to the Service for its clients.
        has_metrics_name = _METRICS_SERVICE.search(workload.name)
        is_namesake = has_metrics_name and not singletons.exemption(workload.pod)
        has_clients = is_namesake or may_keep_data(workload)
        for service in self.services_of(workload):
            for_metrics = _METRICS_SERVICE.search(service["metadata"]["name"]) and not has_clients
            for port in value_at(service, "spec.ports") or []:
                if for_metrics or is_monitoring_port(port):
                    observed.add(target_of(port))
                else:
                    served.add(target_of(port))

        # A Service may refer to a port by name or by number, so both get the same classification.
        for container in long_running(workload.pod):
            for port in container.get("ports") or []:
                names = {port.get("containerPort"), port.get("name")} - {None}
                if program_of(container) == "kube-rbac-proxy":  # the usual guard of a metrics port
                    served -= names
                    observed |= names
                elif not names & served and (is_monitoring_port(port) or names & observed):
                    observed |= names
        return observed - served

    def must_run_alone(self, workload: Workload) -> bool:
        """Whether the workload is configured as a singleton worker: it has one replica, uses the Recreate strategy, and
        receives no requests that could fail during an update."""
        recreated = uses_recreate(workload.spec)
        if not recreated or self.wanted(workload) != 1:
            return False
        return not self.gets_requests(workload) or bool(singletons.exemption(workload.pod))

    @_per_workload
    def is_single_worker(self, workload: Workload) -> bool:
        """Whether the workload has one replica, no Service except for its metrics, no host port and no database."""
        single = (
            workload.scalable
            and self.wanted(workload) == 1
            and self.indexes.replica_group(workload) is None
        )
        return single and not (
            self.fronts_of(workload) or workload.host_ports or is_database(workload)
        )

    @_per_workload
    def is_placeholder(self, workload: Workload) -> bool:
        """Whether the pods only reserve capacity until other pods preempt them, as for cluster overprovisioning."""
        return self._priority(workload) < 0 and not self.fronts_of(workload)

    def _priority(self, workload: Workload) -> int:
        pods = self.pods_of(workload)
        if pods:
            return max(int(value_at(pod, "spec.priority") or 0) for pod in pods)

        # Admission sets the priority of a pod, so a template has only the name of its class.
        name = workload.pod.get("priorityClassName")
        if not name:
            return 0
        try:
            classes = self.objects("scheduling.k8s.io", "PriorityClass")
        except ApiError:
            return 0

        values = (obj.get("value") for obj in classes if obj["metadata"]["name"] == name)
        return next((value for value in values if isinstance(value, int)), 0)

    def redundancy_exemption(self, workload: Workload) -> str:
        """Why a rule that needs a second replica skips the workload; empty if the rule applies."""
        if self.is_placeholder(workload):
            return PLACEHOLDER
        if self.wanted(workload) != 1:
            return ""
        if self.must_run_alone(workload):
            return ALONE

        reason = singletons.exemption(workload.pod) or scale_to_zero.on_demand(
            self.indexes, workload
        )
        if reason:
            return reason

        return SINGLE_WORKER if self.is_single_worker(workload) else ""

    @_per_workload
    def budgets_of(self, workload: Workload) -> list[Object]:
        """The PodDisruptionBudgets that select one of the workload's pods, or its template if it has no pods."""
        label_sets = [labels_of(pod) for pod in self.pods_of(workload)] or [workload.labels]
        return self.indexes.budget_selectors(workload.namespace).matching(*label_sets)

    def readable_budgets_of(self, workload: Workload) -> list[Object]:
        """Like `budgets_of`, but empty if budgets are unread. For a rule that a budget can only make stricter."""
        if BUDGET in self.unread.refusals:
            self.unread.need_as_context(BUDGET)
            return []
        return self.budgets_of(workload)

    def budgets_of_pod(self, pod: Object) -> list[Object]:
        """The PodDisruptionBudgets that select a pod."""
        return self.indexes.budget_selectors(pod["metadata"].get("namespace", "")).matching(
            labels_of(pod)
        )

    def selected_by(self, budget: Object) -> list[Workload]:
        """The workloads in `scalable` that have the PodDisruptionBudget among their `budgets_of`."""
        return self._budget_workloads.get(
            (budget["metadata"].get("namespace", ""), budget["metadata"]["name"]), []
        )

    def pods_of(self, workload: Workload) -> list[Object]:
        """The pods that the workload controls (by owner reference) and that are not being deleted."""
        pods = [
            pod
            for uid in workload.controllers or [workload.uid]
            for pod in self.indexes.controlled_pods[uid]
        ]
        if not workload.role:
            return pods
        return [pod for pod in pods if role_of(pod) == workload.role]

    def live_pods(self, workload: Workload) -> list[Object]:
        """Those of `pods_of` that have not terminated."""
        return [pod for pod in self.pods_of(workload) if not is_terminated(pod)]

    def ready_count(self, workload: Workload) -> int:
        """How many of `pods_of` are ready."""
        return sum(map(is_ready, self.pods_of(workload)))

    @_per_workload
    def running_containers(self, workload: Workload) -> list[Object]:
        """The containers and native sidecars of the workload's newest pod, including those that admission injected;
        those of the template if it has no pod."""
        return long_running(self.running_spec(workload))

    def running_spec(self, workload: Workload) -> Object:
        """The spec of the workload's newest pod; that of the template if it has no pod."""
        pods = self.pods_of(workload)
        if pods:
            spec: Object = newest(pods).get("spec") or {}
            if spec.get("containers"):
                return spec
        return workload.pod

    @_per_workload
    def serving(self, workload: Workload) -> list[Object]:
        """Returns the containers of the template that answer requests.

        These are the containers and native sidecars behind a Service's target port, or else the
        containers that declare a port, or else the default container. A probe of another sidecar
        therefore does not count.
        """
        target_ports = {
            target for service in self.services_of(workload) for target in _target_ports(service)
        }
        # Ports for metrics count only if there are no others.
        target_ports = (target_ports - self._observed_ports(workload)) or target_ports
        reached = [
            c for c in long_running(workload.pod) if target_ports & _port_names_and_numbers(c)
        ]
        if reached:
            return reached

        listening = [c for c in long_running(workload.pod) if c.get("ports")]
        if listening and not target_ports:
            return listening
        return workload.default_containers

    def defaults(self, namespace: str) -> dict[str, dict[str, str]]:
        """Returns the container defaults from the LimitRanges of a namespace, under ``requests`` and ``limits``."""
        return limit_ranges.container_defaults(self.indexes.limits[namespace])

    def domains(self, key: str) -> dict[str, list[str]]:
        """The names of the schedulable nodes, by the value of a topology label such as `ZONE`."""
        return grouped(
            (value, node["metadata"]["name"])
            for node in self.nodes
            if (value := _domain(node, key))
        )

    def room(self, workload: Workload, key: str) -> set[str]:
        """The values of a topology label on the nodes where the scheduler may place a new pod of the workload now."""
        # Admission may have given its pods more tolerations than the template has.
        tolerations = list(workload.pod.get("tolerations") or [])
        for pod in self.pods_of(workload):
            for toleration in pod["spec"].get("tolerations") or []:
                if toleration not in tolerations:
                    tolerations.append(toleration)

        spec = workload.pod | {"tolerations": tolerations}
        nodes = self.node_filters.feasible(spec, only_schedulable=True)
        domains = self.domains_by_node(key)
        return {domains[node] for node in nodes if node in domains}

    def domains_by_node(self, key: str) -> dict[str, str]:
        """The value of a topology label by node name, for all nodes that have one, schedulable or not."""
        domains = self.indexes.domains
        if key not in domains:
            nodes = (*self.nodes, *self.resting)
            domains[key] = {
                n["metadata"]["name"]: value for n in nodes if (value := _domain(n, key))
            }
        return domains[key]


def _domain(node: Object, key: str) -> str:
    """Returns the value of a node's topology label, or the node's name for the hostname label. Empty if it has none."""
    name = str(node["metadata"]["name"]) if key == HOSTNAME else ""
    return str(labels_of(node).get(key) or name)


def _target_ports(service: Object) -> set[Any]:
    return set(map(target_of, value_at(service, "spec.ports") or []))


def _port_names_and_numbers(container: Mapping[str, Any]) -> set[Any]:
    return {*declared_numbers([container]), *numbers_by_name([container])}
