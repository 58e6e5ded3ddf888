"""Tests as users write them, on two kind clusters: those in data/user_tests, and the scenarios of the suites."""

from __future__ import annotations

import pytest

from tests.kind.chaos_mesh.mesh_chart import local_chart
from tests.kind.guestbook import (
    BROKEN,
    FLEET,
    GOOD,
    ONCE,
    assert_fails_with_its_cause,
    guestbook_in,
    replace_in,
)
from tests.kind.kind_clusters import ROOT

TESTS = ROOT / "tests" / "kind" / "data" / "user_tests"
CLUSTERS = "--k8sha-cluster east=kind,nodes=1 --k8sha-cluster west=kind,nodes=1,subnet=1"
"""The clusters of the guestbook, with the default tenants."""


@pytest.fixture(scope="module")
def team(engine, images, tmp_path_factory):
    with guestbook_in(tmp_path_factory.mktemp("team"), engine, images) as created:
        yield created


@pytest.fixture(scope="module")
def chaos_mesh(team):
    """The value of the key ``chaos_mesh``, which the fleet files then have too."""
    value = local_chart(team.home)
    for folder in (GOOD, BROKEN):
        replace_in(team.home / folder / "fleet.yaml", "chaos_mesh: false", f"chaos_mesh: {value}")
    return value


@pytest.mark.parametrize(
    "subject", ["verbs", "reach", "backup", "faults", "fault_targets", "members", "writes"]
)
def test_each_call_accepts_what_works_and_rejects_what_is_broken(team, subject):
    file = TESTS / f"test_{subject}.py"

    assert team.passes(f"--noconftest {file} {CLUSTERS} {ONCE}", GOOD)


def test_a_restore_passes_only_if_its_data_are_checked(team):
    file = TESTS / "test_unchecked_restores.py"

    results = team.results(f"pytest --noconftest {file} {CLUSTERS} {ONCE} || true", GOOD)

    assert [result["verdict"] for result in results] == ["inconclusive", "inconclusive", "passed"]


def test_the_scenarios_pass(team):
    selection = "-k 'scenarios and not east and not chaos_mesh'"

    results = team.passes(f"--pyargs pytest_k8sha.suites {selection} {CLUSTERS}", GOOD)

    assert len(results) == 10


def test_the_scenario_with_chaos_mesh_passes(team, chaos_mesh):
    selection = "-k 'scenarios and west and chaos_mesh'"

    assert team.passes(f"--pyargs pytest_k8sha.suites.availability {selection} {FLEET}", GOOD)


def test_chaos_mesh_files_run_by_a_call_and_by_the_marker(team, chaos_mesh):
    file = TESTS / "test_chaos.py"

    assert team.passes(f"--noconftest {file} {CLUSTERS},chaos_mesh={chaos_mesh}", GOOD)


def test_the_patterns_of_operator_tests_need_no_other_call(team, chaos_mesh):
    file = TESTS / "test_operator_patterns.py"

    results = team.passes(f"--noconftest {file} {CLUSTERS},chaos_mesh={chaos_mesh}", GOOD)

    assert len(results) == 3


def test_the_guestbook_survives_a_killed_pod(team, chaos_mesh):
    assert team.passes(f"test_chaos.py {FLEET} {ONCE}", GOOD)


def test_a_single_slow_replica_fails_with_its_cause(team, chaos_mesh):
    assert_fails_with_its_cause(team, "test_chaos.py")
