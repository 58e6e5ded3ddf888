"""Installs Chaos Mesh from its Helm chart, for the key ``chaos_mesh`` of a cluster.

The release is part of the cluster, like the images on its nodes: it stays on a kept cluster, and later runs reuse it.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.verbs import programs
from pytest_k8sha.core import commands, temporary
from pytest_k8sha.core.errors import ProgramFailed
from pytest_k8sha.experiments.faults.chaos_mesh import install
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import API_VERSION
from pytest_k8sha.extension import UsageError, annotations_of, eventually
from pytest_k8sha.systems.helm.releases import sources, values
from pytest_k8sha.systems.helm.releases.masking import ValueMask
from pytest_k8sha.systems.helm.releases.runner import helm_environment

if TYPE_CHECKING:
    from pytest_k8sha.clusters.chart_spec import ChartSpec
    from pytest_k8sha.clusters.providers.base import Progress
    from pytest_k8sha.extension import ConnectedCluster, Object

NAME = "chaos-mesh"
"""The name of the chart, of the release and of its namespace."""
REPOSITORY = "https://charts.chaos-mesh.org"
VERSION = "2.8.3"

DIGEST = "k8sha.dev/chart-digest"
"""The annotation of the controller's pods that identifies the chart and the values that were installed."""

TIMEOUT = 300.0
"""Seconds for each step. The nodes may have to pull the images."""

_TEST_VALUES = {
    # With leader election, the controller exits whenever a test interrupts the API server.
    "controllerManager": {"replicaCount": 1, "leaderElection": {"enabled": False}},
    "dashboard": {"create": False},
}


def ensure_installed(
    cluster: ConnectedCluster, spec: ChartSpec, node_values: Mapping[str, Any], progress: Progress
) -> None:
    """Installs or upgrades the release unless it is up to date, and waits until it accepts experiments.

    ``node_values`` describe the container runtime of the nodes. The user's values override them.
    """
    defaults = {**_TEST_VALUES, **node_values}
    digest = _digest(spec, defaults)

    controller = install.find_controller(cluster)
    installed = annotations_of(controller["spec"]["template"]).get(DIGEST) if controller else None
    if controller and not installed:
        raise UsageError(
            "it has a Chaos Mesh that the key chaos_mesh did not install",
            value=f"namespace {controller['metadata']['namespace']}",
            remedy="omit the key to use that installation",
        )

    if installed != digest:
        progress(f"{cluster.name}: installing Chaos Mesh")
        with temporary.folder() as folder:
            annotation = {"controllerManager": {"podAnnotations": {DIGEST: digest}}}
            options = values.options(folder, [defaults, *spec.values], annotation)
            _install(cluster, _resolve(spec, folder), options, folder)

    _await_ready(cluster)


def _digest(spec: ChartSpec, defaults: Mapping[str, Any]) -> str:
    """Hashes the contents of the chart and its values. It needs neither Helm nor the repository."""
    digest = hashlib.sha256(json.dumps([spec.version or VERSION, defaults]).encode())
    for path in spec.paths:
        files = sorted(path.rglob("*")) if path.is_dir() else [path]
        for file in filter(Path.is_file, files):
            try:
                digest.update(file.read_bytes())
            except OSError as error:
                problem = f"a file cannot be read: {error.strerror}"
                raise UsageError(problem, value=str(file)) from error
    return digest.hexdigest()


def _resolve(spec: ChartSpec, folder: Path) -> Path:
    """Returns the folder of the chart, which is downloaded or unpacked into ``folder`` if necessary."""
    if spec.chart:
        return sources.resolve(spec.chart.absolute(), folder).path
    return sources.resolve(NAME, folder, version=spec.version or VERSION, repo=REPOSITORY).path


def _install(
    cluster: ConnectedCluster, chart: Path, options: tuple[str, ...], folder: Path
) -> None:
    """Copies the release's local images to the nodes, and then installs it."""
    # Not `cluster.kubeconfig`: what is created through that is deleted when the run ends.
    environment = helm_environment(Path(cluster.state.kubeconfig), folder / "cache")
    mask = ValueMask()
    mask.learn_options(options)

    def helm(command: list[str]) -> str:
        arguments = [*command, *commands.options(namespace=NAME), *options]
        try:
            return programs.run(
                [arguments], need="the key chaos_mesh", env=environment, timeout=TIMEOUT
            ).stdout
        except ProgramFailed as error:
            raise ProgramFailed(mask(str(error))) from None

    rendered = helm(commands.argv("helm template {} {}", NAME, chart))
    objects = manifests.load_text(rendered, f"{chart} (helm template)", duplicate_keys=True)
    controller = next(filter(install.is_controller, objects), None)
    if controller is None:
        raise UsageError(
            "the chart has no Chaos Mesh controller",
            value=str(chart),
            remedy="name the folder helm/chaos-mesh of its source, or write chaos_mesh=true",
        )

    cluster.node_images.load_named([*objects, *_pause_pods(controller)])
    helm(commands.argv("helm upgrade {} {} --install --create-namespace", NAME, chart))
    cluster.client.discovery.forget()


def _pause_pods(controller: Object) -> list[Object]:
    """Returns a pod with the image that pod-failure gives its targets. No container of the release names it."""
    image = install.environment_of(controller).get("POD_FAILURE_PAUSE_IMAGE")
    if not image:
        return []
    return [{"kind": "Pod", "spec": {"containers": [{"name": "pause", "image": image}]}}]


def _await_ready(cluster: ConnectedCluster) -> None:
    for kind in ("Deployment", "DaemonSet"):
        for workload in cluster.resource("apps/v1", kind).list(NAME, labels=install.LABELS):
            reference = f"{kind.lower()}/{workload['metadata']['name']}"
            cluster.wait(reference, namespace=NAME, timeout=TIMEOUT)

    # The controller has no readiness probe, so its pod is ready before its webhooks answer.
    experiment = {
        "metadata": {"name": "k8sha-dry-run"},
        "spec": {"action": "pod-kill", "mode": "one", "selector": {"pods": {NAME: ["none"]}}},
    }
    eventually(
        lambda: cluster.resource(API_VERSION, "PodChaos").create(experiment, NAME, dry_run=True),
        what="the webhooks of Chaos Mesh answer",
        timeout=TIMEOUT,
    )
