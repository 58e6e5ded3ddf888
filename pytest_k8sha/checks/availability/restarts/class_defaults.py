"""Gives the next pod what its RuntimeClass and the default PriorityClass set today.

A running pod has the values from the time of its creation, and does not tell whether a class or a webhook set them.
Where that is unclear, a rule is applied with and without these values, and decides only if both results agree.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes import default_classes, pod_resources
from pytest_k8sha.core.kubernetes.objects import annotations_of, value_at
from pytest_k8sha.models.restarts.admission import POLICY, Admission

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.restarts.lookup import Lookup
    from pytest_k8sha.models.restarts.next_pods import NextPod, PodRule

_NAMESPACE_SELECTOR = "scheduler.alpha.kubernetes.io/node-selector"


def quota_reads_priority(lookup: Lookup, pod: NextPod) -> bool:
    """Whether a ResourceQuota of the pod's namespace has the scope PriorityClass."""
    quotas = lookup.by_name("ResourceQuota", pod.namespace).values()
    return any("PriorityClass" in str(quota.get("spec")) for quota in quotas)


def policy_reads_priority(lookup: Lookup, _pod: NextPod) -> bool:
    """Whether a ValidatingAdmissionPolicy may depend on the priority of a pod."""
    if not lookup.by_name(f"{POLICY}Binding"):
        return False
    return any(".priority" in str(policy.get("spec")) for policy in lookup.by_name(POLICY).values())


@dataclass
class WithClassDefaults:
    """A rule that sees each pod with the current values of its classes."""

    lookup: Lookup
    rule: PodRule
    reads_priority: Callable[[Lookup, NextPod], bool] | None = None
    """PriorityClasses are listed only if this is true for a pod."""

    def __call__(self, pod: NextPod) -> Iterator[Finding]:
        try:
            runtime_class = self._runtime_class(pod)
            kept, dropped = self._runtime_fields(pod, runtime_class)
            kept_priority, dropped_priority = self._priority_fields(pod)
        except Inconclusive as error:
            for finding in self.rule(pod):
                yield pod.skipped(str(error)) if finding.is_passed else finding
            return

        kept |= kept_priority
        dropped |= dropped_priority
        if kept:
            pod = replace(pod, class_fields=kept, runtime_class=runtime_class)

        if kept == dropped:
            yield from self.rule(pod)
        else:
            yield from self._compare(pod, dropped)

    def _compare(self, pod: NextPod, dropped: Object) -> list[Finding]:
        """Applies the rule with and without the values of unknown origin."""
        findings = list(self.rule(pod))
        failures = [finding for finding in findings if finding.is_failed]
        other_failures = [f for f in self.rule(replace(pod, class_fields=dropped)) if f.is_failed]
        if bool(failures) == bool(other_failures):
            return findings

        fields = " and ".join(key for key in dropped if dropped[key] != pod.class_fields.get(key))
        doubt = f"it is unknown whether a new pod gets the {fields} of the running pod"
        if failures:
            return [pod.unknown(f"{doubt}; if so, {failures[0].seen}")]
        return [pod.skipped(f"{doubt}; if not, {other_failures[0].seen}")]

    def _runtime_class(self, pod: NextPod) -> Object | None:
        name = pod.spec.get("runtimeClassName")
        return self.lookup.find("RuntimeClass", name) if name else None

    def _runtime_fields(self, pod: NextPod, runtime_class: Object | None) -> tuple[Object, Object]:
        """Returns the fields that a RuntimeClass sets: with the values of unknown origin, and without them."""
        if not runtime_class:  # AVL-STA-001 reports a missing one
            return {}, {}

        kept = default_classes.runtime_class_fields(runtime_class, pod.spec)
        own_selector = pod.template["spec"].get("nodeSelector")
        if not pod.has_exact_template and kept["nodeSelector"] != own_selector:
            own_selector = (
                None  # the class has changed, and any of the labels may have come from it
            )

        own = {"nodeSelector": own_selector, "tolerations": _certain_tolerations(pod)}
        dropped = default_classes.runtime_class_fields(runtime_class, own)
        if kept["nodeSelector"] != dropped["nodeSelector"] and not self._has_other_source(pod):
            kept["nodeSelector"] = dropped["nodeSelector"]
        return kept, dropped

    def _priority_fields(self, pod: NextPod) -> tuple[Object, Object]:
        """Like `_runtime_fields`, for the default PriorityClass."""
        if pod.template["spec"].get("priorityClassName"):
            return {}, {}
        if not self.reads_priority or not self.reads_priority(self.lookup, pod):
            return {}, {}

        classes = self.lookup.by_name("PriorityClass")
        default = default_classes.default_priority_class(classes.values())
        running = classes.get(value_at(pod.sample, "spec.priorityClassName") or "")
        may_keep = running and running != default and self._has_other_source(pod)
        kept = running if may_keep else default
        return default_classes.priority_fields(kept), default_classes.priority_fields(default)

    def _has_other_source(self, pod: NextPod) -> bool:
        """Whether something other than a class may have given the running pod a value that its template lacks."""
        if not pod.has_exact_template:
            return True

        namespace = self.lookup.find("Namespace", pod.namespace) or {}
        if _NAMESPACE_SELECTOR in annotations_of(namespace):
            return True

        admission = Admission(self.lookup, minor=0)  # only Pod Security needs the version
        return bool(admission.mutators(pod))


def _certain_tolerations(pod: NextPod) -> list[Object]:
    """Returns the tolerations of the template, and those that Kubernetes adds for node conditions and devices."""
    tolerations: list[Object] = list(pod.template["spec"].get("tolerations") or ())
    requests = pod_resources.requests(pod.spec)
    for toleration in pod.spec.get("tolerations") or ():
        key = toleration.get("key") or ""
        is_built_in = key.startswith("node.kubernetes.io/") or key in requests
        if is_built_in and toleration not in tolerations:
            tolerations.append(toleration)
    return tolerations
