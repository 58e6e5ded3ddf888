"""The preflight check: chooses the targets of a fault and predicts its risks.

An engine lists the candidates, `choose` picks the targets among them, and the engine predicts the risks with
`pod_risks` or `member_risks`. `plan` refuses the experiment if it has no target, exceeds its blast radius, or has a
risk that its spec does not accept.

These functions send no requests. They work on objects that are already listed, so a thousand pods take well under a
second.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.disruption_budgets import desired_healthy
from pytest_k8sha.core.kubernetes.objects import Object, is_being_deleted, labels_of, value_at
from pytest_k8sha.core.kubernetes.owners import (
    controller,
    controller_or_self,
    without_template_hash,
)
from pytest_k8sha.core.kubernetes.pod_status import is_serving, is_terminated
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.experiments.faults.engine import Candidates, Plan, Target
from pytest_k8sha.experiments.faults.spec import RULES, ExperimentSpec
from pytest_k8sha.models.nodes import node_roles
from pytest_k8sha.models.workloads.budget_arithmetic import bound
from pytest_k8sha.models.workloads.namespaces import is_system

if TYPE_CHECKING:
    from pytest_k8sha.experiments.faults.selection import Choice, Pods
    from pytest_k8sha.models.workloads.model import Workload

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


class NoTargets(Refused):
    """The selection of the experiment matches nothing."""


def plan(
    order: ExperimentSpec,
    candidates: Candidates,
    risks: Mapping[str, Sequence[str]],
    targets: tuple[Target, ...],
) -> Plan:
    """Returns the plan with its targets pinned. Raises `Refused` with all reasons at once."""
    reasons = []
    population = f"{candidates.population} {candidates.counted}"
    if not targets:
        instead = f": {candidates.instead}" if candidates.instead else ""
        reasons.append(f"zero targets: the selection matches none of {population}{instead}")

    share = 100 * len(targets) / candidates.population if candidates.population else 0.0
    limit = order.spec.limit
    if share > limit:
        reasons.append(
            f"{len(targets)} of {population} are {share:.0f} %, above the blast radius of {limit:g}%"
        )

    # The report also shows the risks that the spec accepts.
    notes = {**candidates.notes, "blast radius": f"{len(targets)} of {population} ({share:.0f} %)"}
    refused_risks = []
    for risk, consequences in risks.items():
        if not consequences:
            continue

        notes[risk] = "; ".join(consequences)
        if risk not in order.spec.accept:
            refused_risks.append(risk)
            reasons += [f"{consequence} ({risk}: {RULES[risk]})" for consequence in consequences]

    if not targets:  # accepting a risk would not help
        raise NoTargets(order.name, reasons[:1], remedy="select targets that exist")
    if reasons:
        raise Refused(order.name, reasons, remedy=_how_to_accept(order, refused_risks))
    return Plan(order, targets, notes)


def _how_to_accept(order: ExperimentSpec, risks: list[str]) -> str:
    """Returns the remedy for risks, in the syntax of the experiment's file. Empty if there are none."""
    if not risks:
        return ""

    names = f"[{', '.join(sorted(risks))}]"
    if order.spec.manifest:
        setting = f'the annotation `k8sha.dev/accept: "{names}"`'
    else:
        setting = f"`accept: {names}`"
    if order.spec.pods:
        setting += f" in an experiment file, or accept={sorted(risks)} in a test"
    return f"choose other targets, or accept the risk with {setting}"


def choose(targets: Iterable[Target], choice: Choice, seed: int) -> tuple[Target, ...]:
    """Returns the chosen targets: all of them by default. The same seed and input give the same result."""
    matching = sorted(targets)
    count = choice.size(len(matching))
    return tuple(sorted(random.Random(seed).sample(matching, count)))  # noqa: S311 - repeatable, not secret


def fitting_pods(pods: Iterable[Object], selection: Pods) -> list[Object]:
    """Returns the running pods that match the namespaces, names and labels of the selection."""
    selector = selection.selector.as_labels()
    matching = []
    for pod in pods:
        if pod["metadata"].get("namespace") not in selection.namespaces:
            continue
        if selection.names and _names_of(pod).isdisjoint(selection.names):
            continue
        if selects(selector, labels_of(pod)) and runs(pod):
            matching.append(pod)
    return matching


def _names_of(*pods: Object) -> set[str]:
    """Returns the names by which a spec can refer to the pods: with and without their namespace."""
    names = set()
    for pod in pods:
        names.add(str(pod["metadata"]["name"]))
        names.add(_full_name(pod))
    return names


def _full_name(obj: Object) -> str:
    return f"{_namespace(obj)}/{obj['metadata']['name']}"


def _namespace(obj: Object) -> str:
    return str(obj["metadata"].get("namespace", ""))


def unmatched_names(selection: Pods, fitting: Iterable[Object]) -> list[str]:
    """Reports each name that matches no pod while other names match. The fault would be smaller than intended."""
    matched = _names_of(*fitting)
    if not matched:
        return []

    unmatched = set(selection.names) - matched
    return [f"no matching pod is named {name}" for name in sorted(unmatched)]


def explain_no_match(
    selection: Pods,
    namespaces: Collection[str],
    workloads: Sequence[Workload],
    pods: Sequence[Object],
) -> str:
    """Explains an empty selection: which namespace, pod, workload or container is missing, and which ones exist."""
    missing = sorted(set(selection.namespaces) - set(namespaces))
    if missing:
        return f"no such namespace {', '.join(missing)}; there are {join_names(namespaces)}"

    running = [pod for pod in pods if runs(pod)]
    missing = sorted(set(selection.names) - _names_of(*running))
    if missing:
        names = [pod["metadata"]["name"] for pod in running]
        return f"no such pod {', '.join(missing)}; there are {join_names(names)}"

    # If some pods do match, only the name of the container can have excluded them.
    containers: set[str] = set()
    for pod in fitting_pods(pods, selection):
        containers.update(container["name"] for container in pod["spec"]["containers"])
    if containers:
        return f"no such container {selection.container}; there are {join_names(containers)}"

    selector = selection.selector.as_labels()
    if any(selects(selector, workload.labels) for workload in workloads):
        return "its workloads have no running pod"

    existing = [_with_labels(workload) for workload in workloads]
    return f"no such workload; there are {join_names(existing)}"


def _with_labels(workload: Workload) -> str:
    labels = ", ".join(f"{key}={value}" for key, value in sorted(workload.labels.items()))
    return f"{workload} ({labels})"


def join_names(names: Iterable[str], most: int = 12) -> str:
    """Formats sorted names for a message, with the number of omitted names."""
    ordered = sorted(names)
    if not ordered:
        return "none"

    shown = ", ".join(ordered[:most])
    if len(ordered) > most:
        return f"{shown} and {len(ordered) - most} more"
    return shown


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
    loss = _Loss(frozenset(hit))
    return {
        "budget": _budget_risks(pods, budgets, loss),
        "quorum": _quorum_risks(pods, loss),
        "outage": _outage_risks(pods, loss),
        "system": system_risks(_namespace(pod) for pod in pods if loss.includes(pod)),
    }


@dataclass(frozen=True)
class _Loss:
    """The pods that a fault takes out of service."""

    uids: frozenset[str]

    def includes(self, pod: Object) -> bool:
        return pod["metadata"].get("uid", "") in self.uids

    def affects(self, pods: Iterable[Object]) -> bool:
        return any(self.includes(pod) for pod in pods)

    def remaining(self, pods: Iterable[Object]) -> int:
        """Counts the pods that would still be serving."""
        return sum(is_serving(pod) and not self.includes(pod) for pod in pods)


def _budget_risks(pods: Sequence[Object], budgets: Iterable[Object], loss: _Loss) -> list[str]:
    by_namespace = grouped((_namespace(pod), pod) for pod in pods)
    risks = []
    for budget in budgets:
        selector = (budget.get("spec") or {}).get("selector")
        in_namespace = by_namespace.get(_namespace(budget), [])
        covered = [pod for pod in in_namespace if selects(selector, labels_of(pod))]
        if not loss.affects(covered):
            continue

        # The controller's count includes replicas that do not exist at the moment.
        expected = (budget.get("status") or {}).get("expectedPods") or len(covered)
        required = desired_healthy(budget, expected)
        remaining = loss.remaining(covered)
        if remaining < required:
            risks.append(
                f"PodDisruptionBudget {_full_name(budget)} ({bound(budget)}) needs {required} "
                f"healthy, and {remaining} of {expected} would remain"
            )
    return risks


def _quorum_risks(pods: Sequence[Object], loss: _Loss) -> list[str]:
    members = [pod for pod in pods if _is_etcd(pod)]
    remaining = loss.remaining(members)
    if loss.affects(members) and remaining < quorum(len(members)):
        return [_no_quorum(remaining, len(members))]
    return []


def _is_etcd(pod: Object) -> bool:
    return labels_of(pod).items() >= ETCD.items() or node_roles.component_of(pod) == "etcd"


def _outage_risks(pods: Sequence[Object], loss: _Loss) -> list[str]:
    """Reports the controllers that would have no ready pod left, and each lost pod without a controller."""
    bare = {f"pod {_full_name(pod)}": [pod] for pod in pods if not owner_of(pod)}
    by_owner = grouped((owner_of(pod), pod) for pod in pods if owner_of(pod))

    risks = []
    for subject, siblings in (*sorted(bare.items()), *sorted(by_owner.items())):
        ready = sum(is_serving(pod) for pod in siblings)
        if ready and not loss.remaining(siblings):
            risks.append(f"none of {ready} ready pods of {subject} would remain")
    return risks


def system_risks(namespaces: Iterable[str]) -> list[str]:
    """Returns the risk of a fault in each of the namespaces that belongs to the system."""
    system = sorted(name for name in set(namespaces) if is_system(name))
    return [f"pods in the namespace {name} would be affected" for name in system]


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
    kind, name = controller_or_self(pod)
    if controller(pod):
        name = without_template_hash(name, pod, TEMPLATE_HASH_LABELS)
    return f"{kind} {pod['metadata'].get('namespace', '')}/{name}"


def serving(pods: Iterable[Object]) -> Counter[str]:
    """Counts the pods that are serving or have completed their work, by `workload_key`."""
    return Counter(workload_key(pod) for pod in pods if is_serving(pod) or _has_completed(pod))


def _has_completed(pod: Object) -> bool:
    """Whether a pod has finished its work. The phase Succeeded is not enough: a server that exits with 0 when its
    pod is deleted, or its node shuts down, has it too."""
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
