"""What an upgrade to another minor version would break."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.whatif.checks import upgrade_readiness

if TYPE_CHECKING:
    from pytest_k8sha import Cluster
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.whatif.selection import WhatIf
    from pytest_k8sha.whatif.upgrade.plan import Upgrade


@pytest.fixture(scope="module")
def snapshots() -> dict[str, ClusterSnapshot]:
    return {}


@pytest.fixture
def upgrade(
    cluster: Cluster, whatif: WhatIf, namespaces: list[str], snapshots: dict[str, ClusterSnapshot]
) -> Upgrade:
    return upgrade_readiness.planned(cluster, whatif, namespaces, snapshots)


test_no_removed_api_is_in_use = include(upgrade_readiness.judge_apis)
test_no_removed_volume_type_is_in_use = include(upgrade_readiness.judge_volumes)
test_version_skew_is_supported = include(upgrade_readiness.judge_skew)
test_selected_node_labels_remain = include(upgrade_readiness.judge_labels)
