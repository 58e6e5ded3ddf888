"""`Cluster.check` finds the fixtures that pytest would give to a check."""

from pytest_k8sha.checks.availability.broken_workloads import BrokenWorkloads
from pytest_k8sha.plugin.fixture_support import inline_checks


def test_an_imported_module_does_not_hide_the_fixture_of_the_same_name():
    check = inline_checks.find("AVL-RUN-001")

    assert isinstance(check.fixtures["broken_workloads"]({}), BrokenWorkloads)
