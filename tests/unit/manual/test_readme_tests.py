"""The four tests of the README are those of the example, and stay short."""

from __future__ import annotations

import pytest

from tests.unit.manual.examples import ROOT


@pytest.fixture(params=["isolation", "chaos", "failover", "restore"])
def source(request):
    return (ROOT / "examples" / "guestbook" / f"test_{request.param}.py").read_text()


def test_the_readme_shows_the_whole_file(source):
    assert f"```python\n{source}```" in (ROOT / "README.md").read_text()


def test_it_has_at_most_twelve_lines_of_code(source):
    lines = [line for line in source.splitlines() if line]

    assert len(lines) <= 12
