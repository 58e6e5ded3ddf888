"""Reads the usage of a cluster once, for the checks and for its copy."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.usage import attribution, control_plane, metrics_api
from pytest_k8sha.clusters.usage.model import ControlPlaneUsage, Peaks, Usage
from pytest_k8sha.clusters.usage.options import MonitoringOptions
from pytest_k8sha.clusters.usage.support import USAGE_SUPPORT
from pytest_k8sha.core.errors import ApiError, RequestError
from pytest_k8sha.core.network import api_only

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot


def read_usage(lists: Snapshot, namespaces: Collection[str] = ()) -> Usage:
    """Returns the usage of a cluster, or of a twin's source. It is cached as long as the lists are.

    ``namespaces`` are read one by one if the whole cluster cannot be, as for a user with Roles.
    """
    usage = lists.once("usage", lambda: _read(lists, ()))
    if usage.unavailable and namespaces:
        return lists.once(("usage", *namespaces), lambda: _read(lists, namespaces))
    return usage


def read_control_plane(lists: Snapshot) -> ControlPlaneUsage:
    """It is not part of `read_usage`, because rehearsals read their copy many times and do not need it."""
    if lists.usage_source.file:
        return read_usage(lists).control_plane
    return control_plane.read(lists)


def _read(lists: Snapshot, namespaces: Collection[str]) -> Usage:
    source = lists.usage_source
    if source.file:
        from pytest_k8sha.clusters.usage import stored

        return stored.load(source.file)

    sample = metrics_api.sample(lists.client, namespaces)
    if source.peaks is None:
        peaks = _read_peaks(MonitoringOptions.model_validate(source.options))
        source.peaks = _of_cluster(peaks, lists)
    return replace(sample, peaks=source.peaks)


@api_only.reported_by_caller()
def _read_peaks(options: MonitoringOptions) -> Peaks:
    for support in USAGE_SUPPORT:
        peaks = support.read_peaks(options)
        if peaks:
            return peaks
    return Peaks()


def _of_cluster(peaks: Peaks, lists: Snapshot) -> Peaks:
    if not peaks.series:
        return peaks

    try:
        nodes = lists.list("v1", "Node")
    except RequestError as error:
        # A user with only Roles can never list nodes, and still gets the peaks of containers and claims.
        if isinstance(error, ApiError) and error.status == 403:
            return peaks
        return Peaks(
            unavailable=f"the series of Prometheus cannot be compared with the nodes: {error}"
        )

    return attribution.of_cluster(peaks, nodes)
