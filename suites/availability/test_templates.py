"""Scripts, probes and database servers in pod templates. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_templates_have_no_errors = bundled_test("AVL-CFG-001")
