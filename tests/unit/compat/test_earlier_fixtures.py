"""The fixtures of the suites can be requested and overridden by their earlier names."""

import pytest

from pytest_k8sha.core.settings import bundled

# The check is only collected, because it needs a cluster. The test next to it sees the same fixtures.
BUNDLED_CHECK = """
from pytest_k8sha.rules.catalogue import include
from pytest_k8sha.suites.availability.disruptions.scaling import check_autoscaling

test_check = include(check_autoscaling)
"""

EARLIER_FIXTURE = """
import pytest

@pytest.fixture(scope="session")
def demands():
    return "custom"
"""

EXTENDING_FIXTURE = """
import pytest

@pytest.fixture(scope="session")
def demands(demands):
    return {**demands, "drain": "custom"}
"""

SUITE_FIXTURES = bundled("suites", "availability", "conftest.py").read_text()


def run_test(pytester: pytest.Pytester, conftest: str, module: str) -> pytest.RunResult:
    pytester.makeconftest(conftest)
    path = pytester.makepyfile(test_user=module)
    return pytester.runpytest_inprocess(f"{path.name}::test_value")


def test_the_earlier_name_gives_the_same_value(pytester):
    test = "def test_value(demands, thresholds): assert demands == thresholds"

    run_test(pytester, SUITE_FIXTURES, test).assert_outcomes(passed=1)


def test_a_copy_of_an_earlier_conftest_serves_the_bundled_checks(pytester):
    test = "def test_value(thresholds): assert thresholds == 'custom'"

    run_test(pytester, EARLIER_FIXTURE, BUNDLED_CHECK + test).assert_outcomes(passed=1)


def test_an_override_by_the_earlier_name_applies(pytester):
    test = "def test_value(thresholds): assert thresholds['drain'] == 'custom' and thresholds['kubelet']"

    run_test(pytester, SUITE_FIXTURES, BUNDLED_CHECK + EXTENDING_FIXTURE + test).assert_outcomes(
        passed=1
    )


def test_a_file_without_bundled_checks_keeps_its_fixtures(pytester):
    test = "def test_value(thresholds): assert thresholds != 'custom'"

    run_test(pytester, SUITE_FIXTURES, EARLIER_FIXTURE + test).assert_outcomes(passed=1)
