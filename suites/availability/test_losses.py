"""The API under load while members of the control plane fail, one at a time and then beyond the quorum."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.rules.check_index import bundled_test

if TYPE_CHECKING:
    from pytest_k8sha import Cluster, Judge
    from pytest_k8sha.suites.availability.control_plane.loss_measurement import LossMeasurement


@pytest.fixture
def bench(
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


test_api_servers_are_lost = bundled_test("AVL-API-004")
test_members_of_etcd_are_lost = bundled_test("AVL-ETC-004")
test_etcd_elects_in_a_slow_network = bundled_test("AVL-ETC-005")
test_a_member_of_etcd_is_cut_off = bundled_test("AVL-ETC-006")
test_the_quorum_is_lost_and_returns = bundled_test("AVL-ETC-007")
