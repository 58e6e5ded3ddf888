"""The pods that a change stops, or keeps from starting."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import name_of, value_at
from pytest_k8sha.core.finding import Finding, Subject
from pytest_k8sha.rules.workloads.new_nodes import NewNodes
from pytest_k8sha.rules.workloads.pod_references import CLUSTER_SCOPED, Reference, references
from pytest_k8sha.rules.workloads.restarts import kubelet
from pytest_k8sha.whatif import unschedulable
from pytest_k8sha.whatif.change import settling
from pytest_k8sha.whatif.change.effects import Effect, harmful, unknown
from pytest_k8sha.whatif.change.generated_objects import may_generate
from pytest_k8sha.whatif.change.manifests import Key
from pytest_k8sha.whatif.findings import REMEDIES
from pytest_k8sha.whatif.replicas import accepts

if TYPE_CHECKING:
    from pytest_k8sha.whatif.change.states import Rehearsal, State

_RESOURCES = {
    "Secret": "secrets",
    "ConfigMap": "configmaps",
    "ServiceAccount": "serviceaccounts",
    "PersistentVolumeClaim": "persistentvolumeclaims",
    "PriorityClass": "priorityclasses.scheduling.k8s.io",
    "RuntimeClass": "runtimeclasses.node.k8s.io",
}
_RECREATE = "stop the old pods first, which is a short outage: set spec.strategy.type: Recreate, without rollingUpdate"
_ADMIT = "change the pod template so that admission accepts it, or first relax the quota or policy that rejects it"
_PREEMPTED = "add nodes first, or give the new pods no higher priority than the running ones"


def effects(rehearsal: Rehearsal) -> Iterator[Effect]:
    rehearsal.require("resourcequotas", "limitranges", _RESOURCES["PriorityClass"])
    before = rehearsal.before
    after = rehearsal.after
    placeholders = {
        name for name, replicas in before.replicas.items() if all(r.priority < 0 for r in replicas)
    }
    for key, reason in rehearsal.stuck.items():
        if key in after.objects and (key in rehearsal.changed or str(key) not in placeholders):
            text = (
                "its rollout cannot finish"
                if key in rehearsal.changed
                else "its pods are not replaced"
            )
            was_ready = all(replica.ready for replica in before.replicas.get(str(key), ()))
            unless = (
                _remediation(after, str(key), reason)
                if was_ready
                else "the cause may be older than the change"
            )
            remedy = _remedy(before, after, str(key), reason)
            yield harmful(key, f"{text}: {reason}", "rollout-stuck", unless=unless, remedy=remedy)

    for workload, replicas in before.replicas.items():
        count = sum(replica.pod["metadata"]["uid"] in rehearsal.preempted for replica in replicas)
        if count:
            text = (
                f"its pods are preempted by pods of a higher priority ({count} of {len(replicas)})"
            )
            effect = harmful(workload, text, "preempted", remedy=_PREEMPTED)
            yield Effect(workload, text) if workload in placeholders else effect

    for workload in sorted(
        after.rejections.keys() - before.rejections.keys() - set(map(str, rehearsal.stuck))
    ):
        text = f"its pods would not be replaced: {after.rejections[workload]}"
        yield harmful(workload, text, "pod-rejected", remedy=_ADMIT)

    for key in sorted(
        key for key in rehearsal.changed & after.objects.keys() if key.group in {"apps", "batch"}
    ):
        if key.group == "apps" and key in before.objects:
            yield from _updated(key, before, after)

        for finding in sorted(
            _rejections(key, after) - _rejections(key, before), key=lambda finding: finding.code
        ):
            yield Effect(
                Subject(key),
                finding.seen,
                finding.verdict,
                finding.code,
                key.namespace,
                finding.remedy,
            )

    yield from _references(rehearsal)
    yield from _pull_secrets(rehearsal)


def _pull_secrets(rehearsal: Rehearsal) -> Iterator[Effect]:
    before = rehearsal.before
    after = rehearsal.after

    def used(state: State) -> Iterator[tuple[str, Key]]:
        for workload, replicas in state.replicas.items():
            for entry in replicas[0].pod["spec"].get("imagePullSecrets") or ():
                yield workload, Key("", "Secret", replicas[0].namespace, entry.get("name", ""))

    earlier = set(used(before))
    for workload, key in used(after):
        if key not in after.objects and (
            key in rehearsal.pruning.deleted or (workload, key) not in earlier
        ):
            yield unknown(
                workload,
                f"the copy lacks its pull secret {key.name}, so an image that needs it may fail",
            )


def _updated(key: Key, before: State, after: State) -> Iterator[Effect]:
    old, new = (
        sum(replica.ready for replica in state.replicas.get(str(key), ()))
        for state in (before, after)
    )
    if old != new:
        text = f"{old} → {new} ready replicas"
        remedy = "keep a replica that can start, or accept that it stops"
        yield (
            Effect(Subject(key), text) if new else harmful(key, text, "no-replicas", remedy=remedy)
        )

    obj = after.objects[key]
    if value_at(obj, "spec.template") == value_at(before.objects[key], "spec.template"):
        return

    attached, needed = (
        {c for r in state.replicas.get(str(key), ()) for c in r.claims} for state in (before, after)
    )
    if settling.is_manual(obj):
        yield unknown(
            key,
            "its new template was not tried, because it is paused or uses the OnDelete strategy",
        )
    elif (
        attached & needed
        and (finding := after.updates.get(str(key)))
        and finding.code == "surge-pod-blocked:volume"
    ):
        # It does on the copy, which attaches no volumes.
        text = f"its rollout cannot finish: {finding.seen}"
        yield harmful(key, text, "rollout-stuck:volume", remedy=_RECREATE)


def _rejections(key: Key, state: State) -> set[Finding]:
    """The copy has no kubelets, so every scheduled pod becomes ready there."""
    spec = value_at(state.objects.get(key), "spec")
    template = value_at(spec, "template") or value_at(spec, "jobTemplate.spec.template")
    nodes = (
        node
        for node in state.source.inventory.nodes
        if accepts(node, {"tolerations": [], **template["spec"]})
    )
    if not value_at(template, "spec.containers"):
        return set()

    return {*kubelet.rejections(key, template, nodes)}


def _remedy(before: State, after: State, workload: str, reason: str) -> str:
    """To stop an old pod first is safe only if the old pods were in the way before the change too."""
    pending = next(
        (replica for replica in after.replicas.get(workload, ()) if not replica.node), None
    )
    if not pending:
        if not all(replica.ready for replica in before.replicas.get(workload, ())):
            return ""
        return _ADMIT

    cause = unschedulable.explain(after.source, pending, reason, set())
    remedy = cause.remedy or REMEDIES[cause.code]
    code = f"surge-pod-blocked:{cause.code.removeprefix('pod-')}"
    is_own = all(
        (finding := state.updates.get(workload)) and finding.code == code
        for state in (before, after)
    )
    if is_own and after.source.desired.get(workload, 0) <= before.source.ready[workload]:
        return f"{_RECREATE}; or set rollingUpdate.maxUnavailable: 1 and maxSurge: 0; or {remedy}"
    return remedy


def _remediation(state: State, workload: str, reason: str) -> str:
    """What may place the Pending pods in the source cluster."""
    pending = next(
        (replica for replica in state.replicas.get(workload, ()) if not replica.node), None
    )
    if pending and settling.waits_for_add_on(pending.pod):
        return "its scheduler, or the controller of its scheduling gate, does not run on the copy"
    if (
        pending
        and not workload.startswith("DaemonSet ")
        and "persistentvolumeclaim" not in reason.lower()
    ):
        new_nodes = NewNodes(state.source.inventory)
        constraints = state.source.constraints(pending)
        resizing = new_nodes.resizing(state.source.matching(*constraints))
        # The scheduler reports this only as text.
        if resizing and re.search("Insufficient (cpu|memory)", reason):
            return resizing
        return new_nodes.offer(pending.pod["spec"], constraints[1:])
    return ""


def _references(rehearsal: Rehearsal) -> Iterator[Effect]:
    earlier = set(_required(rehearsal.before))
    for entry in dict.fromkeys(_required(rehearsal.after, rehearsal.changed)):
        workload, target, reference = entry
        is_unread = _RESOURCES[target.kind] in rehearsal.before.snapshot.unread
        obj = (rehearsal.data if is_unread else rehearsal.after.objects).get(target)
        problem = reference.problem(obj)
        if is_unread and target not in rehearsal.pruning.deleted and target not in rehearsal.data:
            if entry not in earlier:
                yield unknown(
                    workload,
                    f"it now needs {target}, and {_RESOURCES[target.kind]} could not be read",
                )
        elif problem and (
            is_unread
            or entry not in earlier
            or not reference.problem(rehearsal.before.objects.get(target))
        ):
            resources = [] if target in rehearsal.data else rehearsal.custom_resources
            origin = next(
                (Key.of(resource) for resource in resources if may_generate(resource, target, obj)),
                None,
            )
            unless = f"the operator of {origin} may create it" if origin else ""
            code = f"missing-reference:{':'.join(filter(None, reference))}"
            remedy = f"provide {target} before the change or with it, or remove the reference from the pod template"
            text = f"a new pod would not start: {target} {problem}"
            yield harmful(workload, text, code, unless=unless, remedy=remedy)


def _required(state: State, changed: Collection[Key] = ()) -> Iterator[tuple[str, Key, Reference]]:
    specs = {
        name: (replicas[0].namespace, replicas[0].pod["spec"])
        for name, replicas in state.replicas.items()
    }
    for key, obj in state.objects.items():
        spec = value_at(obj, "spec.template.spec") or value_at(
            obj, "spec.jobTemplate.spec.template.spec"
        )
        if (
            spec
            and key.group in {"apps", "batch"}
            and (key.kind not in {"ReplicaSet", "Job"} or key in changed)
        ):
            claims = set(map(name_of, value_at(obj, "spec.volumeClaimTemplates") or ()))
            volumes = [
                volume for volume in spec.get("volumes") or () if volume["name"] not in claims
            ]
            specs[Subject(key)] = key.namespace, {**spec, "volumes": volumes}

    for workload, (namespace, spec) in specs.items():
        for reference in references(spec):
            resource = _RESOURCES.get(reference.kind)
            if resource:
                home = "" if reference.kind in CLUSTER_SCOPED else namespace
                yield (
                    workload,
                    Key(resource.partition(".")[2], reference.kind, home, reference.name),
                    reference,
                )
