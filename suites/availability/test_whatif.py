"""Losses and drains, rehearsed on a copy of the cluster."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.check_index import bundled_test

if TYPE_CHECKING:
    from pytest_k8sha import Cluster
    from pytest_k8sha.suites.availability import rehearsed_losses
    from pytest_k8sha.whatif.sweep import Sweep


@pytest.fixture(scope="module")
def sweeps() -> Iterator[rehearsed_losses.Sweeps]:
    from pytest_k8sha.suites.availability import rehearsed_losses

    with closing(rehearsed_losses.Sweeps()) as shared:
        yield shared


@pytest.fixture
def sweep(cluster: Cluster, _copy_binaries: None, sweeps: rehearsed_losses.Sweeps) -> Sweep:
    return sweeps.of(cluster)


test_workloads_recover_from_a_lost_zone = bundled_test("AVL-WIF-001")
test_workloads_recover_from_a_lost_node = bundled_test("AVL-WIF-002")
test_all_nodes_can_be_drained = bundled_test("AVL-WIF-003")
test_workloads_recover_from_the_selected_loss = bundled_test("AVL-WIF-004")
