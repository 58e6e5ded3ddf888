"""The API under load while members of the control plane fail, one at a time and then beyond the quorum."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability.control_plane import control_plane_loss

if TYPE_CHECKING:
    from pytest_k8sha import Cluster, Judge
    from pytest_k8sha.suites.availability.control_plane.loss_measurement import LossMeasurement


@pytest.fixture
def loss_measurement(
    cluster: Cluster,
    judge: Judge,
    namespace: str,
    goals: Mapping[str, float],
    availability: Callable[..., Any],
    tmp_path: Path,
) -> LossMeasurement:
    """The probes and time limits that measure the loss of a member."""
    from pytest_k8sha.suites.availability.control_plane.loss_measurement import LossMeasurement

    return LossMeasurement(cluster, judge, namespace, goals, availability, tmp_path)


test_api_servers_are_lost = include(control_plane_loss.api_servers)
test_members_of_etcd_are_lost = include(control_plane_loss.store_members)
test_etcd_elects_in_a_slow_network = include(control_plane_loss.election)
test_a_member_of_etcd_is_cut_off = include(control_plane_loss.cut_off)
test_the_quorum_is_lost_and_returns = include(control_plane_loss.check_quorum_loss)
