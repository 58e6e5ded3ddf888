"""Baseline availability of the API and of each Service, measured by open-loop probes with no fault injected."""

from pytest_k8sha.rules.check_index import bundled_test

test_the_api_takes_reads_and_writes = bundled_test("AVL-SLO-001")
test_every_service_answers = bundled_test("AVL-SLO-002")
