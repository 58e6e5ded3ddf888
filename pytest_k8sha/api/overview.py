"""The status of every cluster of a fleet: the value of the fixture `fleet_overview`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.models.fleet import overview
from pytest_k8sha.models.fleet.cluster_status import ClusterStatus

if TYPE_CHECKING:
    from pytest_k8sha.api.fleet import Fleet
    from pytest_k8sha.models.fleet.overview import Overview

READ_TIMEOUT = 20.0
"""Timeout in seconds for reading one cluster: long enough to tell a slow cluster from an unreachable one."""


def look(fleet: Fleet) -> Overview:
    """Reads the status of all clusters in parallel. A cluster that did not start counts as unreachable."""
    fleet_state = overview.collect_status(fleet, READ_TIMEOUT)
    fleet_state.statuses += [
        ClusterStatus(name, failure=problem) for name, problem in fleet.broken.items()
    ]
    fleet_state.remarks = overview.remarks(fleet_state.statuses, clock.epoch())
    fleet_state.clusters = fleet
    return fleet_state
