"""Builds the experiments that checks run on pods and nodes that they have already chosen."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha.experiments.faults.engines.nodes import NodesEngine, node_fault_spec
from pytest_k8sha.experiments.faults.engines.pods import PodsEngine
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.spec import ExperimentSpec, experiment_spec

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.faults.engine import ChaosEngine
    from pytest_k8sha.experiments.faults.network.other_side import OtherSide

CHECK_RISKS = ("outage", "budget", "foreign")
"""The preflight risks that a check accepts. It targets the user's workloads, and itself reports outages and
PodDisruptionBudget violations."""


def pod_fault_spec(
    name: str,
    action: str,
    namespaces: Iterable[str],
    pods: Iterable[str],
    *,
    container: str = "",
    accept: Sequence[str] = CHECK_RISKS,
    other_side: OtherSide | None = None,
    **durations: float,
) -> ExperimentSpec:
    """Returns the spec of a fault on all of these pods, each given as ``NAME`` or ``NAMESPACE/NAME``.

    ``durations`` are ``hold``, ``prove_within`` and ``recover_within``, in seconds.
    """
    selection = {
        "namespaces": sorted(set(namespaces)),
        "names": sorted(pods),
        "container": container,
    }
    with_units = {key: f"{seconds:g}s" for key, seconds in durations.items()}
    return experiment_spec(
        name,
        action,
        pods=selection,
        blastRadius="100%",
        accept=accept,
        other_side=other_side,
        **with_units,
    )


def pod_fault(
    cluster: ConnectedCluster,
    name: str,
    action: str,
    namespaces: Iterable[str],
    pods: Iterable[str],
    *,
    engine: ChaosEngine | None = None,
    **options: Any,
) -> Experiment:
    """Returns an experiment on all of these pods::

        pod_fault(cluster, "lose-primary", "kill", ["shop"], ["db-0"], hold=10).run()

    ``options`` are those of `pod_fault_spec`.
    """
    return Experiment(
        cluster,
        pod_fault_spec(name, action, namespaces, pods, **options),
        engine or PodsEngine(cluster),
    )


def node_fault(
    cluster: ConnectedCluster,
    name: str,
    action: str,
    nodes: Iterable[str],
    *,
    prove_within: float = 30.0,
    recover_within: float = 180.0,
    accept: Sequence[str] = CHECK_RISKS,
    engine: ChaosEngine | None = None,
) -> Experiment:
    """Returns an experiment on all of these nodes::

        with node_fault(cluster, "lose-node", "stop", ["worker-1"]).running() as experiment:
            experiment.hold(30)

    Its effect must be verified in ``prove_within`` seconds, and the nodes must be ready ``recover_within`` seconds
    after it is undone.
    """
    manifest = node_fault_spec(name, action, nodes, prove_within)
    spec = manifest.spec.model_copy(
        update={"accept": tuple(accept), "recover_within": recover_within}
    )
    return Experiment(
        cluster, manifest.model_copy(update={"spec": spec}), engine or NodesEngine(cluster)
    )
