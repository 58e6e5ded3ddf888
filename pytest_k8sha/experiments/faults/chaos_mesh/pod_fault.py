"""Lets Chaos Mesh inject the fault of a built-in engine, whose experiment selects the pod and measures the effect."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import Inconclusive, WaitTimeout
from pytest_k8sha.core.wait import await_no_problem
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import API_VERSION
from pytest_k8sha.experiments.faults.chaos_mesh.engine import ChaosMesh
from pytest_k8sha.experiments.faults.effects.meters import name_of
from pytest_k8sha.experiments.faults.engine import Plan
from pytest_k8sha.experiments.faults.manifests import spec_from_manifest

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object

INJECTION_TIMEOUT = 45.0
"""Seconds for the controller to report that the fault is injected."""


class PodFault:
    """A fault of ``kind`` with this ``spec``, which has no selector. It is journalled and undone like a manifest."""

    def __init__(
        self, cluster: ConnectedCluster, pod: Object, kind: str, spec: dict[str, Any]
    ) -> None:
        namespace = pod["metadata"]["namespace"]
        name = pod["metadata"]["name"]
        manifest = {
            "apiVersion": API_VERSION,
            "kind": kind,
            "metadata": {"name": spec["action"], "namespace": namespace},
            "spec": {
                "mode": "all",
                "selector": {"namespaces": [namespace], "pods": {namespace: [name]}},
                **spec,
            },
        }
        self._pod = pod
        self._engine = ChaosMesh(cluster)
        self._plan = Plan(spec_from_manifest(manifest), ())

    def inject(self) -> None:
        """Returns when the controller reports the injection. Raises `Inconclusive` with the reason if it does not."""
        order = self._plan.order
        problem = f"Chaos Mesh cannot inject the {order.name} into {name_of(self._pod)}"
        targets = self._engine.resolve(order).targets
        if [target.uid for target in targets] != [self._pod["metadata"]["uid"]]:
            raise Inconclusive(f"{problem}: the pod was deleted")

        obstacles = self._engine.risks(order, targets)["hang"]
        if obstacles:
            raise Inconclusive("; ".join(obstacles))

        self._engine.create(self._plan)
        try:
            await_no_problem(self.problem, goal="the fault is injected", timeout=INJECTION_TIMEOUT)
        except WaitTimeout as error:
            raise Inconclusive(f"{problem}: {error.last}") from error

    def problem(self) -> str:
        """Returns why the controller does not report the fault as injected; empty if it does."""
        return self._engine.problem_in_status(self._plan)

    def recover(self) -> None:
        """Undoes the fault. Idempotent, and safe after `inject` has failed."""
        self._engine.recover(self._plan)
