"""Cilium's cluster mesh: the identities of the clusters, and their global Services. Read-only."""

from pytest_k8sha.rules.check_index import bundled_test

test_global_services_are_annotated = bundled_test("FLT-CIL-001")
test_clusters_share_their_services = bundled_test("FLT-CIL-002")
