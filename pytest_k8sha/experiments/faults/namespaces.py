"""Reads and changes the namespaces of an experiment's targets."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.experiments.faults.manifests import format_of

if TYPE_CHECKING:
    from pytest_k8sha.experiments.faults.selection import Pods
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

UNSET = ""
"""Stands for the namespace of a manifest that names none."""


def target_namespaces(experiment: ExperimentSpec) -> set[str]:
    """Returns the namespaces in which an experiment selects pods, on both sides of a network fault.

    It is empty for nodes, for the control plane, and for a manifest whose format cannot tell.
    """
    namespaces = set()

    def record(namespace: str) -> str:
        namespaces.add(namespace)
        return namespace

    _mapped_blocks(experiment, record)
    return namespaces


def moved(experiment: ExperimentSpec, old: set[str], new: str) -> ExperimentSpec:
    """Returns an experiment whose targets are in the namespace ``new`` instead of those in ``old``. The object of a
    manifest is created there too."""

    def rename(namespace: str) -> str:
        return new if namespace in old else namespace

    blocks = _mapped_blocks(experiment, rename)
    manifest = blocks.get("manifest")
    if manifest:
        manifest.object.setdefault("metadata", {})["namespace"] = new

    if manifest and manifest.measure:
        # A measure must name a namespace, even if its manifest relies on the default one.
        is_default = UNSET in old and manifest.measure.namespace == "default"
        namespace = new if is_default else rename(manifest.measure.namespace)
        measure = manifest.measure.model_copy(update={"namespace": namespace})
        blocks["manifest"] = manifest.model_copy(update={"measure": measure})

    return with_fields(experiment, blocks)


def with_fields(experiment: ExperimentSpec, fields: Mapping[str, Any]) -> ExperimentSpec:
    """Returns a copy of an experiment with other values for some fields of its spec."""
    spec = experiment.spec.model_copy(update=dict(fields))
    return experiment.model_copy(update={"spec": spec})


def _mapped_blocks(experiment: ExperimentSpec, rename: Callable[[str], str]) -> dict[str, Any]:
    """Returns copies of the blocks that select pods, by field, with ``rename`` applied to each namespace."""
    spec = experiment.spec
    blocks: dict[str, Any] = {}
    if spec.pods:
        blocks["pods"] = _mapped_pods(spec.pods, rename)
    if spec.calls:
        blocks["calls"] = spec.calls.model_copy(update={"namespace": rename(spec.calls.namespace)})

    if spec.other_side and spec.other_side.pods:
        peers = _mapped_pods(spec.other_side.pods, rename)
        blocks["other_side"] = spec.other_side.model_copy(update={"pods": peers})

    if spec.manifest:
        manifest_format = format_of(spec.manifest.object)
        if manifest_format and manifest_format.map_namespaces:
            mapped = manifest_format.map_namespaces(spec.manifest.object, rename)
            blocks["manifest"] = spec.manifest.model_copy(update={"object": mapped})
    return blocks


def _mapped_pods(pods: Pods, rename: Callable[[str], str]) -> Pods:
    names = []
    for full_name in pods.names:
        namespace, _, name = full_name.rpartition("/")
        names.append(f"{rename(namespace)}/{name}" if namespace else name)

    namespaces = tuple(map(rename, pods.namespaces))
    return pods.model_copy(update={"namespaces": namespaces, "names": tuple(names)})
