"""`Cluster.check` finds the fixtures that pytest would give to a check."""

from contextlib import ExitStack

from pytest_k8sha.checks.availability.broken_workloads import BrokenWorkloads
from pytest_k8sha.plugin.fixture_support import inline_checks


def test_an_imported_module_does_not_hide_the_fixture_of_the_same_name():
    check = inline_checks.find("AVL-RUN-001")

    assert isinstance(check.fixtures["broken_workloads"]({}), BrokenWorkloads)


def test_a_check_can_request_a_fixture_of_its_suite_by_name(request):
    def check(request):
        return request.getfixturevalue("path_lost"), request.config

    suite = inline_checks.SuiteFixtures(request, {"path_lost": lambda: "trial"}, {}, ExitStack())

    assert suite.call(check) == ("trial", request.config)
