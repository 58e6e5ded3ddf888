"""The README's tests of isolation, failover and restore, on a correct and on a broken application.

Its test with Chaos Mesh needs a long build, and is in test_user_tests.py.
"""

from __future__ import annotations

import re

import pytest

from tests.kind.guestbook import GOOD, assert_fails_with_its_cause, guestbook_in
from tests.kind.kind_clusters import ROOT


@pytest.fixture(scope="module")
def team(engine, images, tmp_path_factory):
    with guestbook_in(tmp_path_factory.mktemp("team"), engine, images) as created:
        yield created


def test_the_commands_of_the_readme_pass_and_write_both_reports(team):
    readme = (ROOT / "README.md").read_text()
    commands = re.search(r"(?s)cd examples/guestbook\n(.*?)\ncd ", readme)[1]

    results = team.results(f"{commands} -k 'not east and not test_chaos'", GOOD)

    assert [result["verdict"] for result in results] == ["passed"] * 3
    for page in ("report.html", "report-k8sha.html"):
        assert "east is lost" in (team.home / GOOD / page).read_text()


@pytest.mark.parametrize("test", ["test_isolation.py", "test_failover.py", "test_restore.py"])
def test_a_broken_application_fails_with_its_cause(team, test):
    assert_fails_with_its_cause(team, test)
