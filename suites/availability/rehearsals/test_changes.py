"""A change, rehearsed on a copy of the cluster."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.whatif.checks import rehearsed_changes

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.whatif.change.states import Rehearsal
    from pytest_k8sha.whatif.selection import WhatIf


@pytest.fixture(scope="session")
def _change(whatif: WhatIf) -> None:
    """Comes before ``_copy_binaries``, because no programs are needed without a change."""
    rehearsed_changes.require_change(whatif)


@pytest.fixture(scope="module")
def rehearsal(
    cluster: Cluster, whatif: WhatIf, _change: None, _copy_binaries: None
) -> Iterator[Rehearsal]:
    with ExitStack() as stack:
        yield rehearsed_changes.rehearse(cluster, whatif, stack)


@pytest.fixture
def namespace_teams(_k8sha: Session, cluster: Cluster) -> dict[str, str]:
    return dict(_k8sha.readiness(cluster.name).teams.get("namespaces", {}))


test_the_change_is_accepted = include(rehearsed_changes.judge_acceptance)
test_services_keep_their_endpoints = include(rehearsed_changes.judge_endpoints)
test_nothing_important_is_deleted = include(rehearsed_changes.judge_deletions)
test_pods_run_after_the_change = include(rehearsed_changes.judge_rollouts)
test_connections_stay_as_they_are = include(rehearsed_changes.judge_connections)
test_losses_and_drains_get_no_worse = include(rehearsed_changes.judge_resilience)
