"""Failover between clusters under traffic, with the faults that the failover plan defines.

Each fault is injected once; several checks may evaluate its result.
"""

import pytest

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.disaster_recovery.failover.plan import Alerts
from pytest_k8sha.disaster_recovery.failover.scenarios import cluster_faults, scenarios
from pytest_k8sha.disaster_recovery.failover.scenarios.environment import DrillEnvironment
from pytest_k8sha.disaster_recovery.failover.scenarios.scenarios import Trial
from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.failover import service_failover, switchover
from pytest_k8sha.systems.alertmanager import checks as alerting


@pytest.fixture(scope="session")
def _takes_writes(failover: DrillEnvironment) -> None:
    """Skips the data checks, before any fault is injected, if the service has no ledger."""
    service_failover.require_ledger(failover.no_ledger)


_needs_ledger = pytest.mark.usefixtures("_takes_writes")


@pytest.fixture(scope="session")
def cluster_lost(failover: DrillEnvironment) -> Trial:
    return scenarios.lose(failover, cluster_faults.CLUSTER)


@pytest.fixture(scope="session")
def servers_lost(failover: DrillEnvironment) -> Trial:
    return scenarios.lose(failover, cluster_faults.SERVERS)


@pytest.fixture(scope="session")
def workload_lost(failover: DrillEnvironment) -> Trial:
    return scenarios.lose(failover, cluster_faults.WORKLOAD)


@pytest.fixture(scope="session")
def path_lost(failover: DrillEnvironment) -> Trial:
    return scenarios.lose(failover, cluster_faults.PATH)


@pytest.fixture(scope="session")
def answers_lost(failover: DrillEnvironment) -> Trial:
    return scenarios.lose(failover, cluster_faults.ANSWERS)


test_a_cluster_is_lost = include(service_failover.check_cluster_loss)  # FLT-LOS-001
test_api_servers_are_lost = include(service_failover.check_api_server_loss)  # FLT-LOS-002
test_the_service_is_lost = include(service_failover.check_service_loss)  # FLT-LOS-003
test_the_network_is_lost = include(service_failover.check_network_loss)  # FLT-PTH-001
test_answers_are_lost = include(service_failover.check_reply_loss)  # FLT-PTH-002
test_one_writes = _needs_ledger(include(service_failover.check_fencing))  # FLT-FNC-001
test_little_is_lost = _needs_ledger(include(service_failover.check_data_loss))  # FLT-DAT-001
test_the_failback_keeps_data = _needs_ledger(include(service_failover.check_failback))  # FLT-DAT-002
test_errors_are_few = include(service_failover.check_error_rate)  # FLT-ERR-001


@pytest.fixture(scope="session")
def alerts(failover: DrillEnvironment) -> Alerts:
    if failover.plan.alerts is None:
        raise NotEvaluated("the failover plan names no alerts", remedy="alerts: {alertmanager: URL, expected: …}")
    return failover.plan.alerts


test_alerts_can_fire = include(alerting.check_alert_rules)  # FLT-ALR-001
test_somebody_is_told = include(alerting.check_notifications)  # FLT-ALR-002


@pytest.fixture(scope="session")
def switched(failover: DrillEnvironment) -> Trial:
    return scenarios.planned_switch(failover, "switch")


test_no_switch_to_a_sick_cluster = include(switchover.check_unhealthy_target)  # FLT-SWI-001
test_a_switch_comes_about = include(switchover.check_switchover)  # FLT-SWI-002
test_a_drain_comes_about = include(switchover.check_drain)  # FLT-SWI-003
test_no_ping_pong = include(switchover.check_flapping)  # FLT-FLP-001
