"""Losses and drains, rehearsed on a copy of the cluster."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability import rehearsed_losses

if TYPE_CHECKING:
    from pytest_k8sha import Cluster
    from pytest_k8sha.whatif.sweep import Sweep


@pytest.fixture(scope="module")
def sweeps() -> Iterator[rehearsed_losses.Sweeps]:
    with closing(rehearsed_losses.Sweeps()) as shared:
        yield shared


@pytest.fixture
def sweep(cluster: Cluster, _copy_binaries: None, sweeps: rehearsed_losses.Sweeps) -> Sweep:
    return sweeps.of(cluster)


test_workloads_recover_from_a_lost_zone = include(rehearsed_losses.judge_zones)  # AVL-WIF-001
test_workloads_recover_from_a_lost_node = include(rehearsed_losses.judge_nodes)  # AVL-WIF-002
test_all_nodes_can_be_drained = include(rehearsed_losses.judge_upgrade)  # AVL-WIF-003
test_workloads_recover_from_the_selected_loss = include(rehearsed_losses.judge_selected)  # AVL-WIF-004
