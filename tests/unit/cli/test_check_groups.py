"""`k8sha run AVL-DBS` selects a group of checks."""

import pytest

from pytest_k8sha.api.cluster import DATABASE_CHECKS
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.runs.selection import select


def test_a_group_runs_in_the_order_of_its_suite():
    trials = select(DATABASE_CHECKS, suites=["availability"]).paths
    group = select(["AVL-DBS"], suites=["availability"]).paths
    assert [node for node in group if node in trials] == trials


def test_an_unknown_group_is_refused():
    with pytest.raises(UsageError, match="AVL-XYZ"):
        select(["AVL-XYZ"], suites=["availability"])
