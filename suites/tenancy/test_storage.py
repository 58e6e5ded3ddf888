"""Storage, as far as the API decides: tenants create no volumes, and no claim gets another owner's data."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy.takeover import storage

test_nobody_makes_volumes = include(storage.judge_volumes)
test_no_claim_by_name = include(storage.judge_named_volumes)
test_no_data_of_neighbours = include(storage.judge_sources)
