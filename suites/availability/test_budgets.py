"""PodDisruptionBudgets exist, can be satisfied, and allow evictions. Read-only, except for dry-run evictions."""

from pytest_k8sha.rules.check_index import bundled_test

test_one_budget_each = bundled_test("AVL-PDB-001")
test_budgets_can_be_kept = bundled_test("AVL-PDB-002")
test_evictions_go_through = bundled_test("AVL-PDB-003")
test_updates_keep_the_service_up = bundled_test("AVL-WRK-006")
test_rollouts_go_on = bundled_test("AVL-WRK-007")
