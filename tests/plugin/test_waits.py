"""A check shows what it waits for."""

import pytest

CHECK = """
from pytest_k8sha import check

@check("APP-WAI-001", "It waits", severity="low", impact="observe")
def test_waits(eventually, judge, monkeypatch):
    monkeypatch.setattr("pytest_k8sha.plugin.output.waits.DISPLAY_DELAY", 0.0)
    answers = iter([False, False, True])
    eventually(lambda: next(answers), what="the third answer", interval=0.01, timeout=30)
    judge.passed("subject")
"""


@pytest.mark.parametrize(("option", "lines"), [("-v", 1), ("-q", 0)])
def test_a_long_wait_is_shown_once(pytester: pytest.Pytester, option: str, lines: int) -> None:
    """With the check, the condition and the deadline; only where the user asked for details."""
    pytester.makepyfile(CHECK)
    result = pytester.runpytest_subprocess(option)
    result.assert_outcomes(passed=1)
    assert result.stdout.str().count("APP-WAI-001 waits up to 30 s for: the third answer") == lines
