"""Chooses the engine for an experiment: by its target block, or by the API group of its manifest."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from types import MappingProxyType
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.experiments.faults.engine import CHAOS_ENGINES, ChaosEngine
from pytest_k8sha.experiments.faults.engines.cluster import ClusterEngine
from pytest_k8sha.experiments.faults.engines.control_plane import MembersEngine
from pytest_k8sha.experiments.faults.engines.flood import FloodEngine
from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine
from pytest_k8sha.experiments.faults.engines.power_loss import PowerLossEngine
from pytest_k8sha.experiments.faults.engines.stopped_pods import StoppedPodsEngine
from pytest_k8sha.experiments.faults.network.engine import NetworkEngine
from pytest_k8sha.experiments.faults.spec import NETWORK_ACTIONS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

    Engines = Mapping[str, Callable[[ConnectedCluster], ChaosEngine]]

ENGINES: Engines = {
    "members": MembersEngine,
    "nodes": NodesEngine,
    "pods": PodsEngine,
    "cluster": ClusterEngine,
}
"""The built-in engine for each target block."""

_ENGINES_OF_ACTIONS: Mapping[tuple[str, str], Callable[[ConnectedCluster], ChaosEngine]] = {
    ("nodes", "flood"): FloodEngine,
    ("pods", "stop"): StoppedPodsEngine,
    ("pods", "power-loss"): PowerLossEngine,
}
"""The actions that have another engine than their block."""


def engine_for(
    cluster: ConnectedCluster,
    experiment: ExperimentSpec,
    extra_engines: Engines = MappingProxyType({}),
    *,
    clusters: Mapping[str, ConnectedCluster] = MappingProxyType({}),
) -> ChaosEngine:
    """Returns a new engine for the experiment::

        spec = experiment_spec("lose-a-node", "stop", nodes={"count": 1}, hold="20s")
        Experiment(cluster, spec, engine_for(cluster, spec)).run()

    ``extra_engines`` adds engines by API group, as the ``pytest_k8sha_chaos_engines`` hook does. ``clusters`` are those
    that a network fault can name as its other side.

    Raises `NotEvaluated` if no engine handles the API group of the manifest.
    """
    spec = experiment.spec
    # Without another side, a partition of nodes only cuts their kubelets off from the API server.
    is_between_nodes = spec.nodes and (spec.other_side or spec.action != "partition")
    if spec.action in NETWORK_ACTIONS and (spec.pods or is_between_nodes):
        return NetworkEngine(cluster, clusters)
    if (spec.block, spec.action) in _ENGINES_OF_ACTIONS:
        return _ENGINES_OF_ACTIONS[spec.block, spec.action](cluster)
    if spec.calls is not None:
        from pytest_k8sha.experiments.calls.engine import CallsEngine

        return CallsEngine(cluster)
    if spec.manifest is None:
        return ENGINES[spec.block](cluster)

    group = str(spec.manifest.object.get("apiVersion", "")).partition("/")[0]
    engines = {engine.group: engine.create for engine in CHAOS_ENGINES} | dict(extra_engines)
    if group not in engines:
        raise NotEvaluated(
            f"{experiment.name}: no chaos engine supports this API group",
            value=group,
            allowed=engines,
        )
    return engines[group](cluster)
