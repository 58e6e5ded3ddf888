"""The settings and the status of federation engines, on the cluster that is their hub. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_karmada_policies = bundled_test("FLT-KMD-001")
test_karmada_status = bundled_test("FLT-KMD-002")
test_karmada_eviction = bundled_test("FLT-KMD-003")
test_kubefed_settings = bundled_test("FLT-KFD-001")
test_kubefed_status = bundled_test("FLT-KFD-002")
test_ocm_settings = bundled_test("FLT-OCM-001")
test_ocm_status = bundled_test("FLT-OCM-002")
test_argo_cd_settings = bundled_test("FLT-ACD-001")
test_argo_cd_status = bundled_test("FLT-ACD-002")
test_flux_settings = bundled_test("FLT-FLX-001")
test_flux_status = bundled_test("FLT-FLX-002")
