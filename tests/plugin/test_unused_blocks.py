"""A forgotten with statement or an ignored result fails its own test, also in a run without any cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import pytest

TESTS = """
from contextlib import nullcontext

import pytest

from pytest_k8sha import availability
from pytest_k8sha.core.assertions.blocks import check_at_end, must_enter

def missed():
    raise AssertionError

@pytest.fixture
def block():
    return must_enter("fault", nullcontext())

@pytest.fixture
def measured():
    yield
    check_at_end(missed)

def test_probe_not_entered():
    availability("http://127.0.0.1:1/")

def test_block_of_a_fixture_not_entered(block):
    pass

def test_skipped_before_the_block(block):
    pytest.skip("not today")

def test_result_ignored():
    check_at_end(missed)

def test_result_of_a_fixture_ignored(measured):
    pass

def test_entered(block):
    with block:
        pass
"""


def test_only_the_tests_that_forgot_a_step_fail(pytester: pytest.Pytester) -> None:
    pytester.makepyfile(TESTS)

    failures = pytester.inline_run().getfailures()

    assert {report.head_line: report.when for report in failures} == {
        "test_probe_not_entered": "call",
        "test_block_of_a_fixture_not_entered": "call",
        "test_result_ignored": "call",
        "test_result_of_a_fixture_ignored": "teardown",
    }
