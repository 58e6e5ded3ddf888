"""How to add or spread the pods of the cluster DNS. That depends on what manages and scales its Deployment."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, TypedDict

from pytest_k8sha.checks.availability.workloads.fixes import replicas, spreading
from pytest_k8sha.checks.availability.workloads.fixes.planner import Planner, is_editable
from pytest_k8sha.checks.availability.workloads.pod_placement import shared_nodes
from pytest_k8sha.checks.availability.workloads.pod_placement.spread_remedies import (
    spread_remedy,
    widest_key,
)
from pytest_k8sha.core.commands import command
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import RootCause
from pytest_k8sha.core.kubernetes import selectors
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.flags import command_line, flag_value
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of, namespace_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import (
    all_container_statuses,
    in_crash_loop,
    is_terminated,
    last_termination,
)
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.experiments.probes.cluster_health import managed_control_plane
from pytest_k8sha.models.diagnosis.pods import restart_remedy
from pytest_k8sha.models.diagnosis.symptom import describe_command
from pytest_k8sha.models.scheduler.topology import Topology
from pytest_k8sha.models.workloads import inventory, managers

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.add_ons import ObjectManager
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory, Workload


class Advice(TypedDict, total=False):
    """The details of a finding that say what to do."""

    remedy: str
    fix: Fix | None
    caused_by: RootCause | None


@dataclass
class DnsAdvice:
    """The advice for the Service of the cluster DNS and its ready pods. It reads the workloads on first use."""

    cluster: Cluster
    service: Object
    pods: list[Object]

    def add_replica(self) -> Advice:
        """Returns the advice for fewer than two ready pods."""
        workload = self._workload
        if workload is None:
            return Advice(
                remedy="run at least two ready replicas of the DNS server, on different nodes"
            )
        if len(self.pods) < workload.replicas:
            return Advice(remedy=self._repair(workload))

        autoscaler = self._autoscaler()
        if autoscaler:
            return Advice(remedy=self._raise_minimum(autoscaler))

        remedy = f"run at least two replicas of {workload.ref}"
        manager = self._manager_of(workload)
        if manager:
            return Advice(
                remedy=manager.remedies.get("single-replica")
                or managers.in_settings(remedy, manager)
            )

        if self.pods and self._may_patch(workload):
            # The finding stands without the budgets and autoscalers that its patch needs.
            with ApiError.suppress(403):
                return Advice(remedy=remedy, fix=replicas.scale_up(Planner(self._system), workload))
        return Advice(remedy=remedy)

    def select(self, label: str) -> Advice:
        """Returns the advice for a Service that selects no pod, although pods have the ``label`` of a DNS server."""
        # The Service may belong to a replacement whose pods are gone.
        if self._workload:
            return self.add_replica()

        set_selector = command(
            "kubectl -n {} set selector service {} {}",
            namespace_of(self.service),
            name_of(self.service),
            label,
        )
        return Advice(
            remedy=f"have the Service select the pods of the DNS server: `{set_selector}`"
        )

    def spread(self, domain: str) -> Advice:
        """Returns the advice for ready pods that share a ``node`` or a ``zone``."""
        workload = self._workload
        if workload is None:
            return Advice(remedy=f"run the pods of the DNS server in two or more {domain}s")

        manager = self._manager_of(workload)
        fix = None
        if manager:
            remedy = managers.move_one_pod(self.pods, manager)
        else:
            remedy = self._add_constraint(workload, HOSTNAME if domain == "node" else ZONE)
            if self._may_patch(workload):
                with ApiError.suppress(403):
                    fix = spreading.over(Planner(self._system), workload, domain)

        # A rehearsal reports the same pods under their workload.
        nodes = {pod["spec"]["nodeName"] for pod in self.pods}
        place = "on one node" if len(nodes) == 1 else "in one zone"
        title = f"The cluster DNS, {workload.namespace}/{workload.name}, runs all replicas {place}"
        shared_node = self._shared_node(workload) if len(nodes) == 1 else None
        cause = shared_node or RootCause(managers.COLOCATED, title, remedy, workload.ref)
        return Advice(remedy=remedy, fix=fix, caused_by=cause)

    def _repair(self, workload: Workload) -> str:
        """Returns the step that shows why a Deployment lacks ready pods."""
        pods = self._system.pods_of(workload)
        unready = [p for p in pods if not (is_ready(p) or is_terminated(p) or is_being_deleted(p))]
        if not unready:
            describe = command(
                "kubectl -n {} describe replicaset -l {}",
                workload.namespace,
                selectors.text(value_at(workload.obj, "spec.selector")),
            )
            # After repeated refusals, a ReplicaSet waits for minutes before it tries again.
            restart = command(
                "kubectl -n {} rollout restart deployment {}", workload.namespace, workload.name
            )
            return (
                f"correct what keeps {workload.ref} from creating pods, which `{describe}` shows; "
                f"then run `{restart}`, so that it tries again at once"
            )

        pod = min(unready, key=name_of)
        for container in all_container_statuses(pod):
            if in_crash_loop(container):
                return restart_remedy(pod, container, last_termination(container))
        return f"correct the cause that {describe_command(pod)} shows"

    def _add_constraint(self, workload: Workload, key: str) -> str:
        """Names each field, because a constraint that also counts the old pods can put all new ones in one place."""
        with ApiError.suppress(403):
            topology = Topology(self._system)
            if key == HOSTNAME:
                key = widest_key(topology, workload)
            steps = spread_remedy(topology, workload, key, restart=True)
            return f"for {workload.ref}, {steps}"
        return f"give {workload.ref} a topology spread constraint on {key}, with matchLabelKeys: [pod-template-hash]"

    def _shared_node(self, workload: Workload) -> RootCause | None:
        """Returns the cause if its node also runs all replicas of other workloads."""
        try:
            namespaces = self.cluster.snapshot.current("v1", "Namespace")
            everything = inventory.read(self.cluster, list(map(name_of, namespaces)))
            return shared_nodes.causes(Topology(everything)).get(str(workload))
        except ApiError:
            return None

    @cached_property
    def _system(self) -> Inventory:
        return inventory.read(self.cluster, [self.service["metadata"]["namespace"]])

    @cached_property
    def _workload(self) -> Workload | None:
        """The Deployment behind the Service; None unless there is exactly one."""
        try:
            system = self._system
        except ApiError:
            return None

        workloads = [w for w in system.workloads if self.service in system.services_of(w)]
        if [workload.kind for workload in workloads] != ["Deployment"]:
            return None
        return workloads[0]

    @cached_property
    def _managed_service(self) -> str:
        service = managed_control_plane.find(self.cluster)
        return service.name if service else ""

    def _manager_of(self, workload: Workload) -> ObjectManager | None:
        return managers.manager_of(workload.obj, self._managed_service)

    def _may_patch(self, workload: Workload) -> bool:
        # A cloud provider may also replace an add-on that it does not mark.
        return is_editable(workload) and not self._managed_service

    def _autoscaler(self) -> Workload | None:
        for workload in self._system.workloads:
            if "dns" in workload.name and "autoscaler" in workload.name and workload.replicas:
                return workload
        return None

    def _raise_minimum(self, autoscaler: Workload) -> str:
        """The cluster-proportional-autoscaler reads a ConfigMap, which GKE and AKS leave to their users."""
        remedy = f"have {autoscaler.ref} keep at least two replicas"
        manager = self._manager_of(autoscaler)
        if manager and manager.settings:
            return managers.in_settings(remedy, manager)

        arguments = [
            word for container in autoscaler.containers for word in command_line(container)
        ]
        name = flag_value(arguments, "--configmap")
        return f"{remedy}, in its ConfigMap {name}" if name else remedy
