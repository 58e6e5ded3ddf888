"""The remedy of `can_reach` when real connections cannot decide."""

from pathlib import Path

from pytest_k8sha.experiments.connections.reach.targets import EVALUATION

ROOT = Path(__file__).parents[4]


def test_the_command_names_the_users_fleet():
    assert "`k8sha tenants reach --fleet FILE`" in EVALUATION


def test_the_page_that_it_names_shows_the_check():
    page = "docs/network-isolation.md"

    assert page in EVALUATION
    assert 'cluster.check("TEN-NET-015")' in (ROOT / page).read_text()
