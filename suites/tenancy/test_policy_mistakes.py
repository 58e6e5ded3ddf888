"""Network and admission policies that allow more than they seem to. Read-only."""

from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.tenancy import policy_mistakes

test_no_policy_allows_more_than_it_seems_to = include(policy_mistakes.check_policies)
