"""Reads the daily peaks of the last week from the series of the kubelet, the node exporter and the API server.

Each query covers one day, and they are sent one after the other: the server may itself be short of memory.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.usage import model
from pytest_k8sha.clusters.usage.model import Days, Peaks
from pytest_k8sha.clusters.usage.support import USAGE_SUPPORT, Query
from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.extension import Inconclusive
from pytest_k8sha.systems.prometheus.client import Client

if TYPE_CHECKING:
    from pytest_k8sha.clusters.usage.options import MonitoringOptions

DAYS = 7
TIME_BUDGET = 60.0
"""Seconds after which no earlier day is read."""

_CONTAINER = ("namespace", "pod", "container")
_CLAIM = ("namespace", "persistentvolumeclaim")
_KUBELET_METRICS = ("container_memory_working_set_bytes", "kubelet_volume_stats_used_bytes")
_OWN_LABELS = "namespace, pod, container, id, image, name, persistentvolumeclaim"
"""The labels that the kubelet gives these metrics. The others describe the node or its cluster."""
_AUTH_KEYS = (
    "the cluster's keys prometheus_token, prometheus_username and prometheus_password, "
    "prometheus_sigv4_region, or prometheus_headers"
)
_CONTAINERS = '{container!="",container!="POD",$labels}'
_CPU = f"container_cpu_usage_seconds_total{_CONTAINERS}"
# A container that is new or has restarted is left out for ten minutes, since a start takes all the CPU that it gets.
_CPU_AFTER_START = f"rate({_CPU}[5m]) and {_CPU} offset 10m unless resets({_CPU}[10m]) > 0"
_NODE_CPU = 'node_cpu_seconds_total{mode="idle",$labels}'
_NODE_MEMORY = "node_memory_MemTotal_bytes{$labels} - node_memory_MemAvailable_bytes{$labels}"
_DISKS = (
    '{mountpoint=~"/|/var|/local|/mnt/stateful_partition|/var/lib/(kubelet|containerd|docker)",'
    'fstype!~"tmpfs|overlay|squashfs|erofs|rootfs",$labels}'
)
# The read-only root of an immutable operating system is always full.
_DISK_SHARE = (
    f"1 - node_filesystem_avail_bytes{_DISKS} / node_filesystem_size_bytes{_DISKS} "
    f"unless node_filesystem_readonly{_DISKS} == 1"
)


def _peak(metric: str, by: tuple[str, ...] = ()) -> Query:
    return Query(f"max_over_time({metric}{{$labels}}[1d])", by)


def _claim_size(metric: str) -> Query:
    """The current size, or else the last one. There is none if claims with the same name differ in size."""
    series = f"{metric}{{$labels}}"
    claim = ", ".join(_CLAIM)
    largest = f"max by ({claim}) ({series})"
    smallest = f"min by ({claim}) ({series})"
    last = f"max by ({claim}) (last_over_time({series}[1d]))"

    # On some file systems, the size varies a little between scrapes.
    expression = f"({largest} or {last}) unless ({largest} > 1.05 * {smallest})"
    return Query(expression, _CLAIM, has_trend=False)


# The expensive queries come last, so that their failure does not cost the others.
QUERIES = {
    model.VOLUME: _peak("kubelet_volume_stats_used_bytes", _CLAIM),
    model.VOLUME_SIZE: _claim_size("kubelet_volume_stats_capacity_bytes"),
    model.VOLUME_INODES: _peak("kubelet_volume_stats_inodes_used", _CLAIM),
    model.VOLUME_INODES_SIZE: _claim_size("kubelet_volume_stats_inodes"),
    model.ETCD: _peak("apiserver_storage_size_bytes"),
    model.NODE_DISK_NOW: Query(_DISK_SHARE, model.BY_NODE, has_trend=False),
    model.NODE_MEMORY_NOW: Query(_NODE_MEMORY, model.BY_NODE, has_trend=False),
    model.NODE_DISK: Query(
        f"max_over_time(({_DISK_SHARE})[1d:5m])", model.BY_NODE, has_trend=False
    ),
    model.NODE_MEMORY: Query(f"max_over_time(({_NODE_MEMORY})[1d:5m])", model.BY_NODE),
    model.NODE_CPU: Query(
        f"max_over_time(sum without (cpu) (1 - rate({_NODE_CPU}[1h]) and {_NODE_CPU} "
        f"and {_NODE_CPU} offset 1h)[1d:30m])",
        model.BY_NODE,
    ),
    model.CONTAINER_MEMORY: Query(
        f"max_over_time(container_memory_working_set_bytes{_CONTAINERS}[1d])", _CONTAINER
    ),
    model.CONTAINER_RSS: Query(f"max_over_time(container_memory_rss{_CONTAINERS}[1d])", _CONTAINER),
    model.CONTAINER_CPU: Query(f"max_over_time(({_CPU_AFTER_START})[1d:5m])", _CONTAINER),
}

_Day = dict[str, dict[str, float]]
"""The values of one day, by measure and key."""


def read(options: MonitoringOptions) -> Peaks:
    """Returns what could be read. A failure on the last day is a reason; one on an earlier day shortens the period."""
    labels = _matchers(options.prometheus_labels or "")
    try:
        client = _connect(options)
        targets = _targets(client, labels)
    except K8shaError as error:
        return Peaks(unavailable=_reason(error))

    return replace(_read_days(client, labels), targets=targets)


def _read_days(client: Client, labels: str) -> Peaks:
    now = clock.epoch()
    deadline = clock.Deadline(TIME_BUDGET)
    queries: dict[str, Query] = {}
    for support in USAGE_SUPPORT:
        queries |= support.queries
    queries |= QUERIES

    today: _Day = {}
    try:
        for measure, query in queries.items():
            today[measure] = _evaluate(client, query, labels, now)
    except K8shaError as error:
        return _peaks([today], _reason(error))

    if not any(today.values()):
        return Peaks(unavailable=f"{client.url} has no usage series of the last 24 hours")

    days = [today]
    trends = {name: query for name, query in queries.items() if query.has_trend and today[name]}
    while len(days) < DAYS and not deadline.passed:
        end = now - len(days) * DAY
        try:
            day = {name: _evaluate(client, query, labels, end) for name, query in trends.items()}
        except Inconclusive:
            break
        days.append(_with_earlier_pods_merged(day, today))
    return _peaks(days, "")


def _reason(error: K8shaError) -> str:
    return f"Prometheus cannot be read: {error}"


def _connect(options: MonitoringOptions) -> Client:
    settings = options.auth_settings()
    return Client(
        options.prometheus or "", settings.read_token(), auth=settings.read(), auth_keys=_AUTH_KEYS
    )


def _targets(client: Client, labels: str) -> tuple[Mapping[str, str], ...]:
    """Returns the labels of the kubelets that report now.

    Raises `Inconclusive` if they name several clusters, whose pods and claims can have the same names.
    """
    # Google Cloud Managed Service for Prometheus refuses a regular expression for the name of a metric.
    counts = [
        f'count without ({_OWN_LABELS}) ({metric}{{namespace!="",{labels}}})'
        for metric in _KUBELET_METRICS
    ]
    targets = tuple(sample.labels for sample in client.evaluate(" or ".join(counts)))

    clusters = {target["cluster"] for target in targets if "cluster" in target}
    if len(clusters) > 1:
        problem = f"{client.url} has the series of {len(clusters)} clusters"
        raise Inconclusive(problem, remedy="add the key prometheus_labels=cluster=NAME")
    return targets


def _matchers(labels: str) -> str:
    pairs = (pair.split("=", 1) for pair in labels.split("+") if pair)
    return ",".join(f"{name}={json.dumps(value)}" for name, value in pairs)


def _evaluate(client: Client, query: Query, labels: str, time: float) -> dict[str, float]:
    expression = query.expression.replace("$labels", labels)
    values: dict[str, float] = {}
    for sample in client.evaluate(f"max by ({', '.join(query.by)}) ({expression})", time=time):
        if not 0 <= sample.value < 1e30:  # also NaN
            continue

        parts = [sample.labels.get(label, "") for label in query.by]
        key = _node_key(*parts) if query.by == model.BY_NODE else "/".join(parts)
        values[key] = max(round(sample.value, 4), values.get(key, 0))
    return values


def _node_key(node: str, instance: str) -> str:
    """Returns the name or address of a node. Without relabelling, a series has only ``ADDRESS:PORT``."""
    return node or model.host_of(instance)


def _with_earlier_pods_merged(day: _Day, today: _Day) -> _Day:
    """Keeps one series for all pods of a workload that are gone. A week of rollouts and Jobs has very many."""
    for measure in day.keys() & {model.CONTAINER_MEMORY, model.CONTAINER_RSS, model.CONTAINER_CPU}:
        patterns = set(map(model.key_pattern, today[measure]))
        merged: dict[str, float] = {}
        for key, value in day[measure].items():
            pattern = model.key_pattern(key)
            if key in today[measure]:
                merged[key] = value
            elif pattern in patterns:
                merged[pattern] = max(value, merged.get(pattern, 0))
        day[measure] = merged
    return day


def _peaks(days: list[_Day], unavailable: str) -> Peaks:
    while days and not any(days[-1].values()):  # beyond the retention
        days.pop()

    series: dict[str, dict[str, Days]] = {}
    for measure in days[0] if days else ():
        by_day = [day[measure] for day in days if measure in day]
        keys = sorted(set[str]().union(*by_day))
        if keys:
            series[measure] = {key: tuple(values.get(key) for values in by_day) for key in keys}
    return Peaks(series, len(days), unavailable)
