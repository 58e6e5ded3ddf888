"""PodDisruptionBudgets exist, can be satisfied, and allow evictions. Read-only, except for dry-run evictions."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.workloads import conflicts
from pytest_k8sha.rules.workloads.disruptions import budgets, updates
from pytest_k8sha.suites.availability.disruptions import eviction

test_one_budget_each = include(budgets.check_coverage)
test_budgets_can_be_kept = include(budgets.check_satisfiable)
test_evictions_go_through = include(eviction.check_evictions)
test_updates_keep_the_service_up = include(updates.check_rolling_updates)
test_rollouts_go_on = include(conflicts.check_paused_rollouts)
