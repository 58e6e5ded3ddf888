"""What the plugin says about the running test. A probe can start without any fixture, and so cannot ask for it."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster


@dataclass
class MeasuredTest:
    clusters: Callable[[], Sequence[ConnectedCluster]] = list
    """Returns the clusters that the test uses."""
    needs_fault: bool = True
    """False for a check, which may measure a baseline, and for a search, whose faults surround the test."""
    has_measured_fault: bool = False
    """Whether a fault has reached one of the test's measurements."""


running_test = MeasuredTest()
