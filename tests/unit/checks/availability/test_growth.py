"""What the rules over manifests cost grows with the number of workloads, not with its square."""

from __future__ import annotations

import cProfile
import pstats
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

import pytest

from pytest_k8sha.checks.availability.networking import selector_targets
from pytest_k8sha.checks.availability.workloads import conflicts, references
from pytest_k8sha.checks.availability.workloads.disruptions import budgets, updates
from pytest_k8sha.checks.availability.workloads.pod_placement import replacements, spread
from pytest_k8sha.checks.availability.workloads.pod_specs import (
    container_probes,
    container_shutdown,
    containers,
    images,
)
from pytest_k8sha.checks.availability.workloads.scaling import autoscalers
from pytest_k8sha.models.workloads import starting
from pytest_k8sha.models.workloads.model import Inventory, Workload

RULES: dict[str, Callable[[Inventory], Iterable[Any]]] = {
    "new workloads": starting.unsettled,
    "budgets cover": budgets.coverage,
    "budgets can be kept": budgets.satisfiable,
    "rollouts": updates.rollout,
    "images": images.waiting,
    "probes": container_probes.probes,
    "shutdown": container_shutdown.shutdown,
    "resources": containers.resources,
    "constraints": spread.spread_constraints,
    "replaceable": replacements.replaceable,
    "placement": spread.placement,
    "losses": spread.losses,
    "replicas": partial(references.replicas, least=2),
    "selectors": selector_targets.selectors,
    "governing Services": references.stateful_services,
    "autoscalers": partial(autoscalers.autoscalers, real=False),
    "shared selectors": conflicts.shared_selectors,
}


def cluster(count: int) -> Inventory:
    """Workloads of five pods in one namespace, with a common label; each has a budget, a Service and an
    autoscaler."""
    made = Inventory(
        nodes=[
            {
                "metadata": {
                    "name": f"node-{i}",
                    "labels": {"topology.kubernetes.io/zone": f"z{i % 3}"},
                }
            }
            for i in range(20)
        ]
    )
    for i in range(count):
        meta, labels = (
            {"name": f"app-{i}", "namespace": "shop"},
            {"part-of": "shop", "app": f"app-{i}"},
        )
        pod = {"containers": [{"name": "web", "image": "r/x:1", "ports": [{"containerPort": 80}]}]}
        template = {"metadata": {"labels": labels}, "spec": pod}
        spec = {"replicas": 5, "selector": {"matchLabels": labels}, "template": template}
        kind = "StatefulSet" if i % 2 else "Deployment"
        made.workloads.append(
            Workload({"kind": kind, "metadata": {**meta, "uid": f"d{i}"}, "spec": spec})
        )
        expressions = [
            {"key": key, "operator": "In", "values": [value]} for key, value in labels.items()
        ]
        budget = {"maxUnavailable": 1, "selector": {"matchExpressions": expressions}}
        made.budgets.append({"kind": "PodDisruptionBudget", "metadata": meta, "spec": budget})
        made.services.append(
            {"kind": "Service", "metadata": meta, "spec": {"selector": labels, "ports": [{}]}}
        )
        scaled = {
            "scaleTargetRef": {"kind": kind, "name": meta["name"]},
            "minReplicas": 3,
            "maxReplicas": 5,
        }
        made.autoscalers.append(
            {"kind": "HorizontalPodAutoscaler", "metadata": meta, "spec": scaled}
        )
        owner = {"uid": f"r{i}", "ownerReferences": [{"controller": True, "uid": f"d{i}"}]}
        made.replica_sets.append({"metadata": {**meta, **owner}})
        for k in range(5):
            own = {
                "name": f"app-{i}-{k}",
                "labels": labels,
                "ownerReferences": [{"controller": True, "uid": f"r{i}"}],
            }
            status = {"conditions": [{"type": "Ready", "status": "True"}]}
            made.pods.append(
                {
                    "metadata": {**meta, **own},
                    "spec": {**pod, "nodeName": f"node-{(i + k) % 20}"},
                    "status": status,
                }
            )
    return made


def calls(rule: Callable[[Inventory], Iterable[Any]], count: int) -> int:
    """Function calls, which are the same on a busy machine."""
    subject, profile = cluster(count), cProfile.Profile()
    results = profile.runcall(lambda: list(rule(subject)))
    assert results or rule is starting.unsettled
    return pstats.Stats(profile).total_calls


@pytest.mark.parametrize("name", RULES)
def test_twice_the_workloads_cost_twice_the_calls(name: str) -> None:
    """Each rule of the availability suite, at 60 and at 120 workloads."""
    list(RULES[name](cluster(4)))  # the first use of an extension point imports its modules
    assert calls(RULES[name], 120) <= 2.2 * calls(RULES[name], 60)


def test_replaced_pods_are_counted_anew() -> None:
    """A rule that reads the pods again sees the new ones."""
    subject = cluster(1)
    [workload] = subject.workloads
    assert len(subject.pods_of(workload)) == 5
    subject.pods = subject.pods[:2]
    assert len(subject.pods_of(workload)) == 2
