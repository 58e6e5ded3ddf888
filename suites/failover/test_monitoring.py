"""The monitoring of all clusters, as the monitoring plan describes it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks.failover import monitoring as checks
from pytest_k8sha.core.catalogue.declaration import include

if TYPE_CHECKING:
    from pytest_k8sha.api.fleet import Fleet
    from pytest_k8sha.plugin.options import Options


@pytest.fixture
def monitoring(k8sha_options: Options, fleet: Fleet) -> checks.Monitoring:
    from pytest_k8sha.core.errors import NotEvaluated
    from pytest_k8sha.experiments.monitoring import plan

    if (path := k8sha_options.monitoring) is None:
        remedy = "--k8sha-monitoring FILE; see `k8sha schema monitoring`"
        raise NotEvaluated("no monitoring plan is specified", remedy=remedy)
    return checks.Monitoring(plan.load(path, list(fleet)), path.parent.absolute(), fleet)


test_every_cluster_has_fresh_data = include(checks.check_fresh_data)
test_rules_are_loaded_and_have_series = include(checks.check_rules)
test_a_lost_cluster_raises_an_alert = include(checks.check_lost_cluster)
