"""The API under load while members of the control plane fail, one at a time and then beyond the quorum."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.checks.availability.control_plane import control_plane_loss
from pytest_k8sha.core.catalogue.declaration import include

if TYPE_CHECKING:
    from pytest_k8sha import Cluster, Judge
    from pytest_k8sha.checks.availability.control_plane.loss_measurement import LossMeasurement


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
    from pytest_k8sha.checks.availability.control_plane.loss_measurement import LossMeasurement

    return LossMeasurement(cluster, judge, namespace, goals, availability, tmp_path)


test_the_api_survives_the_loss_of_an_api_server = include(control_plane_loss.api_servers)
test_writes_survive_the_loss_of_an_etcd_member = include(control_plane_loss.store_members)
test_etcd_elects_a_leader_despite_latency = include(control_plane_loss.election)
test_a_partitioned_etcd_member_acknowledges_no_write = include(control_plane_loss.cut_off)
test_writes_resume_after_etcd_quorum_loss = include(control_plane_loss.check_quorum_loss)
