"""PodDisruptionBudgets exist, can be satisfied, and allow evictions. Read-only, except for dry-run evictions."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.rules.workloads import budgets, conflicts, updates
from pytest_k8sha.suites.availability import eviction

test_one_budget_each = include(budgets.check_coverage)  # AVL-PDB-001
test_budgets_can_be_kept = include(budgets.check_satisfiable)  # AVL-PDB-002
test_evictions_go_through = include(eviction.check_evictions)  # AVL-PDB-003
test_updates_keep_the_service_up = include(updates.check_rolling_updates)  # AVL-WRK-006
test_rollouts_go_on = include(conflicts.check_paused_rollouts)  # AVL-WRK-007
