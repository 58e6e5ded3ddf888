"""Losses and drains, rehearsed on a copy of the cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.core.model import Impact
from pytest_k8sha.whatif.checks import (
    rehearsed_load,
    rehearsed_losses,
    rehearsed_standby,
    rehearsed_starts,
)

if TYPE_CHECKING:
    from pytest_k8sha import Cluster
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.whatif.copies import Copies
    from pytest_k8sha.whatif.selection import WhatIf
    from pytest_k8sha.whatif.sweep import Sweep


@pytest.fixture(scope="module")
def sweeps() -> Iterator[rehearsed_losses.Sweeps]:
    with closing(rehearsed_losses.Sweeps()) as shared:
        yield shared


@pytest.fixture(scope="session")
def _copies(_k8sha: Session) -> Copies | None:
    """The copies that last as long as the run, if it only reads its clusters or if it rehearses patches."""
    options = _k8sha.options
    if options.whatif is None or options.whatif.change:
        return None
    if options.impact is Impact.OBSERVE or _k8sha.config.option.k8sha_rehearse_patches:
        from pytest_k8sha.whatif.plugin.copy_lifecycle import copies_of

        return copies_of(_k8sha)
    return None


@pytest.fixture
def sweep(
    cluster: Cluster, _copy_binaries: None, _copies: Copies | None, sweeps: rehearsed_losses.Sweeps
) -> Sweep:
    return (_copies or sweeps).of(cluster)


@pytest.fixture
def primaries(_k8sha: Session, cluster: Cluster, whatif: WhatIf) -> rehearsed_standby.Primaries:  # noqa: ARG001 - it opts in
    from pytest_k8sha.whatif.plugin.primaries import primaries_of

    return primaries_of(_k8sha, cluster.name)


@pytest.fixture
def start_sweep(request: pytest.FixtureRequest) -> Callable[[], Sweep]:
    """Like ``sweep``, for a check that seldom needs the copy."""
    return lambda: request.getfixturevalue("sweep")


@pytest.fixture(scope="session")
def _selection(whatif: WhatIf) -> None:
    """Comes before ``_copy_binaries``, because no programs are needed without selected nodes."""
    rehearsed_losses.require_selection(whatif)


_needs_selection = pytest.mark.usefixtures("_selection")

test_workloads_recover_from_a_lost_zone = include(rehearsed_losses.judge_zones)
test_workloads_recover_from_a_lost_node = include(rehearsed_losses.judge_nodes)
test_all_nodes_can_be_drained = include(rehearsed_losses.judge_upgrade)
test_workloads_recover_from_the_selected_loss = _needs_selection(
    include(rehearsed_losses.judge_selected)
)
test_the_remaining_pods_and_nodes_take_the_load = include(rehearsed_load.judge_load)
test_future_pods_can_start = include(rehearsed_starts.judge_future_pods)
test_recovery_has_no_avoidable_dependency = include(rehearsed_starts.judge_outages)
test_a_standby_can_take_over = include(rehearsed_standby.judge_standby)
