"""API Priority and Fairness: no tenant keeps the others from using the API server."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.checks.tenancy.fair_share import fairness
from pytest_k8sha.core.catalogue.declaration import include

if TYPE_CHECKING:
    from pytest_k8sha.plugin.options import Options


@pytest.fixture
def limits(k8sha_options: Options) -> tuple[float, int]:
    """The values of `--k8sha-slo` and `--k8sha-flood`."""
    return k8sha_options.slo, k8sha_options.flood


test_a_tenant_that_floods_the_api_is_throttled = include(fairness.check_flood)
test_requests_of_tenants_are_queued_separately = include(fairness.judge_flows)
