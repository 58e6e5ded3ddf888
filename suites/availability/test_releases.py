"""A Helm release through its install, upgrade, rollback and uninstall."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.check_index import bundled_test

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.systems.helm.upgrades.history import History


@pytest.fixture(scope="module")
def release_histories(_k8sha: Session, cluster: Cluster) -> list[History]:
    from pytest_k8sha.core.errors import SystemAbsent

    cases = _k8sha.config.getoption("k8sha_chart_cases")
    if not cases:
        raise SystemAbsent("no chart was specified", remedy="run `k8sha chart CHART`")

    from pytest_k8sha.plugin.fixture_support.release_context import ReleaseContext
    from pytest_k8sha.systems.helm.upgrades import case
    from pytest_k8sha.systems.helm.upgrades.lifecycle import UpgradeTester

    return UpgradeTester(ReleaseContext(_k8sha, cluster)).run(case.load(Path(cases)))


test_helm_completes_each_step = bundled_test("AVL-REL-001")
test_a_release_deletes_nothing_in_use = bundled_test("AVL-REL-002")
test_a_repeated_upgrade_changes_nothing = bundled_test("AVL-REL-003")
test_the_pods_of_a_release_are_ready = bundled_test("AVL-REL-004")
test_an_upgrade_keeps_autoscaled_replicas = bundled_test("AVL-REL-005")
test_an_upgrade_updates_the_crds = bundled_test("AVL-REL-006")
test_pods_pick_up_changed_settings = bundled_test("AVL-REL-007")
test_services_answer_during_an_upgrade = bundled_test("AVL-REL-008")
test_data_survives_an_upgrade = bundled_test("AVL-REL-009")
