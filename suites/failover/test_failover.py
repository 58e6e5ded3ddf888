"""Failover between clusters under traffic, with the faults that the failover plan defines.

Each fault is injected once; several checks may evaluate its result.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.rules.check_index import bundled_test

if TYPE_CHECKING:
    from pytest_k8sha.disaster_recovery.failover.plan import Alerts
    from pytest_k8sha.disaster_recovery.failover.scenarios.environment import DrillEnvironment
    from pytest_k8sha.disaster_recovery.failover.scenarios.scenarios import Trial


@pytest.fixture(scope="session")
def _takes_writes(failover: DrillEnvironment) -> None:
    """Skips the data checks, before any fault is injected, if the service has no ledger."""
    from pytest_k8sha.suites.failover import service_failover

    service_failover.require_ledger(failover.no_ledger)


_needs_ledger = pytest.mark.usefixtures("_takes_writes")


@pytest.fixture(scope="session")
def cluster_lost(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.disaster_recovery.failover.scenarios import cluster_faults, scenarios

    return scenarios.lose(failover, cluster_faults.CLUSTER)


@pytest.fixture(scope="session")
def servers_lost(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.disaster_recovery.failover.scenarios import cluster_faults, scenarios

    return scenarios.lose(failover, cluster_faults.SERVERS)


@pytest.fixture(scope="session")
def workload_lost(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.disaster_recovery.failover.scenarios import cluster_faults, scenarios

    return scenarios.lose(failover, cluster_faults.WORKLOAD)


@pytest.fixture(scope="session")
def path_lost(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.disaster_recovery.failover.scenarios import cluster_faults, scenarios

    return scenarios.lose(failover, cluster_faults.PATH)


@pytest.fixture(scope="session")
def answers_lost(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.disaster_recovery.failover.scenarios import cluster_faults, scenarios

    return scenarios.lose(failover, cluster_faults.ANSWERS)


test_a_cluster_is_lost = bundled_test("FLT-LOS-001")
test_api_servers_are_lost = bundled_test("FLT-LOS-002")
test_the_service_is_lost = bundled_test("FLT-LOS-003")
test_the_network_is_lost = bundled_test("FLT-PTH-001")
test_answers_are_lost = bundled_test("FLT-PTH-002")
test_one_writes = _needs_ledger(bundled_test("FLT-FNC-001"))
test_little_is_lost = _needs_ledger(bundled_test("FLT-DAT-001"))
test_the_failback_keeps_data = _needs_ledger(bundled_test("FLT-DAT-002"))
test_errors_are_few = bundled_test("FLT-ERR-001")


@pytest.fixture(scope="session")
def alerts(failover: DrillEnvironment) -> Alerts:
    from pytest_k8sha.core.errors import NotEvaluated

    if failover.plan.alerts is None:
        raise NotEvaluated(
            "the failover plan names no alerts", remedy="alerts: {alertmanager: URL, expected: …}"
        )
    return failover.plan.alerts


test_alerts_can_fire = bundled_test("FLT-ALR-001")
test_somebody_is_told = bundled_test("FLT-ALR-002")


@pytest.fixture(scope="session")
def switched(failover: DrillEnvironment) -> Trial:
    from pytest_k8sha.disaster_recovery.failover.scenarios import scenarios

    return scenarios.planned_switch(failover, "switch")


test_no_switch_to_a_sick_cluster = bundled_test("FLT-SWI-001")
test_a_switch_comes_about = bundled_test("FLT-SWI-002")
test_a_drain_comes_about = bundled_test("FLT-SWI-003")
test_no_ping_pong = bundled_test("FLT-FLP-001")
