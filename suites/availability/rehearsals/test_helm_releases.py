"""A Helm release through its install, upgrade, rollback and uninstall."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.charts import checks as helm
from pytest_k8sha.charts.real_pods import checks as real_pods
from pytest_k8sha.core.catalogue.declaration import include

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.plugin.session import Session


@pytest.fixture(scope="module")
def release_histories(_k8sha: Session, cluster: Cluster) -> list[History]:
    from pytest_k8sha.core.errors import SystemAbsent

    cases = _k8sha.config.getoption("k8sha_chart_cases")
    if not cases:
        raise SystemAbsent("no chart was specified", remedy="run `k8sha chart CHART`")

    from pytest_k8sha.charts import case
    from pytest_k8sha.charts.lifecycle import UpgradeTester
    from pytest_k8sha.plugin.fixture_support.release_context import ReleaseContext

    return UpgradeTester(ReleaseContext(_k8sha, cluster)).run(case.load(Path(cases)))


test_helm_completes_each_step = include(helm.judge_steps)
test_a_release_deletes_nothing_in_use = include(helm.judge_deletions)
test_a_repeated_upgrade_changes_nothing = include(helm.judge_repetition)
test_the_pods_of_a_release_are_ready = include(helm.judge_pods)
test_an_upgrade_keeps_autoscaled_replicas = include(helm.judge_replicas)
test_an_upgrade_updates_the_crds = include(helm.judge_definitions)
test_pods_pick_up_changed_settings = include(helm.judge_settings)
test_services_answer_during_an_upgrade = include(real_pods.judge_requests)
test_data_survives_an_upgrade = include(real_pods.judge_data)
