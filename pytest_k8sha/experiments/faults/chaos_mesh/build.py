"""Builds and lints Chaos Mesh experiments in Python.

    web = Selected("shop", {"app": "web"})
    cut = partition(web, hold="20s", blastRadius="50%")
    Experiment(cluster, cut, engine_for(cluster, cut)).run()

Each function takes a ``name`` and the fields of a K8shaExperiment spec (``hold``, ``accept``, ``seed``, ``measure``,
…). Use `experiment` for a fault that has no function here.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Literal

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import API_VERSION
from pytest_k8sha.experiments.faults.chaos_mesh.manifest import MeshObject
from pytest_k8sha.experiments.faults.manifests import lint_errors, spec_from_manifest

if TYPE_CHECKING:
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

Direction = Literal["to", "from", "both"]


@dataclass(frozen=True)
class Selected:
    """Pods of one namespace with these labels. ``mode`` is ``one``, ``all``, ``fixed`` or ``fixed-percent``; the last
    two need ``value``."""

    namespace: str
    labels: Mapping[str, str] = field(default_factory=dict)
    mode: str = "one"
    value: int | None = None

    def as_spec(self) -> dict[str, Any]:
        """Returns ``selector``, ``mode`` and ``value`` in the format of Chaos Mesh."""
        selector: dict[str, Any] = {"namespaces": [self.namespace]}
        if self.labels:
            selector["labelSelectors"] = dict(self.labels)

        spec: dict[str, Any] = {"selector": selector, "mode": self.mode}
        if self.value is not None:
            spec["value"] = str(self.value)
        return spec


def experiment(
    pods: Selected, kind: str, spec: Mapping[str, Any], *, name: str = "", **terms: Any
) -> ExperimentSpec:
    """Builds an experiment of any kind that selects pods. Raises `UsageError` with all lint errors, or pydantic's
    ``ValidationError`` for an invalid setting."""
    manifest = {
        "apiVersion": API_VERSION,
        "kind": kind,
        "metadata": {
            "name": name or str(spec.get("action") or kind).lower(),
            "namespace": pods.namespace,
        },
        "spec": {**pods.as_spec(), **spec},
    }
    experiment_spec = spec_from_manifest(manifest, **terms)
    text = json.dumps(MeshObject.of(experiment_spec).bounded().object, default=str)
    problems = lint_errors([("manifest", text)], experiment_spec.spec.accept)
    errors = [f"{problem.field}: {problem.message}" for problem in problems]
    if errors:
        raise UsageError(f"the experiment {experiment_spec.name} is invalid: {'; '.join(errors)}")
    return experiment_spec


def pod_kill(pods: Selected, **terms: Any) -> ExperimentSpec:
    """Deletes the pods without a grace period."""
    return experiment(pods, "PodChaos", {"action": "pod-kill"}, **terms)


def pod_failure(pods: Selected, **terms: Any) -> ExperimentSpec:
    """Replaces the images of the pods with one that does nothing."""
    return experiment(pods, "PodChaos", {"action": "pod-failure"}, **terms)


def container_kill(pods: Selected, containers: Sequence[str], **terms: Any) -> ExperimentSpec:
    """Kills these containers of the pods."""
    return experiment(
        pods, "PodChaos", {"action": "container-kill", "containerNames": list(containers)}, **terms
    )


def partition(
    pods: Selected, *, direction: Direction = "both", target: Selected | None = None, **terms: Any
) -> ExperimentSpec:
    """Blocks traffic between the pods and ``target``. Without a target, blocks all their traffic."""
    target_spec = {"target": target.as_spec()} if target else {}
    return experiment(
        pods,
        "NetworkChaos",
        {"action": "partition", "direction": direction, **target_spec},
        **terms,
    )


def delay(pods: Selected, latency: str, *, jitter: str = "0ms", **terms: Any) -> ExperimentSpec:
    """Delays the outgoing packets of the pods by ``latency``, such as ``200ms``."""
    spec = {"action": "delay", "delay": {"latency": latency, "jitter": jitter}}
    return experiment(pods, "NetworkChaos", spec, **terms)


def loss(pods: Selected, percent: float, **terms: Any) -> ExperimentSpec:
    """Drops this percentage of the outgoing packets of the pods. Needs ``measure``."""
    return experiment(
        pods, "NetworkChaos", {"action": "loss", "loss": {"loss": f"{percent:g}"}}, **terms
    )


def stress(pods: Selected, *, cpu: int = 0, memory: str = "", **terms: Any) -> ExperimentSpec:
    """Runs ``cpu`` busy workers, and allocates ``memory``, such as ``256MB``."""
    stressors: dict[str, Any] = {}
    if cpu:
        stressors["cpu"] = {"workers": cpu}
    if memory:
        stressors["memory"] = {"workers": 1, "size": memory}
    return experiment(pods, "StressChaos", {"stressors": stressors}, **terms)


def clock(pods: Selected, offset: str, **terms: Any) -> ExperimentSpec:
    """Shifts the clock of the pods' containers by ``offset``, such as ``-10m``."""
    return experiment(pods, "TimeChaos", {"timeOffset": offset}, **terms)


def http_abort(pods: Selected, port: int, *, path: str = "/", **terms: Any) -> ExperimentSpec:
    """Aborts requests to this port and path of the pods."""
    spec = {"target": "Request", "port": port, "path": path, "method": "GET", "abort": True}
    return experiment(pods, "HTTPChaos", spec, **terms)
