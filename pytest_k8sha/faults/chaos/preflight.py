"""The preflight check: chooses the targets of a fault and predicts its risks.

These functions send no requests. They work on objects that are already listed, so a thousand pods take well under a
second.
"""

from __future__ import annotations

import math
import random
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from pytest_k8sha.clusters.kube.objects import controller, is_being_deleted, labels_of, value_at
from pytest_k8sha.clusters.kube.selectors import selects
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.faults.chaos.engine import Candidates, Plan, Target
from pytest_k8sha.faults.chaos.spec import RULES, Choice, ExperimentSpec, Pods
from pytest_k8sha.rules.workloads import node_roles
from pytest_k8sha.rules.workloads.budgets import bound, desired_healthy
from pytest_k8sha.rules.workloads.model import Workload, is_serving, is_terminated
from pytest_k8sha.rules.workloads.namespaces import is_system

Object = dict[str, Any]

ETCD = {"component": "etcd", "tier": "control-plane"}
"""The labels that kubeadm gives etcd pods."""

TEMPLATE_HASH_LABELS: ExtensionPoint[str] = ExtensionPoint("AddOn.template_hash_labels", str)


class Refused(UsageError):
    """The preflight check rejected the experiment, and nothing was changed. ``reasons`` lists every reason with its
    risk."""

    def __init__(self, name: str, reasons: Sequence[str], *, remedy: str = "") -> None:
        self.reasons = list(reasons)
        problem = f"the experiment {name} is refused, and nothing was changed: {'; '.join(reasons)}"
        super().__init__(problem, remedy=remedy or None)


def plan(
    order: ExperimentSpec,
    candidates: Candidates,
    risks: Mapping[str, Sequence[str]],
    targets: tuple[Target, ...],
) -> Plan:
    """Returns the plan with its targets pinned. Raises `Refused` with all reasons at once."""
    reasons = []
    refused_rules = []
    population = f"{candidates.population} {candidates.counted}"
    if not targets:
        instead = f": {candidates.instead}" if candidates.instead else ""
        reasons.append(f"zero targets: the selection matches none of {population}{instead}")

    share = 100 * len(targets) / candidates.population if candidates.population else 0.0
    if share > (limit := order.spec.limit):
        reasons.append(
            f"{len(targets)} of {population} are {share:.0f} %, above the blast radius of {limit:g}%"
        )

    notes = {**candidates.notes, "blast radius": f"{len(targets)} of {population} ({share:.0f} %)"}
    for rule, consequences in risks.items():
        if consequences:
            notes[rule] = "; ".join(consequences)
            if rule not in order.spec.accept:
                refused_rules.append(rule)
                reasons += [
                    f"{consequence} ({rule}: {RULES[rule]})" for consequence in consequences
                ]

    if reasons:
        accepted = f"[{', '.join(sorted(refused_rules))}]"  # in the syntax of the experiment's file
        how = (
            f'the annotation `k8sha.dev/accept: "{accepted}"`'
            if order.spec.manifest
            else f"`accept: {accepted}`"
        )
        remedy = f"choose other targets, or accept the risk with {how}" if refused_rules else ""
        raise Refused(order.name, reasons, remedy=remedy)
    return Plan(order, targets, notes)


def choose(targets: Iterable[Target], choice: Choice, seed: int) -> tuple[Target, ...]:
    """Returns the chosen targets: all of them by default. The same seed and input give the same result."""
    matching = sorted(targets)
    count = len(matching)
    if choice.count is not None:
        # With fewer targets than requested, it would be a different experiment.
        count = choice.count if choice.count <= len(matching) else 0
    elif choice.percent is not None:
        count = math.ceil(len(matching) * choice.percent / 100)

    return tuple(sorted(random.Random(seed).sample(matching, count)))  # noqa: S311 - repeatable, not secret


def fitting_pods(pods: Iterable[Object], selection: Pods) -> list[Object]:
    """Returns the running pods that match the namespaces, names and labels of the selection."""
    selector = selection.selector.as_labels()
    return [
        pod
        for pod in pods
        if pod["metadata"].get("namespace") in selection.namespaces
        and (not selection.names or not _names(pod).isdisjoint(selection.names))
        and selects(selector, labels_of(pod))
        and runs(pod)
    ]


def _names(pod: Object) -> set[str]:
    """Returns the names by which a spec can refer to a pod: with and without its namespace."""
    meta = pod["metadata"]
    return {str(meta["name"]), f"{meta.get('namespace', '')}/{meta['name']}"}


def unmatched_names(selection: Pods, fitting: Iterable[Object]) -> list[str]:
    """Reports each name that matches no pod while other names match. The fault would be smaller than intended."""
    present = set[str]().union(*map(_names, fitting))
    if not present:
        return []
    return [f"no matching pod is named {name}" for name in sorted({*selection.names} - present)]


def explain_no_match(
    selection: Pods,
    namespaces: Collection[str],
    workloads: Sequence[Workload],
    pods: Sequence[Object],
) -> str:
    """Explains an empty selection: which namespace, pod, workload or container is missing, and which ones exist."""
    missing = sorted({*selection.namespaces} - {*namespaces})
    if missing:
        return f"no such namespace {', '.join(missing)}; there are {join_names(namespaces)}"

    names = [pod["metadata"]["name"] for pod in pods if runs(pod)]
    missing = sorted({*selection.names}.difference(*(_names(pod) for pod in pods if runs(pod))))
    if missing:
        return f"no such pod {', '.join(missing)}; there are {join_names(names)}"

    containers = {
        c["name"] for pod in fitting_pods(pods, selection) for c in pod["spec"]["containers"]
    }
    if containers:
        return f"no such container {selection.container}; there are {join_names(containers)}"

    selector = selection.selector.as_labels()
    if any(selects(selector, workload.labels) for workload in workloads):
        return "its workloads have no running pod"

    labels = (
        f"{workload} ({', '.join(f'{k}={v}' for k, v in sorted(workload.labels.items()))})"
        for workload in workloads
    )
    return f"no such workload; there are {join_names(labels)}"


def join_names(names: Iterable[str], most: int = 12) -> str:
    """Formats sorted names for a message, with the number of omitted names."""
    ordered = sorted(names)
    rest = f" and {len(ordered) - most} more" if len(ordered) > most else ""
    return ", ".join(ordered[:most]) + rest if ordered else "none"


def runs(pod: Object) -> bool:
    """Whether a pod can be a target: it has not terminated and is not being deleted."""
    return not is_terminated(pod) and not is_being_deleted(pod)


def pod_target(pod: Object) -> Target:
    meta = pod["metadata"]
    return Target("Pod", meta["name"], meta.get("namespace", ""), meta.get("uid", ""))


def pod_risks(
    pods: Sequence[Object], budgets: Iterable[Object], hit: Iterable[str]
) -> dict[str, list[str]]:
    """Returns the risks of losing the pods whose UIDs are in ``hit``: violated PodDisruptionBudgets, workloads without
    a ready replica, lost etcd quorum, and system namespaces. ``pods`` are all pods of the affected namespaces."""
    lost_uids = set(hit)
    risks: dict[str, list[str]] = {"budget": [], "quorum": [], "outage": [], "system": []}
    by_namespace: dict[str, list[Object]] = {}
    ready = Counter[str]()
    surviving = Counter[str]()
    owners = dict[str, str]()
    for pod in pods:
        by_namespace.setdefault(pod["metadata"].get("namespace", ""), []).append(pod)
        owner = owner_of(pod)
        lost = pod["metadata"].get("uid", "") in lost_uids
        if lost:
            owners[owner] = f"{pod['metadata'].get('namespace', '')}/{pod['metadata']['name']}"
        if is_serving(pod):
            ready[owner] += 1
            surviving[owner] += not lost

    for budget in budgets:
        namespace = budget["metadata"].get("namespace", "")
        selector = (budget.get("spec") or {}).get("selector")
        matched = [p for p in by_namespace.get(namespace, []) if selects(selector, labels_of(p))]
        if not any(p["metadata"].get("uid", "") in lost_uids for p in matched):
            continue

        remaining = sum(
            is_serving(p) and p["metadata"].get("uid", "") not in lost_uids for p in matched
        )
        # The controller's count includes replicas that do not exist at the moment.
        expected = (budget.get("status") or {}).get("expectedPods") or len(matched)
        required = desired_healthy(budget, expected)
        if remaining < required:
            risks["budget"].append(
                f"PodDisruptionBudget {namespace}/{budget['metadata']['name']} ({bound(budget)}) needs {required} "
                f"healthy, and {remaining} of {expected} would remain"
            )

    for owner, name in sorted(owners.items()):
        if ready[owner] and not surviving[owner]:
            risks["outage"].append(
                f"none of {ready[owner]} ready pods of {owner or f'pod {name}'} would remain"
            )

    members = [
        p
        for p in pods
        if labels_of(p).items() >= ETCD.items() or node_roles.component_of(p) == "etcd"
    ]
    remaining = sum(
        is_serving(p) and p["metadata"].get("uid", "") not in lost_uids for p in members
    )
    if remaining < quorum(len(members)) and any(
        p["metadata"].get("uid", "") in lost_uids for p in members
    ):
        risks["quorum"].append(_no_quorum(remaining, len(members)))

    affected = {
        p["metadata"].get("namespace", "")
        for p in pods
        if p["metadata"].get("uid", "") in lost_uids
    }
    system = filter(is_system, sorted(affected))
    risks["system"] = [f"pods in the namespace {name} would be affected" for name in system]
    return risks


def owner_of(pod: Object) -> str:
    """Returns the direct controller of a pod, such as its ReplicaSet, as ``Kind namespace/name``. Empty if it has
    none."""
    owner = controller(pod)
    if not owner:
        return ""
    return f"{owner.get('kind')} {pod['metadata'].get('namespace', '')}/{owner.get('name')}"


def workload_key(pod: Object) -> str:
    """Returns a key that a pod shares with its replacements: its controller, or the pod itself if it has none. All
    ReplicaSets of a Deployment share a key, so that a rollout does not count as a loss."""
    owner = owner_of(pod)
    labels = labels_of(pod)
    for key in ("pod-template-hash", *TEMPLATE_HASH_LABELS):
        if key in labels:
            owner = owner.removesuffix(f"-{labels[key]}")

    return owner or f"Pod {pod['metadata'].get('namespace', '')}/{pod['metadata']['name']}"


def serving(pods: Iterable[Object]) -> Counter[str]:
    """Counts the pods that are serving or have completed their work, by `workload_key`."""
    return Counter(workload_key(pod) for pod in pods if is_serving(pod) or _has_completed(pod))


def _has_completed(pod: Object) -> bool:
    """A server that exits with 0 when its pod is deleted, or its node shuts down, also has the phase Succeeded."""
    was_stopped = is_being_deleted(pod) or value_at(pod, "spec.restartPolicy") == "Always"
    return value_at(pod, "status.phase") == "Succeeded" and not was_stopped


def lost_replicas(before: Mapping[str, int], now: Mapping[str, int]) -> str:
    """Describes the workloads that have fewer serving pods than before. Empty if there are none."""
    return "; ".join(
        f"{workload} has {now.get(workload, 0)} ready, down from {count}"
        for workload, count in sorted(before.items())
        if now.get(workload, 0) < count
    )


def quorum(members: int) -> int:
    """Returns the size of an etcd quorum: more than half of the members (https://etcd.io/docs/v3.6/faq/)."""
    return members // 2 + 1


def _no_quorum(remaining: int, members: int) -> str:
    return (
        f"{remaining} of {members} etcd members would remain, but a quorum needs {quorum(members)}"
    )


def member_risks(
    component: str, members: int, serving: Iterable[int], hit: Iterable[int]
) -> dict[str, list[str]]:
    """Returns the risks of losing control plane members. ``members`` is their total number without learners,
    ``serving`` lists those that serve now, and ``hit`` lists the targets."""
    remaining = sorted(set(serving) - set(hit))
    risks: dict[str, list[str]] = {"quorum": [], "outage": []}
    if component == "etcd" and len(remaining) < quorum(members):
        risks["quorum"].append(_no_quorum(len(remaining), members))
    if not remaining:
        risks["outage"].append(f"no {component} would remain: {members} in total")
    return risks
