"""The pods that a change stops, or keeps from starting."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding, Subject
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of, template_of
from pytest_k8sha.core.kubernetes.rollouts import is_manual
from pytest_k8sha.core.kubernetes.storage import claim_template_names
from pytest_k8sha.models.nodes.new_nodes import NewNodes
from pytest_k8sha.models.restarts import kubelet
from pytest_k8sha.models.workloads.pod_references import CLUSTER_SCOPED, Reference, references
from pytest_k8sha.whatif import unschedulable
from pytest_k8sha.whatif.change import settling
from pytest_k8sha.whatif.change.effects import harmful
from pytest_k8sha.whatif.change.generated_objects import may_generate
from pytest_k8sha.whatif.findings import REMEDIES
from pytest_k8sha.whatif.replicas import Replica, accepts

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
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


def effects(rehearsal: Rehearsal) -> Iterator[Finding]:
    """Yields the rollouts that cannot finish, and the pods that stop or could not be replaced."""
    rehearsal.require("resourcequotas", "limitranges", _RESOURCES["PriorityClass"])
    before = rehearsal.before
    after = rehearsal.after

    # Pods with a negative priority only reserve room, and are meant to be preempted.
    placeholders = set()
    for workload, replicas in before.replicas.items():
        if all(replica.priority < 0 for replica in replicas):
            placeholders.add(workload)

    yield from _stuck_rollouts(rehearsal, placeholders)
    yield from _preemptions(rehearsal, placeholders)

    stuck = {str(key) for key in rehearsal.stuck}
    for workload in sorted(after.rejections.keys() - before.rejections.keys() - stuck):
        text = f"its pods would not be replaced: {after.rejections[workload]}"
        yield harmful(workload, text, "pod-rejected", remedy=_ADMIT)

    for key in sorted(rehearsal.changed & after.objects.keys()):
        if key.group == "apps" and key in before.objects:
            yield from _judge_replica_count(key, before, after)
            yield from _judge_template(key, before, after)

        if key.group in {"apps", "batch"}:
            rejections = _kubelet_rejections(key, after) - _kubelet_rejections(key, before)
            for finding in sorted(rejections, key=lambda finding: finding.code):
                yield replace(finding, namespace=key.namespace)

    yield from _references(rehearsal)
    yield from _pull_secrets(rehearsal)


def _stuck_rollouts(rehearsal: Rehearsal, placeholders: set[str]) -> Iterator[Finding]:
    before = rehearsal.before
    after = rehearsal.after
    for key, reason in rehearsal.stuck.items():
        workload = str(key)
        is_changed = key in rehearsal.changed
        if key not in after.objects or (workload in placeholders and not is_changed):
            continue

        if _is_ready(before, workload):
            unless = _remediation(after, workload, reason)
        else:
            unless = "the cause may be older than the change"

        text = "its rollout cannot finish" if is_changed else "its pods are not replaced"
        remedy = _remedy(before, after, workload, reason)
        yield harmful(key, f"{text}: {reason}", "rollout-stuck", unless=unless, remedy=remedy)


def _preemptions(rehearsal: Rehearsal, placeholders: set[str]) -> Iterator[Finding]:
    for workload, replicas in rehearsal.before.replicas.items():
        count = sum(replica.pod["metadata"]["uid"] in rehearsal.preempted for replica in replicas)
        if not count:
            continue

        text = f"its pods are preempted by pods of a higher priority ({count} of {len(replicas)})"
        if workload in placeholders:
            yield Finding.passed(workload, text)
        else:
            yield harmful(workload, text, "preempted", remedy=_PREEMPTED)


def _is_ready(state: State, workload: str) -> bool:
    return all(replica.ready for replica in state.replicas.get(workload, ()))


def _pending_replica(state: State, workload: str) -> Replica | None:
    return next((r for r in state.replicas.get(workload, ()) if not r.node), None)


def _has_update_failure(state: State, workload: str, code: str) -> bool:
    """Whether AVL-WRK-006 reports this cause for the workload."""
    finding = state.updates.get(workload)
    return finding is not None and finding.code == code


def _pull_secrets(rehearsal: Rehearsal) -> Iterator[Finding]:
    """Yields the workloads whose pull secret the change deletes, or adds as a reference without the Secret."""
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
            yield Finding.inconclusive(
                workload,
                f"the copy lacks its pull secret {key.name}, so an image that needs it may fail",
            )


def _judge_replica_count(key: Key, before: State, after: State) -> Iterator[Finding]:
    old = sum(replica.ready for replica in before.replicas.get(str(key), ()))
    new = sum(replica.ready for replica in after.replicas.get(str(key), ()))
    if old == new:
        return

    text = f"{old} → {new} ready replicas"
    if new:
        yield Finding.passed(key, text)
    else:
        remedy = "keep a replica that can start, or accept that it stops"
        yield harmful(key, text, "no-replicas", remedy=remedy)


def _judge_template(key: Key, before: State, after: State) -> Iterator[Finding]:
    """Yields what the rollout of a new pod template on the copy does not show."""
    obj = after.objects[key]
    if value_at(obj, "spec.template") == value_at(before.objects[key], "spec.template"):
        return

    if is_manual(obj):
        reason = (
            "its new template was not tried, because it is paused or uses the OnDelete strategy"
        )
        yield Finding.inconclusive(key, reason)
        return

    # The rollout finishes on the copy, which attaches no volumes.
    workload = str(key)
    kept_claims = _claims(before, workload) & _claims(after, workload)
    if kept_claims and _has_update_failure(after, workload, "surge-pod-blocked:volume"):
        text = f"its rollout cannot finish: {after.updates[workload].seen}"
        yield harmful(key, text, "rollout-stuck:volume", remedy=_RECREATE)


def _claims(state: State, workload: str) -> set[str]:
    claims: set[str] = set()
    for replica in state.replicas.get(workload, ()):
        claims.update(replica.claims)
    return claims


def _kubelet_rejections(key: Key, state: State) -> set[Finding]:
    """Returns the reasons for which a kubelet would refuse to start the pods of a workload.

    The copy has no kubelets, so every scheduled pod becomes ready there.
    """
    template = template_of({"spec": value_at(state.objects.get(key), "spec")})
    if not value_at(template, "spec.containers"):
        return set()

    constraints = {"tolerations": [], **template["spec"]}
    nodes = (node for node in state.source.inventory.nodes if accepts(node, constraints))
    return set(kubelet.rejections(key, template, nodes))


def _remedy(before: State, after: State, workload: str, reason: str) -> str:
    """Returns the remedy for a stuck rollout; empty if the workload was not ready before the change."""
    pending = _pending_replica(after, workload)
    if not pending:  # no pod was created
        return _ADMIT if _is_ready(before, workload) else ""

    cause = unschedulable.explain(after.source, pending, reason, set())
    remedy = cause.remedy or REMEDIES[cause.code]

    # To stop an old pod first is safe only if the old pods were in the way before the change too.
    code = f"surge-pod-blocked:{cause.code.removeprefix('pod-')}"
    blocks_itself = all(_has_update_failure(state, workload, code) for state in (before, after))
    if blocks_itself and after.source.desired.get(workload, 0) <= before.source.ready[workload]:
        return f"{_RECREATE}; or set rollingUpdate.maxUnavailable: 1 and maxSurge: 0; or {remedy}"
    return remedy


def _remediation(state: State, workload: str, reason: str) -> str:
    """Returns what may place the Pending pods in the source cluster."""
    pending = _pending_replica(state, workload)
    if not pending:
        return ""
    if settling.waits_for_add_on(pending.pod):
        return "its scheduler, or the controller of its scheduling gate, does not run on the copy"
    if workload.startswith("DaemonSet ") or "persistentvolumeclaim" in reason.lower():
        return ""  # a new node helps neither the pod of one node, nor one that waits for a claim

    new_nodes = NewNodes(state.source.inventory)
    constraints = state.source.constraints(pending)
    resizing = new_nodes.resizing(state.source.matching(*constraints))
    # The scheduler reports this only as text.
    if resizing and re.search("Insufficient (cpu|memory)", reason):
        return resizing
    return new_nodes.offer(pending.pod["spec"], constraints[1:])


def _references(rehearsal: Rehearsal) -> Iterator[Finding]:
    """Yields the objects that a new pod needs, and that are missing because of the change."""
    earlier = set(_required(rehearsal.before))
    for entry in dict.fromkeys(_required(rehearsal.after, rehearsal.changed)):
        workload, target, reference = entry
        resource = _RESOURCES[target.kind]
        is_new = entry not in earlier

        # Of a kind that could not be read, only the objects in the manifests are known.
        is_unread = resource in rehearsal.before.snapshot.unread
        if is_unread and target not in rehearsal.pruning.deleted and target not in rehearsal.data:
            if is_new:
                reason = f"it now needs {target}, and {resource} could not be read"
                yield Finding.inconclusive(workload, reason)
            continue

        objects = rehearsal.data if is_unread else rehearsal.after.objects
        obj = objects.get(target)
        problem = reference.problem(obj)
        if not problem:
            continue
        if not (is_unread or is_new) and reference.problem(rehearsal.before.objects.get(target)):
            continue  # it was missing before the change

        code = f"missing-reference:{':'.join(filter(None, reference))}"
        remedy = f"provide {target} before the change or with it, or remove the reference from the pod template"
        text = f"a new pod would not start: {target} {problem}"
        unless = _possible_creator(rehearsal, target, obj)
        yield harmful(workload, text, code, unless=unless, remedy=remedy)


def _possible_creator(rehearsal: Rehearsal, target: Key, obj: Object | None) -> str:
    """Says which operator may create an object that is not in the manifests; empty if none."""
    if target in rehearsal.data:
        return ""

    for resource in rehearsal.custom_resources:
        if may_generate(resource, target, obj):
            return f"the operator of {Key.of(resource)} may create it"
    return ""


def _required(state: State, changed: Collection[Key] = ()) -> Iterator[tuple[str, Key, Reference]]:
    """Yields each workload with each object that a new pod of it refers to."""
    for workload, (namespace, spec) in _next_specs(state, changed).items():
        for reference in references(spec):
            resource = _RESOURCES.get(reference.kind)
            if not resource:
                continue

            group = resource.partition(".")[2]
            home = "" if reference.kind in CLUSTER_SCOPED else namespace
            yield workload, Key(group, reference.kind, home, reference.name), reference


def _next_specs(state: State, changed: Collection[Key]) -> dict[str, tuple[str, Object]]:
    """Returns the namespace and the pod spec of each workload: its template, or else the spec of one of its pods."""
    specs = {}
    for workload, replicas in state.replicas.items():
        specs[workload] = (replicas[0].namespace, replicas[0].pod["spec"])

    for key, obj in state.objects.items():
        if key.group not in {"apps", "batch"}:
            continue
        if key.kind in {"ReplicaSet", "Job"} and key not in changed:
            continue

        spec = pod_spec_of(obj)
        if spec:
            # A claim template replaces the volume of the same name.
            claims = claim_template_names(obj["spec"])
            volumes = [v for v in spec.get("volumes") or () if v["name"] not in claims]
            specs[Subject(key)] = (key.namespace, {**spec, "volumes": volumes})
    return specs
