"""Measures a NetworkChaos between its pods and their `target`, as the built-in network faults are measured."""

from __future__ import annotations

import math
from collections.abc import Sequence
from functools import cache
from statistics import NormalDist
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.base import Address
from pytest_k8sha.core.kubernetes import go_durations
from pytest_k8sha.core.number_text import parse_number
from pytest_k8sha.experiments.faults.effects.reachability import Reachability
from pytest_k8sha.experiments.faults.network.filters import AgentFilter
from pytest_k8sha.experiments.faults.network.meter import Effect, NetworkMeter
from pytest_k8sha.experiments.faults.network.sides import CLOSED_PORT, Host, PodSides

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import EmbeddedExperiment


def meter(
    cluster: ConnectedCluster,
    part: EmbeddedExperiment,
    pods: Sequence[Object],
    far: Sequence[Object],
) -> NetworkMeter | None:
    """Returns None unless the fault is a partition, a delay or a loss whose other side is in the cluster."""
    effect = _effect(part)
    if effect is None or (part.aimed and not far):
        return None

    @cache
    def sides() -> PodSides:
        # Without a `target`, all packets of a pod get the fault, also those to its node.
        nodes = [] if far else list(dict.fromkeys(map(_node_of, pods)))
        return PodSides(cluster, *_distinct_sides(pods, far), nodes)

    probe = Reachability(cluster) if effect.loss == 1 else AgentFilter(cluster)
    return NetworkMeter(lambda: sides().current(), probe, effect)


def _distinct_sides(
    pods: Sequence[Object], far: Sequence[Object]
) -> tuple[Sequence[Object], Sequence[Object]]:
    """Returns two sides such that every path between them gets the fault, although a pod may be selected for both.
    The second is empty if that holds for every path between the pods."""
    only_far = [pod for pod in far if pod not in pods]
    only_near = [pod for pod in pods if pod not in far]
    if only_near and not only_far:
        return only_near, far
    return pods, only_far


def _effect(part: EmbeddedExperiment) -> Effect | None:
    """Returns the effect of one direction, which a round trip shows whatever the `direction` is."""
    if part.action == "partition":
        return Effect(loss=1.0)

    block = part.spec.get("delay") or {}
    latency, jitter = (
        (go_durations.parse(str(block.get(key, 0))) or 0) / go_durations.SECOND
        for key in ("latency", "jitter")
    )
    if part.action in {"delay", "netem"} and latency:
        return Effect(delay=max(latency - jitter, latency / 4))

    block = part.spec.get("loss") or {}
    loss, correlation = (
        (parse_number(str(block.get(key, 0))) or 0.0) / 100 for key in ("loss", "correlation")
    )
    if part.action not in {"loss", "netem"} or not loss:
        return None

    # netem averages each random number with the previous one (get_crandom in sch_netem.c). So few of them are small.
    if 0 < correlation < 1 and loss < 1:
        deviation = math.sqrt((1 - correlation) / (1 + correlation) / 12)
        loss = min(loss, NormalDist(0.5, deviation).cdf(loss))
    return Effect(loss=loss) if loss else None


def _node_of(pod: Object) -> Host:
    node = pod["spec"]["nodeName"]
    return Host(f"Node {node}", (Address(pod["status"]["hostIP"], CLOSED_PORT),), node)
