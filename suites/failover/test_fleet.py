"""Health of and differences between all clusters of the fleet. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_answers = bundled_test("FLT-API-001")
test_latency = bundled_test("FLT-API-002")
test_health = bundled_test("FLT-API-003")
test_nodes = bundled_test("FLT-NOD-001")
test_credentials = bundled_test("FLT-CRD-001")
test_certificates = bundled_test("FLT-CRD-002")
test_rights = bundled_test("FLT-RBA-001")
test_load_balancers = bundled_test("FLT-LBS-001")
test_balance = bundled_test("FLT-BAL-001")
test_versions = bundled_test("FLT-VER-001")
test_kubelets = bundled_test("FLT-VER-002")
test_identity = bundled_test("FLT-IDN-001")
