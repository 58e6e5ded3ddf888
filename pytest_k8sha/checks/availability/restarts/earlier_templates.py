"""The pods that a controller recreates from an earlier template, while a rollout is paused, stalled or partitioned."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.core.kubernetes.rollouts import (
    effective_partition,
    is_below_partition,
    is_stalled,
    ordinal_of,
    partition_of,
)
from pytest_k8sha.models.restarts.next_pods import is_same_template
from pytest_k8sha.models.workloads.objects import newest

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.restarts.next_pods import NextPod, PodRule
    from pytest_k8sha.models.workloads.model import Inventory


@dataclass
class ReplacementPods:
    """The next pod of each template from which a workload's pods are recreated."""

    pods: list[NextPod]
    unused: NextPod | None = None
    """The pod of the current template, if no replica gets it until the rollout continues."""
    skipped: list[Finding] = field(default_factory=list)

    def judge(self, rule: PodRule) -> Iterator[Finding]:
        """Applies a rule to each pod. The workload passes only if all of them do."""
        if len(self.pods) == 1 and not self.unused and not self.skipped:
            yield from rule(self.pods[0])
            return

        findings = list(self.skipped)
        for pod in self.pods:
            findings.extend(rule(pod))

        if self.unused:
            for finding in rule(self.unused):
                if finding.is_failed:
                    seen = f"when the rollout continues with the new template, {finding.seen}"
                    findings.append(replace(finding, seen=seen))

        not_passed = [finding for finding in findings if not finding.is_passed]
        yield from without_repeats(not_passed) or findings[:1]


def without_repeats(findings: Iterable[Finding]) -> list[Finding]:
    """Keeps the first of the findings that several templates of a workload have in common."""
    distinct: dict[object, Finding] = {}
    for finding in findings:
        key = finding.subject, finding.verdict, finding.code or finding.seen
        distinct.setdefault(key, finding)
    return list(distinct.values())


def replacement_pods(inventory: Inventory, current: NextPod) -> ReplacementPods:
    """Returns what replaces the pods of a workload. ``current`` is the next pod of its current template."""
    workload = current.workload
    if workload.builtin and value_at(workload.obj, "spec.paused"):
        return _of_paused_deployment(inventory, current)
    if workload.builtin and is_stalled(workload.obj):
        _, of_earlier = _of_replica_sets(inventory, current, "stalled")
        return ReplacementPods([current, *of_earlier])
    if workload.builtin and effective_partition(workload.obj):
        return _of_partitioned_stateful_set(current)
    return ReplacementPods([current])


def _of_paused_deployment(inventory: Inventory, current: NextPod) -> ReplacementPods:
    """Each ReplicaSet that has replicas replaces its own pods."""
    of_current, of_earlier = _of_replica_sets(inventory, current, "paused")
    if not of_current and not of_earlier:
        reason = "its rollout is paused, and no ReplicaSet with replicas was found"
        return ReplacementPods([current], skipped=[current.skipped(reason)])
    return ReplacementPods([*of_current, *of_earlier], unused=None if of_current else current)


def _of_replica_sets(
    inventory: Inventory, current: NextPod, state: str
) -> tuple[list[NextPod], list[NextPod]]:
    """Returns the next pods of the ReplicaSets that have replicas: of the current template, and of earlier ones."""
    of_current = []
    of_earlier = []
    for replica_set in inventory.replica_sets:
        is_owned = owner_of(replica_set).get("uid") == current.workload.uid
        template = template_of(replica_set)
        if not (is_owned and template and value_at(replica_set, "spec.replicas")):
            continue

        uid = replica_set["metadata"]["uid"]
        pods = [pod for pod in current.pods if owner_of(pod).get("uid") == uid]
        sample = newest(pods) if pods else None
        next_pod = replace(current, template=template, sample=sample, pods=pods)
        if is_same_template(template, current.template):
            of_current.append(next_pod)
        else:
            origin = f"the rollout is {state}, so ReplicaSet {name_of(replica_set)} recreates pods"
            of_earlier.append(replace(next_pod, earlier_origin=origin))

    return of_current, of_earlier


def _of_partitioned_stateful_set(current: NextPod) -> ReplacementPods:
    """A pod below the partition gets ``status.currentRevision``, whichever revision it has now."""
    stateful_set = current.workload.obj
    revision = value_at(stateful_set, "status.currentRevision")
    if not revision or revision == value_at(stateful_set, "status.updateRevision"):
        return ReplacementPods([current])

    below = []
    others = []
    for pod in current.pods:
        if is_below_partition(stateful_set, ordinal_of(pod)):
            below.append(pod)
        else:
            others.append(pod)

    result = ReplacementPods([], unused=current)
    if partition_of(stateful_set) < current.workload.replicas:
        result = ReplacementPods([replace(current, pods=others)])

    which = "below the partition" if partition_of(stateful_set) else "that are not updated yet"
    origin = f"pods {which} are recreated with revision {revision}"
    samples = [p for p in current.pods if labels_of(p).get("controller-revision-hash") == revision]
    if not samples:
        result.skipped.append(current.skipped(f"{origin}, and no pod shows its template"))
        return result

    sample = newest(samples)
    earlier = replace(
        current,
        template=_template_from(sample, current.template),
        sample=sample,
        pods=below,
        earlier_origin=origin,
        is_reconstructed=True,
    )
    result.pods.append(earlier)
    return result


def _template_from(pod: Object, current_template: Object) -> Object:
    """Approximates the template of a pod, so that no ControllerRevision has to be read."""
    # The scheduler and admission set these fields, unless a template does.
    added = {"nodeName", "priorityClassName", "imagePullSecrets"} - set(current_template["spec"])
    added.add("ephemeralContainers")

    spec = {key: value for key, value in pod["spec"].items() if key not in added}
    return {"metadata": pod["metadata"], "spec": spec}
