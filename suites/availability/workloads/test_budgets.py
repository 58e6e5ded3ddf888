"""PodDisruptionBudgets exist, can be satisfied, and allow evictions. Read-only, except for dry-run evictions."""

from pytest_k8sha.checks.availability.disruptions import eviction
from pytest_k8sha.checks.availability.workloads import conflicts
from pytest_k8sha.checks.availability.workloads.disruptions import budgets, updates
from pytest_k8sha.core.catalogue.declaration import include

test_each_workload_has_one_pdb = include(budgets.check_coverage)
test_each_pdb_allows_an_eviction = include(budgets.check_satisfiable)
test_evictions_are_allowed = include(eviction.check_evictions)
test_rolling_updates_keep_enough_replicas = include(updates.check_rolling_updates)
test_no_rollout_is_paused = include(conflicts.check_paused_rollouts)
