"""Compares series with the nodes of a cluster, so that it does not get the peaks of other clusters or earlier nodes."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.usage import model
from pytest_k8sha.clusters.usage.model import Peaks
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.timestamps import parse_timestamp
from pytest_k8sha.core.text import listed

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

_Target = Mapping[str, str]

_NODE_PEAKS = (model.NODE_CPU, model.NODE_MEMORY, model.NODE_DISK)


def of_cluster(peaks: Peaks, nodes: Sequence[Object]) -> Peaks:
    """Returns those of the peaks, which were just read, that belong to the cluster with these nodes."""
    problem = _other_clusters(peaks.targets, nodes)
    if problem:
        return Peaks(unavailable=problem)
    return _without_earlier_nodes(peaks, nodes)


def _other_clusters(targets: Sequence[_Target], nodes: Sequence[Object]) -> str:
    """Returns why the series are not those of this cluster alone; empty if nothing suggests that."""
    keys = {key for node in nodes for key in model.node_keys(node)}
    own = []
    foreign = []
    for target in targets:
        if _is_one_of(target, keys):
            own.append(target)
        elif _node_of(target):
            foreign.append(target)
    if not foreign:
        return ""

    names = sorted(set(map(_node_of, foreign)))
    problem = f"Prometheus has the series of nodes that are not in this cluster ({listed(names)})"
    if not own:
        return (
            f"{problem}, and of none that is; remedy: correct the keys prometheus and prometheus_labels, "
            "or add the label `node` with the node's name to the series of the kubelet"
        )

    selector = _cluster_labels(own, foreign, nodes)
    if selector:
        return f"{problem}; remedy: set or extend the key prometheus_labels={selector}"

    # The series of a deleted node count as current for five more minutes.
    if len(names) < len(set(map(_node_of, own))):
        return ""
    return (
        f"{problem}; remedy: unless these nodes were just deleted, give each cluster an external label, "
        "and select it with the key prometheus_labels=NAME=VALUE"
    )


def _node_of(target: _Target) -> str:
    return target.get("node") or model.host_of(target.get("instance", ""))


def _is_one_of(target: _Target, keys: Collection[str]) -> bool:
    # The name decides if there is one, since the addresses of clusters can overlap.
    if "node" in target:
        return target["node"] in keys
    return any(model.host_of(value) in keys for value in target.values())


def _cluster_labels(
    own: Sequence[_Target], foreign: Sequence[_Target], nodes: Sequence[Object]
) -> str:
    """Returns the labels that all own targets share and a foreign one lacks, as ``NAME=VALUE[+NAME=VALUE]``."""
    # A scrape configuration may copy the labels of a node, in which a deleted node can differ too.
    node_labels = {key for node in nodes for key in labels_of(node)}
    ignored = {re.sub(r"\W", "_", key) for key in node_labels}
    # A selector with these would leave out other nodes, or the node exporter.
    ignored |= {*model.BY_NODE, "job", "service", "endpoint", "metrics_path"}

    selected = []
    # Of several labels that would do, one with "cluster" in its name is the most likely to be on all series.
    for name in sorted(own[0].keys() - ignored, key=lambda name: ("cluster" not in name, name)):
        value = own[0][name]
        is_shared = all(target.get(name) == value for target in own)
        remaining = [target for target in foreign if target.get(name) == value]
        if is_shared and len(remaining) < len(foreign):
            selected.append(f"{name}={value}")
            foreign = remaining
    return "+".join(selected)


def _without_earlier_nodes(peaks: Peaks, nodes: Sequence[Object]) -> Peaks:
    """Drops each day that began before a node was created, if another node may have had its key."""
    whole_days: dict[str, int] = {}
    for node in nodes:
        created = node["metadata"].get("creationTimestamp")
        if created:
            age = clock.wall() - parse_timestamp(created)
            whole_days |= dict.fromkeys(_reusable_keys(node), max(age.days, 0))

    series = dict(peaks.series)
    for measure in series.keys() & _NODE_PEAKS:
        series[measure] = {
            key: daily[: whole_days.get(key)] for key, daily in series[measure].items()
        }
    return replace(peaks, series=series)


def _reusable_keys(node: Object) -> list[str]:
    """Returns the IP addresses of a node, and the names that are derived from one, such as ``ip-10-0-0-7``."""
    addresses = []
    for entry in value_at(node, "status.addresses") or ():
        if entry.get("type") in {"InternalIP", "ExternalIP"}:
            addresses += [entry["address"], entry["address"].replace(".", "-")]

    return [key for key in model.node_keys(node) if any(address in key for address in addresses)]
