"""Freezes all nodes of a cluster for a test."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core.model import Impact
from pytest_k8sha.experiments.faults.engines.cluster import (
    ClusterEngine,
    freeze,
    require_freeze,
    supports_freeze,
    thaw,
)
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.lock import ClusterLock
from pytest_k8sha.experiments.faults.spec import experiment_spec

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

RESTART_TIMEOUT = "6m"
"""The time for the control plane to work again. The kubelet delays repeated restarts by up to five minutes."""


def cluster_freeze(cluster: ConnectedCluster) -> Experiment:
    """Returns the experiment that freezes the cluster. Raises `UsageError` if its provider cannot."""
    require_freeze(cluster)
    spec = experiment_spec(
        "lose-cluster",
        "freeze",
        cluster={},
        blastRadius="100%",
        accept=["outage", "foreign"],
        recoverWithin=RESTART_TIMEOUT,
    )
    return Experiment(cluster, spec, ClusterEngine(cluster))


def can_freeze(cluster: ConnectedCluster) -> bool:
    """Whether the provider can freeze the cluster, and its impact ceiling allows that."""
    return cluster.ceiling >= Impact.DISRUPT and supports_freeze(cluster)


@contextmanager
def briefly_frozen(cluster: ConnectedCluster) -> Iterator[None]:
    """Freezes a cluster that `can_freeze` during a short block.

    It is part of a measurement and no experiment: it proves nothing, and ends before any Lease expires.
    """
    with ClusterLock(cluster, "freeze", READY_TIMEOUT):
        try:
            freeze(cluster)
            yield
        finally:
            thaw(cluster)
