"""Judges what happened to the future pods on a copy."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.restarts.anti_affinity import AntiAffinity, later_runs
from pytest_k8sha.core.finding import Finding, RootCause
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.versions import server_minor
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.nodes.new_nodes import NewNodes
from pytest_k8sha.models.restarts import pod_security
from pytest_k8sha.models.restarts.admission import ENFORCE
from pytest_k8sha.whatif import unschedulable
from pytest_k8sha.whatif.future_pods.prediction import Occasion
from pytest_k8sha.whatif.outcomes import CAPACITY

if TYPE_CHECKING:
    from pytest_k8sha.models.restarts.next_pods import NextPod
    from pytest_k8sha.whatif.future_pods.trial import Start
    from pytest_k8sha.whatif.outcomes import Cause
    from pytest_k8sha.whatif.replicas import Source

_REMEDIES = {
    "quota": "raise that quota, or set the requests and limits that it requires",
    "missing-reference": "create the missing object or key",
    "rejected": "make the pod template comply with the rule that rejects it",
    "node-affinity": "add a matching node, or correct the node selector, affinity or tolerations",
    "volume-topology": "add a matching node that can mount its volumes",
    "pod-affinity": "correct its required pod affinity, or start the pods that it selects",
    "pod-anti-affinity": "add a node outside the places that the anti-affinity rules out",
    "topology-spread": "add a matching node to the zone or other domain that has the fewest of its pods",
    "host-port": "add a node, or use another host port",
    CAPACITY: "add a node that has room for it, or lower requests that exceed the real usage",
}
_UNMATCHED = {
    "node-affinity": "no node matches its node selector, node affinity and tolerations",
    "volume-topology": "no matching node can mount its volumes",
}


class Verdicts:
    """Judges the starts on the copy of one source."""

    def __init__(self, source: Source) -> None:
        self._source = source
        self._new_nodes = NewNodes(source.inventory)
        self._anti_affinity = AntiAffinity(source.inventory)

    def of(self, start: Start) -> Finding:
        if start.rejection:
            return self._rejected(start, start.rejection)
        if start.unschedulable:
            return self._unschedulable(start)

        pod = start.pod.next
        occasion = start.pod.occasion
        # Placeholders with a negative priority exist to be preempted.
        victims = sorted({victim.owner for victim in start.victims if victim.priority >= 0})
        if victims:
            return _preempts(start, victims, self._default_class(start))

        conditions = start.admission.conditions
        if conditions:
            return pod.skipped(f"{occasion} starts if {' and '.join(conditions)}")
        if occasion is Occasion.NEW_NODE:
            return pod.passed(f"{occasion} is admitted")
        return pod.passed(f"{occasion} is admitted and scheduled")

    def _default_class(self, start: Start) -> RootCause | None:
        """Returns the cause if a pod outranks others only because it gets the default PriorityClass."""
        name = start.admission.manifest["spec"].get("priorityClassName", "")
        priority_class = self._source.find("priorityclasses.scheduling.k8s.io", name)
        names_a_class = bool(start.pod.replica.template.get("priorityClassName"))
        if names_a_class or not priority_class.get("globalDefault"):
            return None

        return RootCause(
            "default-priority-high",
            f"PriorityClass {name} is the default, so Jobs get priority {priority_class['value']} "
            "and will preempt running workloads",
            f"name the class in the workloads that need it, and then set globalDefault: false in PriorityClass {name}",
            ObjectRef.of(priority_class),
        )

    def _rejected(self, start: Start, cause: Cause) -> Finding:
        pod = start.pod.next
        observation = f"{start.pod.occasion} cannot start: {cause.text}"
        if start.pod.is_additional and cause.code != "quota":
            return pod.skipped(f"{observation}; AVL-STA-001 to AVL-STA-005 judge that")
        if cause.code == "rejected" and self._may_be_exempt(pod):
            return pod.skipped(f"{observation}; AVL-STA-004 judges whether it is exempt")

        mutation = "" if cause.code == "missing-reference" else self._unknown_mutation(start)
        if mutation:
            return pod.skipped(f"{observation}, unless {mutation}")
        return _failed(start, "next-pod-rejected", cause, observation)

    def _unschedulable(self, start: Start) -> Finding:
        pod = start.pod.next
        replica = start.pod.replica
        own, *volumes = self._source.constraints(replica)
        nodes = self._source.matching(own, *volumes)

        cause = unschedulable.explain(self._source, replica, start.unschedulable, frozenset())
        # The texts of the causes are about a pod that has lost its node.
        reason = _UNMATCHED.get(cause.code) or re.sub(r"\bother(?= node)", "matching", cause.text)
        observation = f"{start.pod.occasion} stays Pending: {reason}"

        mitigation = self._new_nodes.resizing(nodes) or self._new_nodes.offer(pod.spec, volumes)
        if mitigation and cause.code != "pod-affinity":  # a new node lacks the selected pods too
            return pod.skipped(f"{observation}; {mitigation}")

        mutation = "" if nodes else self._unknown_mutation(start)
        if mutation:
            return pod.skipped(f"{observation}, unless {mutation}")
        if not pod.sample and "matchLabelKeys" in repr(pod.spec.get("affinity")):
            return pod.skipped(f"{observation}, unless its label keys narrow the rule")

        if start.pod.occasion is Occasion.SCHEDULE:
            repelled = self._anti_affinity.failure(pod, nodes)
            if repelled is not None:
                return repelled
        return _failed(start, "next-pod-unschedulable", cause, observation)

    def _may_be_exempt(self, pod: NextPod) -> bool:
        """Whether the source has admitted such a pod against Pod Security. A copy lacks its exemptions."""
        namespace = self._source.find("namespaces", pod.namespace)
        level = labels_of(namespace).get(ENFORCE, "privileged")
        minor = server_minor(self._source.snapshot.version)
        return bool(pod.sample and pod_security.violations(pod.pod, level, minor))

    def _unknown_mutation(self, start: Start) -> str:
        """Names what may change the pod in the source; empty if nothing does, or if an earlier pod shows the result."""
        pod = start.pod.next
        if pod.sample:
            return ""

        for webhook in start.admission.webhooks:
            if webhook.is_mutating:
                return f"webhook {webhook.configuration['name']} changes the pod"

        if self._source.snapshot["mutatingadmissionpolicies.admissionregistration.k8s.io"]:
            return "a MutatingAdmissionPolicy changes the pod"
        if pod.spec.get("runtimeClassName") and not start.rejection:
            return "its RuntimeClass adds a toleration"
        return ""


def _failed(start: Start, code: str, cause: Cause, observation: str) -> Finding:
    pod = start.pod.next
    if start.pod.is_additional:
        code = "cannot-scale-up"

    remedy = _REMEDIES.get(cause.code, "remove the obstacle that the scheduler names")
    finding = pod.failed(code, observation + later_runs(pod.workload), remedy)
    return replace(finding, caused_by=cause.root)


def _preempts(start: Start, victims: list[str], cause: RootCause | None) -> Finding:
    pod = start.pod.next
    occasion = start.pod.occasion
    fits = f"the {start.count} pods of its next run fit" if start.count > 1 else f"{occasion} fits"
    observation = f"{fits} only by preempting pods, such as those of {listed(victims)}"
    # That a service under load displaces less important ones is the purpose of its priority.
    if occasion is not Occasion.SCHEDULE:
        return pod.passed(observation)

    remedy = (
        "add a node that has room for it, or lower requests that exceed the real usage; then, if a run may wait, "
        "give it a PriorityClass with preemptionPolicy: Never"
    )
    return Finding.failed(
        pod.workload, observation, remedy=remedy, code="preempts-workloads", caused_by=cause
    )
