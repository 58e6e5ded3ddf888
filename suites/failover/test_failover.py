"""Failover between clusters under traffic, with the faults that the failover plan defines.

Each fault is injected once; several checks may evaluate its result.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks.failover import service_failover, switchover
from pytest_k8sha.core.catalogue.declaration import include
from pytest_k8sha.systems.alertmanager import checks as alertmanager

if TYPE_CHECKING:
    from pytest_k8sha.experiments.failover.plan import Alerts
    from pytest_k8sha.experiments.failover.scenarios.environment import DrillEnvironment
    from pytest_k8sha.experiments.failover.scenarios.trial import Trial


@pytest.fixture(scope="session")
def _takes_writes(failover: DrillEnvironment) -> None:
    """Skips the data checks, before any fault is injected, if the service has no ledger."""
    service_failover.require_ledger(failover.read_only_reason)


_needs_ledger = pytest.mark.usefixtures("_takes_writes")


@pytest.fixture(scope="session")
def cluster_lost(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.experiments.failover.scenarios import cluster_faults, scenarios

    return scenarios.lose(failover, cluster_faults.CLUSTER)


@pytest.fixture(scope="session")
def servers_lost(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.experiments.failover.scenarios import cluster_faults, scenarios

    return scenarios.lose(failover, cluster_faults.SERVERS)


@pytest.fixture(scope="session")
def workload_lost(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.experiments.failover.scenarios import cluster_faults, scenarios

    return scenarios.lose(failover, cluster_faults.WORKLOAD)


@pytest.fixture(scope="session")
def path_lost(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.experiments.failover.scenarios import cluster_faults, scenarios

    return scenarios.lose(failover, cluster_faults.PATH)


@pytest.fixture(scope="session")
def answers_lost(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.experiments.failover.scenarios import cluster_faults, scenarios

    return scenarios.lose(failover, cluster_faults.ANSWERS)


test_recovery_from_cluster_loss = include(service_failover.check_cluster_loss)
test_recovery_from_api_server_loss = include(service_failover.check_api_server_loss)
test_recovery_from_service_loss = include(service_failover.check_service_loss)
test_recovery_from_network_loss = include(service_failover.check_network_loss)
test_recovery_from_a_one_way_partition = include(service_failover.check_reply_loss)
test_only_one_cluster_accepts_writes = _needs_ledger(include(service_failover.check_fencing))
test_data_loss_is_within_the_rpo = _needs_ledger(include(service_failover.check_data_loss))
test_the_failback_keeps_data = _needs_ledger(include(service_failover.check_failback))
test_the_error_rate_meets_its_objective = include(service_failover.check_error_rate)


@pytest.fixture(scope="session")
def alerts(failover: DrillEnvironment) -> Alerts:
    from pytest_k8sha.core.errors import NotEvaluated

    if failover.plan.alerts is None:
        raise NotEvaluated(
            "the failover plan names no alerts", remedy="alerts: {alertmanager: URL, expected: …}"
        )
    return failover.plan.alerts


test_alerts_can_fire = include(alertmanager.check_alert_rules)
test_an_alert_arrives_in_time = include(alertmanager.check_notifications)


@pytest.fixture(scope="session")
def switched(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.experiments.failover.scenarios import scenarios

    return scenarios.planned_switch(failover, "switch")


test_a_switchover_to_an_unhealthy_cluster_is_refused = include(switchover.check_unhealthy_target)
test_a_planned_switchover_finishes_in_time = include(switchover.check_switchover)
test_a_drained_cluster_serves_no_requests = include(switchover.check_drain)
test_a_flapping_network_causes_at_most_one_failover = include(switchover.check_flapping)
