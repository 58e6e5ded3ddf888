"""API Priority and Fairness: no tenant keeps the others from using the API server."""

from __future__ import annotations

from pytest_k8sha.checks.tenancy.fair_share import fairness
from pytest_k8sha.core.catalogue.declaration import include

test_a_tenant_that_floods_the_api_is_throttled = include(fairness.check_flood)
test_requests_of_tenants_are_queued_separately = include(fairness.judge_flows)
