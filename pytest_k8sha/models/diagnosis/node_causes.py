"""Finds the symptoms that a node causes, because it is not ready or is overloaded.

Restarts alone never blame a node. It is overloaded only if its kubelet has reported a shortage, several workloads keep
restarting there without a fault of their own, and that is much rarer on the other nodes.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.commands import command
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.finding import RootCause
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import pod_resources
from pytest_k8sha.core.kubernetes.conditions import condition, is_ready
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.diagnosis import conditions
from pytest_k8sha.models.diagnosis.pods import last_change, was_evicted_by_pressure
from pytest_k8sha.models.workloads import root_causes

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.diagnosis.state import ClusterState
    from pytest_k8sha.models.diagnosis.symptom import Symptom

Identity = tuple[ObjectRef, str]
"""The subject and the cause code of a finding."""
Symptoms = Mapping[Identity, Sequence["Symptom"]]

_MIN_WORKLOADS = 3
_MIN_EVICTIONS = 2
_MAX_EVICTION_AGE = 30 * DAY
_MIN_RATIO = 3
"""How many times more common the restarts must be than on the nodes without a shortage."""


def find(state: ClusterState, symptoms: Symptoms) -> dict[Identity, RootCause]:
    """Returns the node that causes each finding, for those that have one."""
    return _of_overloaded_nodes(state, symptoms) | _of_dead_nodes(state, symptoms)


def _of_dead_nodes(state: ClusterState, symptoms: Symptoms) -> dict[Identity, RootCause]:
    of_nodes = [(subject, code) for subject, code in symptoms if code == "node-not-ready"]
    if not of_nodes:
        return {}

    dead = [node for node in state.of_kind("", "Node") if not is_ready(node)]
    causes = dict.fromkeys(of_nodes, root_causes.dead_nodes(dead))

    pods = grouped((state.subject_of(pod), pod) for pod in state.of_kind("", "Pod"))
    for subject, code in symptoms:
        cause = root_causes.dead_node_of(pods.get(subject, ()), dead)
        if cause and code in {conditions.CODE, "deletion-stuck"}:
            causes[subject, code] = cause
    return causes


def _of_overloaded_nodes(state: ClusterState, symptoms: Symptoms) -> dict[Identity, RootCause]:
    suspects = _suspects_by_node(symptoms)
    if not suspects:
        return {}

    pods = state.of_kind("", "Pod")
    running = grouped((_node_name(p), p) for p in pods if _node_name(p) and not is_terminated(p))
    total = sum(map(len, running.values()))
    restarting = {
        node: sum(code == "keeps-restarting" for _, code in suspects.get(node, ()))
        for node in running
    }

    shortages = _shortages(state)
    others = running.keys() - shortages.keys()
    other_pods = sum(len(running[node]) for node in others)
    usual_share = sum(restarting[node] for node in others) / max(1, other_pods)

    causes: dict[Identity, RootCause] = {}
    for node in shortages.keys() & running.keys():
        count = len(running[node])
        if restarting[node] < max(_MIN_WORKLOADS, _MIN_RATIO * usual_share * count):
            continue

        title = (
            f"Node {node} is overloaded: it runs {count} of {total} pods, {shortages[node]}, "
            f"and {restarting[node]} workloads keep restarting only there"
        )
        remedy = _remedy(running[node])
        if any(code == "evicted" for _, code in suspects[node]):
            remedy += f". {_delete_evicted(node)}"
        if any(subject.kind == "Node" for subject, _ in suspects[node]):
            remedy += ". By default, the kubelet reports MemoryPressure for another 5 minutes"

        cause = RootCause("node-overloaded", title, remedy, ObjectRef("Node", node))
        causes |= dict.fromkeys(suspects[node], cause)
    return causes


def _suspects_by_node(symptoms: Symptoms) -> dict[str, list[Identity]]:
    """Returns the findings whose symptoms are all on one node, and could all follow from an overload."""
    suspects = []
    for identity, similar in symptoms.items():
        if not all(symptom.may_be_overload for symptom in similar):
            continue

        nodes = {_node_name(symptom.obj) for symptom in similar}
        if len(nodes) == 1:
            suspects.append((nodes.pop(), identity))
    return grouped(suspects)


def _shortages(state: ClusterState) -> dict[str, str]:
    """Describes, by node, how its kubelet has reported a shortage."""
    evicted = filter(was_evicted_by_pressure, state.of_kind("", "Pod"))
    recent = (pod for pod in evicted if state.age(pod, last_change(pod)) < _MAX_EVICTION_AGE)
    by_node = grouped((_node_name(pod), pod) for pod in recent)

    shortages = {}
    for node in state.of_kind("", "Node"):
        evictions = len(by_node.get(name_of(node), ()))
        # A full disk evicts pods too, and needs another remedy.
        has_full_disk = condition(node, "DiskPressure").get("status") == "True"
        if condition(node, "MemoryPressure").get("status") == "True":
            shortages[name_of(node)] = "is low on memory"
        elif evictions >= _MIN_EVICTIONS and not has_full_disk:
            shortages[name_of(node)] = f"has evicted {evictions}"
    return shortages


def _remedy(pods: Sequence[Object]) -> str:
    remedy = "raise the requests of your workloads there to what they use, so that the scheduler moves some"
    without_request = sum(not pod_resources.requests(pod["spec"]).get("memory") for pod in pods)
    if without_request:
        remedy += f" (no memory request: {without_request} of {len(pods)} pods)"
    return f"{remedy}; first add a node, unless the others have room"


def _delete_evicted(node: str) -> str:
    """Evicted pods are reported until they are deleted. The selector also matches the failed pods of Jobs."""
    selector = f"spec.nodeName={node},status.phase=Failed"
    failed = command("kubectl get pods -A --field-selector {}", selector)
    return f"Then delete the evicted pods, which are among those that `{failed}` lists"


def _node_name(obj: Object) -> str:
    return name_of(obj) if obj["kind"] == "Node" else value_at(obj, "spec.nodeName") or ""
