"""Gives all new pods of a standby to the API server and the scheduler of its copy, and removes them again."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import pod_quotas
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.endpoints import service_selects
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.models.restarts import resource_bounds
from pytest_k8sha.whatif import unschedulable
from pytest_k8sha.whatif.future_pods.prediction import FuturePod, Occasion
from pytest_k8sha.whatif.future_pods.trial import Start, with_preemption_policy
from pytest_k8sha.whatif.future_pods.verdicts import Verdicts
from pytest_k8sha.whatif.outcomes import CAPACITY, Cause
from pytest_k8sha.whatif.rescheduling import queue_position
from pytest_k8sha.whatif.standby import pod_affinity

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.admission import Admission, Replacement, Webhook
    from pytest_k8sha.whatif.placement import Placement
    from pytest_k8sha.whatif.replicas import Replica
    from pytest_k8sha.whatif.standby.model import ClusterView, ScaleUp

_MISSING_FOR_ADMISSION = tuple(
    f"missing-object:{kind}/" for kind in ("ServiceAccount", "PriorityClass", "RuntimeClass")
)
_CONTESTED = {CAPACITY, "host-port", "pod-anti-affinity"}
"""The causes for which it can depend on the order of the pods which of them stays Pending."""


class ScaleUpTrial:
    """Adds what happens on the copy to the findings of each `ScaleUp`."""

    def __init__(
        self,
        scale_ups: Sequence[ScaleUp],
        primary: ClusterView,
        placement: Placement,
        admission: Admission,
    ) -> None:
        self._scale_ups = scale_ups
        self._primary = primary
        self._placement = placement
        self._admission = admission
        self._source = placement.source
        self._verdicts = Verdicts(self._source)
        self._admitted: dict[ScaleUp, Replacement] = {}
        self._manifests: dict[Replica, Object] = {}

    def run(self) -> list[Finding]:
        """Returns the findings about the other workloads of the standby, whose pods may be preempted."""
        for scale_up in self._scale_ups:
            if scale_up.new:
                self._admit(scale_up)
        self._check_quotas()

        new = list(self._manifests)
        pending = self._schedule()
        self._placement.discard(new)

        for scale_up in self._admitted:
            self._judge_pending(scale_up, pending)
        for scale_up in self._admitted:
            self._check_pod_affinity(scale_up)
            self._check_webhooks(scale_up)
        return self._judge_victims([replica for replica in pending if replica.node])

    def _admit(self, scale_up: ScaleUp) -> None:
        answer = self._admission.evaluate(scale_up.new[0])
        # A default limit below the request makes a pod invalid, which `evaluate` takes for a gap of the copy.
        for limit_range in scale_up.pod.limit_ranges:
            unmet = "; ".join(resource_bounds.violations(limit_range, scale_up.pod.spec))
            if unmet and answer.conditions:
                answer.cause = Cause(
                    "rejected", f"LimitRange {name_of(limit_range)} rejects it: {unmet}"
                )

        # A pod that lacks a Secret or ConfigMap is still admitted, and takes room.
        if answer.cause and answer.cause.code == "rejected":
            if not any(f.code.startswith(_MISSING_FOR_ADMISSION) for f in scale_up.findings):
                start = Start(_future_pod(scale_up, scale_up.new[0]), answer, answer.cause)
                _add(scale_up, self._rejection(scale_up, start), "rejected")
            return

        for condition in answer.conditions:
            scale_up.mark_unknown(f"its new pods start only if {condition}")

        self._admitted[scale_up] = answer
        spec = with_preemption_policy(self._source, answer.manifest)["spec"]
        if not scale_up.pod.sample and any(hook.is_mutating for hook in answer.webhooks):
            spec = self._with_sidecars(scale_up, spec)

        for replica in scale_up.new:
            own = {key: replica.pod["spec"].get(key) for key in ("volumes", "affinity")}
            self._manifests[replica] = replica.pod | {"spec": spec | own}

    def _rejection(self, scale_up: ScaleUp, start: Start) -> Finding:
        """Lowering a limit to comply with a LimitRange may leave too little for the load of the primary."""
        finding = self._verdicts.of(start)
        for limit_range in scale_up.pod.limit_ranges:
            if any(resource_bounds.violations(limit_range, scale_up.pod.spec)):
                remedy = (
                    f"allow its requests and limits in LimitRange {name_of(limit_range)}, "
                    f"or change them, but not to less than it uses in {self._primary.name}"
                )
                return replace(finding, remedy=remedy)
        return finding

    def _with_sidecars(self, scale_up: ScaleUp, spec: Object) -> Object:
        """Adds the resources of the containers that webhooks have injected in the primary."""
        workload = scale_up.pair.primary
        running = self._primary.inventory.running_spec(workload)
        declared = {c["name"] for c in (*all_containers(workload.pod), *all_containers(spec))}

        spec = dict(spec)
        for field in ("containers", "initContainers"):
            for container in running.get(field) or ():
                if container["name"] not in declared:
                    keys = container.keys() & {"name", "image", "resources", "restartPolicy"}
                    spec[field] = [*(spec.get(field) or ()), {key: container[key] for key in keys}]
        return spec

    def _check_quotas(self) -> None:
        """Controllers race for a quota, so each workload must get its last pod after all the others."""
        by_namespace = grouped((replica.namespace, replica) for replica in self._manifests)
        for scale_up in self._admitted:
            last = scale_up.new[-1]
            others = (self._manifests[r] for r in by_namespace[last.namespace] if r is not last)
            quotas = self._admission.quotas[last.namespace]
            rejection = pod_quotas.find_rejection(quotas, self._manifests[last], added=others)
            if rejection and rejection.is_exceeded:
                text = f"the new pods of the namespace exceed a quota; {rejection.reason}"
                scale_up.fail("quota:pods", text, f"raise that quota of namespace {last.namespace}")
            elif rejection:
                scale_up.fail("rejected", rejection.reason, "set that value in the pod template")

    def _schedule(self) -> dict[Replica, str]:
        """Schedules the new pods and their victims. Returns the scheduler's message for each that stays Pending."""
        queue = list(self._manifests)
        while True:
            queue.sort(key=lambda replica: queue_position(self._manifests[replica]))
            batch = {replica: self._manifests[replica] for replica in queue}
            pending = self._placement.schedule(batch)
            victims = [victim for victim in self._placement.preempted() if victim.workload]
            for victim in victims:
                if victim not in self._manifests:
                    self._manifests[victim] = self._admission.manifest(victim)

            # A pod that was placed may satisfy the affinity or the spread of a pending one.
            if not victims and len(pending) in {0, len(batch)}:
                return pending
            queue = [*pending, *victims]

    def _priority(self, replica: Replica) -> int:
        return self._manifests[replica]["spec"].get("priority") or 0

    def _judge_pending(self, scale_up: ScaleUp, pending: dict[Replica, str]) -> None:
        replicas = [replica for replica in scale_up.new if replica in pending]
        if not replicas:
            return

        first = replicas[0]
        start = Start(_future_pod(scale_up, first), self._admitted[scale_up], None, pending[first])
        finding = self._verdicts.of(start)
        cause = unschedulable.explain(self._source, first, pending[first], frozenset())
        code = "no-room" if cause.code == CAPACITY else f"unschedulable:{cause.code}"
        _add(scale_up, finding, code)

        if cause.code in _CONTESTED:
            for other in self._admitted:
                is_placed = pending.keys().isdisjoint(other.new)
                if is_placed and not other.findings and self._compete(scale_up, other, cause.code):
                    other.mark_unknown(f"it competes for nodes with {scale_up.pair.standby}")

    def _compete(self, loser: ScaleUp, other: ScaleUp, cause: str) -> bool:
        """Whether ``other`` might have been the one without a node, had its pods come later."""
        pending = loser.new[-1]
        placed = other.new[-1]
        constraints = [*self._source.constraints(pending), *self._source.constraints(placed)]
        if not self._source.matching(*constraints):
            return False

        may_preempt = self._manifests[placed]["spec"]["preemptionPolicy"] != "Never"
        if may_preempt and self._priority(placed) > self._priority(pending):
            return False
        if cause == "host-port":
            return not set(loser.pod.workload.host_ports).isdisjoint(other.pod.workload.host_ports)
        return cause == CAPACITY or pod_affinity.repel(pending, placed)

    def _check_pod_affinity(self, scale_up: ScaleUp) -> None:
        for other in self._admitted:
            if other is scale_up or scale_up.findings:
                continue
            if pod_affinity.depends_on_placement(scale_up, other, self._source):
                scale_up.mark_unknown(
                    "because of a required pod affinity or anti-affinity, whether it fits depends on the "
                    f"nodes that {other.pair.standby} gets"
                )

    def _check_webhooks(self, scale_up: ScaleUp) -> None:
        for webhook in self._admitted[scale_up].webhooks:
            name = webhook.configuration["name"]
            if self._stays_down(webhook, scale_up):
                text = f"webhook {name} has no ready pod, so new pods are rejected"
                scale_up.fail(
                    f"webhook-down:{name}", text, f"keep the pods of webhook {name} running"
                )
            elif scale_up.pod.sample or name in self._primary_webhooks():
                scale_up.notes.add("admission webhooks were not called")
            else:
                scale_up.mark_unknown(
                    f"webhook {name} may reject its pods: the copy does not call it, and "
                    f"{self._primary.name} does not have it"
                )

    def _stays_down(self, webhook: Webhook, caller: ScaleUp) -> bool:
        """Whether a webhook that fails closed has no pod, and gets none from another workload that scales up."""
        reference = value_at(webhook.configuration, "clientConfig.service")
        if not reference or webhook.configuration.get("failurePolicy") == "Ignore":
            return False

        service = self._source.find("services", reference["name"], reference["namespace"])
        if not service:
            return "services" not in self._source.snapshot.unread
        if webhook.servers != []:
            return False

        for other, answer in self._admitted.items():
            can_start = (
                other is not caller and not other.has_failed and webhook not in answer.webhooks
            )
            if can_start and service_selects(service, other.new[0].pod):
                return False
        return True

    def _primary_webhooks(self) -> set[str]:
        indexes = self._primary.inventory.indexes
        names: set[str] = set()
        for kind in ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"):
            configurations = indexes.objects_by_name("admissionregistration.k8s.io", kind, "") or {}
            for configuration in configurations.values():
                names.update(webhook["name"] for webhook in configuration.get("webhooks") or ())
        return names

    def _judge_victims(self, victims: Sequence[Replica]) -> list[Finding]:
        needed = {str(scale_up.pair.standby): scale_up for scale_up in self._scale_ups}
        text = "new pods with a higher priority preempt its pods, which then find no room"

        findings = []
        for workload in sorted({victim.workload for victim in victims}):
            if workload in needed:
                needed[workload].fail("no-room", text, "add nodes")
            else:  # a standby often runs what may be given up
                remedy = "add nodes, if it must keep running after a failover"
                findings.append(
                    Finding.failed(workload, text, code="preempted", remedy=remedy, suggestion=True)
                )
        return findings


def _future_pod(scale_up: ScaleUp, replica: Replica) -> FuturePod:
    return FuturePod(Occasion.FAILOVER, scale_up.pod, replica)


def _add(scale_up: ScaleUp, finding: Finding, code: str) -> None:
    """Adds a failure. `Verdicts` skips one that a node autoscaler or a webhook may prevent, which is no pass here."""
    if finding.is_failed:
        scale_up.findings.append(replace(finding, code=code))
    else:
        scale_up.mark_unknown(finding.seen)
