"""A real API server that knows the kinds of Chaos Mesh, with no controller behind them, and what looks like one."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.model import Run, nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.chaos_mesh import embedded_experiments, install
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import GROUP
from pytest_k8sha.experiments.faults.chaos_mesh.leftovers import CHILDREN
from pytest_k8sha.experiments.probes.cluster_health import canary
from tests.conftest import KeptCluster

API_VERSION = "chaos-mesh.org/v1alpha1"


def definition(kind: str) -> dict[str, Any]:
    schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    version = {
        "name": "v1alpha1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": schema},
    }
    plural = embedded_experiments.plural(kind)
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.chaos-mesh.org"},
        "spec": {
            "group": "chaos-mesh.org",
            "names": {
                "kind": kind,
                "plural": plural,
                "singular": plural,
                "listKind": f"{kind}List",
            },
            "scope": "Namespaced",
            "versions": [version],
        },
    }


@contextmanager
def cluster_in(kept: KeptCluster, private: Path) -> Iterator[Cluster]:
    """The kept cluster with the kinds of Chaos Mesh."""
    run = Run(id=nonce("run"), owner="tests", expires=0)
    made = Cluster(kept.state, Registry().get("local"), run=run, private=private)
    kinds = {"NetworkChaos", "PodChaos", "StressChaos", "Workflow", *CHILDREN.values()}
    made.apply(map(definition, sorted(kinds)))

    def offered() -> bool:
        made.client.discovery.forget()
        return {kind.kind for kind in made.kinds if kind.api_version == API_VERSION} == kinds

    eventually(offered, what="the server offers the kinds", timeout=60)
    yield made
    crds = made.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")
    for kind in kinds:
        objects = made.resource(API_VERSION, kind)
        for meta in (
            one["metadata"] for one in objects.list() if one["metadata"].get("finalizers")
        ):
            objects.patch(meta["name"], {"metadata": {"finalizers": None}}, meta["namespace"])
        crds.delete(f"{embedded_experiments.plural(kind)}.chaos-mesh.org")

    def gone() -> bool:
        return not any(crd["spec"]["group"] == GROUP for crd in crds.list())

    eventually(gone, what="the kinds are gone, so that others may bring them again", timeout=60)


def workload(cluster: Cluster, space: str, *, least: int, ready: bool = True) -> str:
    """Two pods that must both, or one of them, stay; the name of one. Without ``ready`` neither serves."""
    body = canary.deployment("web")
    body["spec"]["replicas"] = 2
    body["spec"]["template"]["metadata"]["annotations"] = (
        {} if ready else {"k8sha.dev/pull": "fails"}
    )
    cluster.resource("apps/v1", "Deployment").create(body, space)
    budget = {
        "metadata": {"name": "web"},
        "spec": {"minAvailable": least, "selector": body["spec"]["selector"]},
    }
    budgets = cluster.resource("policy/v1", "PodDisruptionBudget")
    budgets.create(budget, space)
    pods = cluster.resource("v1", "Pod")

    def there() -> list[dict[str, Any]]:
        return [
            p
            for p in pods.list(space)
            if (p.get("status") or {}).get("podIP") and is_serving(p) is ready
        ]

    def counted() -> tuple[int | None, ...]:
        status = budgets.get("web", space).get("status") or {}
        return status.get("expectedPods"), status.get("currentHealthy")

    found = eventually(there, what="two pods", timeout=60, accept=lambda found: len(found) == 2)
    eventually(counted, what="the budget counts them", timeout=60, accept=(2, 2 * ready).__eq__)
    return str(found[0]["metadata"]["name"])


def controller(cluster: Cluster, space: str, **settings: str) -> None:
    """A Deployment that looks like the controller of Chaos Mesh, with these settings."""
    body = canary.deployment("chaos-controller-manager")
    body["metadata"]["labels"] = {
        "app.kubernetes.io/name": "chaos-mesh",
        "app.kubernetes.io/component": "controller-manager",
    }
    env = [{"name": name, "value": value} for name, value in settings.items()]
    body["spec"]["template"]["spec"]["containers"][0]["env"] = env
    cluster.resource("apps/v1", "Deployment").create(body, space)

    def alone() -> bool:
        found = install.find(cluster)
        return found.namespace == space and not found.health

    eventually(
        alone, what="the controller is ready, and that of the test before it is gone", timeout=90
    )
