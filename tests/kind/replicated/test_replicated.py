"""A user's tests of NATS JetStream, Patroni and MongoDB under faults pass, and fail on a set-up with a mistake.

K8SHA_TEST_REPETITIONS says how often each runs; the default is once.
"""

import os

import pytest

from tests.kind.databases import database_trials
from tests.kind.example_project import PYTHON, Team, build_python_image
from tests.kind.replicated import project

REPETITIONS = range(int(os.environ.get("K8SHA_TEST_REPETITIONS", "1")))

ONE_CLUSTER = "--k8sha-cluster east=kind,nodes=3"
TWO_CLUSTERS = f"{ONE_CLUSTER} --k8sha-cluster west=kind,nodes=1,subnet=1"

PROGRAMS = {
    "test_broker.py": "nats",
    "test_operations.py": "nats",
    "test_zones.py": "nats",
    "test_two_clusters.py": "nats",
    "test_patroni.py": "postgres",
    "test_replica_set.py": "mongodb",
}

BROKEN_BY = {
    "test_broker.py::test_the_queue_survives_a_new_leader_on_a_slow_network": ["one-replica"],
    "test_broker.py::test_the_queue_survives_a_crash_of_all_members": ["in-memory"],
    "test_operations.py::test_each_operation_recovers": ["one-replica"],
    "test_zones.py::test_a_zone_is_cut_off": ["one-zone"],
    "test_two_clusters.py::test_a_cluster_is_cut_off": ["majority-in-west"],
    "test_patroni.py::test_a_process_is_killed[east-postgres]": ["asynchronous-commits"],
    "test_patroni.py::test_a_process_is_killed[east-patroni]": ["asynchronous-commits"],
    "test_patroni.py::test_a_process_is_terminated[east-postgres]": ["left-paused"],
    "test_patroni.py::test_a_process_is_terminated[east-patroni]": ["left-paused"],
    "test_patroni.py::test_a_process_is_frozen[east-postgres]": ["asynchronous-commits"],
    "test_patroni.py::test_a_process_is_frozen[east-patroni]": ["asynchronous-commits"],
    "test_patroni.py::test_all_members_crash": ["asynchronous-commits"],
    "test_patroni.py::test_the_primary_loses_its_data": ["asynchronous-commits"],
    "test_patroni.py::test_the_primary_is_cut_off": ["asynchronous-commits"],
    "test_replica_set.py::test_the_primary_is_killed": ["one-member", "data-outside-the-volume"],
    "test_replica_set.py::test_the_primary_is_terminated": [
        "one-member",
        "data-outside-the-volume",
    ],
    "test_replica_set.py::test_the_primary_is_frozen": ["one-electable-member"],
    "test_replica_set.py::test_all_members_crash": ["data-outside-the-volume"],
    "test_replica_set.py::test_all_pods_are_deleted": ["data-outside-the-volume"],
    "test_replica_set.py::test_the_primary_loses_its_data": ["one-member"],
    "test_replica_set.py::test_the_primary_is_cut_off": ["write-concern-1"],
}
"""For each test, the keys of `project.MISTAKES` that make it fail."""


@pytest.fixture(scope="module")
def team(engine, images, tmp_path_factory):
    pytest.importorskip("nats", reason="nats-py, of the extra `dev`, is not installed")
    team = Team.at(tmp_path_factory.mktemp("team"), images)
    if images.rigged:
        build_python_image(engine)
        team.env["K8SHA_PROXY_IMAGE"] = PYTHON

    try:
        team.run(f"k8sha up {TWO_CLUSTERS.replace('--k8sha-', '--')}", ".")
        yield team
    finally:
        team.run("k8sha down --all", ".")


def results_of(team, folder, tests, mistakes=()):
    file = tests.partition("::")[0]
    program = PROGRAMS[file]
    project.create(folder, {program: database_trials.image(program)}, mistakes)

    clusters = TWO_CLUSTERS if file == "test_two_clusters.py" else ONE_CLUSTER
    return team.results(f"pytest '{tests}' {clusters} || [ $? = 1 ]", str(folder))


@pytest.mark.parametrize("repetition", REPETITIONS)
@pytest.mark.parametrize("file", PROGRAMS)
def test_a_good_set_up_passes(team, tmp_path, file, repetition):
    results = results_of(team, tmp_path / "project", file)

    expected = ["passed" for test in BROKEN_BY if test.startswith(file)]
    assert [result["verdict"] for result in results] == expected


@pytest.mark.parametrize("repetition", REPETITIONS)
@pytest.mark.parametrize("test", BROKEN_BY)
def test_a_broken_set_up_fails_under_its_fault(team, tmp_path, test, repetition):
    [result] = results_of(team, tmp_path / "project", test, BROKEN_BY[test])

    assert result["verdict"] == "failed"
    assert any(timeline["faults"] for timeline in result["timelines"])
