"""Losses and drains, rehearsed on a copy of the cluster."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.model import Impact
from pytest_k8sha.rules.check_index import bundled_test

if TYPE_CHECKING:
    from pytest_k8sha import Cluster
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.suites.availability.rehearsals import rehearsed_losses
    from pytest_k8sha.whatif.copies import Copies
    from pytest_k8sha.whatif.selection import WhatIf
    from pytest_k8sha.whatif.sweep import Sweep


@pytest.fixture(scope="module")
def sweeps() -> Iterator[rehearsed_losses.Sweeps]:
    from pytest_k8sha.suites.availability.rehearsals import rehearsed_losses

    with closing(rehearsed_losses.Sweeps()) as shared:
        yield shared


@pytest.fixture(scope="session")
def _copies(_k8sha: Session) -> Copies | None:
    """The copies that last as long as the run, if it only reads its clusters or if it rehearses patches."""
    options = _k8sha.options
    if options.whatif is None or options.whatif.change:
        return None
    if options.impact is Impact.OBSERVE or _k8sha.config.option.k8sha_rehearse_patches:
        return _k8sha.copies
    return None


@pytest.fixture
def sweep(
    cluster: Cluster, _copy_binaries: None, _copies: Copies | None, sweeps: rehearsed_losses.Sweeps
) -> Sweep:
    return (_copies or sweeps).of(cluster)


@pytest.fixture(scope="session")
def _selection(whatif: WhatIf) -> None:
    """Comes before ``_copy_binaries``, because no programs are needed without selected nodes."""
    from pytest_k8sha.suites.availability.rehearsals import rehearsed_losses

    rehearsed_losses.require_selection(whatif)


_needs_selection = pytest.mark.usefixtures("_selection")

test_workloads_recover_from_a_lost_zone = bundled_test("AVL-WIF-001")
test_workloads_recover_from_a_lost_node = bundled_test("AVL-WIF-002")
test_all_nodes_can_be_drained = bundled_test("AVL-WIF-003")
test_workloads_recover_from_the_selected_loss = _needs_selection(bundled_test("AVL-WIF-004"))
test_the_remaining_pods_and_nodes_take_the_load = bundled_test("AVL-WIF-005")
test_future_pods_can_start = bundled_test("AVL-WIF-006")
test_recovery_has_no_avoidable_dependency = bundled_test("AVL-WIF-007")
