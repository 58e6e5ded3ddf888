"""Network and admission policies that allow more than they seem to. Read-only."""

import pytest

from pytest_k8sha.checks.tenancy import policy_mistakes
from pytest_k8sha.core.catalogue.declaration import include


@pytest.fixture
def namespaces(request: pytest.FixtureRequest) -> list[str]:
    """The namespaces whose policies are checked; empty for all that no provider manages."""
    from pytest_k8sha.plugin.recording.teams import namespaces_of_test

    return namespaces_of_test(request)


test_no_policy_allows_more_than_it_seems_to = include(policy_mistakes.check_policies)
