"""A new read-only check cannot avoid the properties without a reason."""

from tests.properties.helpers.cases import CASES
from tests.properties.helpers.exemptions import UNCOVERED_CHECKS
from tests.properties.helpers.setups import READ_ONLY


def test_each_read_only_check_has_a_case_or_an_exemption():
    covered = {check for case in CASES for check in case.checks}

    assert READ_ONLY.keys() - covered - UNCOVERED_CHECKS.keys() == set()
