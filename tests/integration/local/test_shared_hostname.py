"""A kept cluster of three members that cannot have their own host names, as in a container or on macOS."""

from __future__ import annotations

import sys
from collections.abc import Iterator

import pytest
import yaml

from pytest_k8sha import results as reports
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.control_plane import api_servers, leader_election
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.engines.control_plane import MembersEngine
from pytest_k8sha.experiments.faults.spec import experiment_spec
from pytest_k8sha.experiments.probes.cluster_health import control_plane
from tests import no_unshare
from tests.integration.helpers.commands import COMMAND, COMMAND_TIMEOUT, Home

pytestmark = pytest.mark.skipif(
    not no_unshare.is_supported(), reason="the system calls of this machine are not known"
)

SPEC = "east=local,members=3,nodes=1,links=true"
SCHEDULER = "kube-scheduler"


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Home]:
    """The supervisor inherits the filter, so it also holds for each program that is restarted."""
    home = Home(tmp_path_factory.mktemp("shared-hostname"))
    command = [sys.executable, no_unshare.__file__, *COMMAND, "up", "--cluster", SPEC]
    try:
        processes.run(command, timeout=COMMAND_TIMEOUT, env=home.env, cwd=home.work)
        home.settled("east")
        yield home
    finally:
        home.run("down", "--all")


@pytest.fixture
def cluster(home: Home) -> Iterator[Cluster]:
    cluster = home.kept("east", Impact.DISRUPT)
    yield cluster
    cluster.faults.heal()


def verdicts(home: Home, *arguments: str, **env: str) -> dict[str, Verdict]:
    done = home.run("run", "--out=out", *arguments, **env)
    assert done.code in {0, 1}, done.stderr

    results = reports.load([home.work / "out" / "record.jsonl"]).results
    return {result.check: result.verdict for result in results}


def holder(cluster: Cluster, component: str) -> str:
    return control_plane.leader_leases(cluster)[component]["spec"]["holderIdentity"]


def test_the_lease_is_judged_and_the_servers_are_skipped(cluster: Cluster) -> None:
    judge = Judge()

    api_servers.check_leases(cluster, judge)

    assert judge.count() == {Verdict.PASSED: 1, Verdict.NOT_EVALUATED: 3}


def test_the_capabilities_do_not_depend_on_which_servers_run(cluster: Cluster) -> None:
    cluster.faults.stop("kube-apiserver", 2)

    capabilities = cluster.provider.capabilities(cluster.state)

    assert "members:shared-hostname" in capabilities
    assert "members:identity" not in capabilities


def test_the_good_cluster_passes(home: Home) -> None:
    checks = [
        "AVL-API-001",
        "AVL-API-002",
        "AVL-API-003",
        "AVL-LDR-001",
        "AVL-LDR-002",
        "AVL-LDR-003",
    ]

    assert verdicts(home, *checks, "--cluster", SPEC) == dict.fromkeys(checks, Verdict.PASSED)


def test_it_passes_as_a_context(home: Home, cluster: Cluster) -> None:
    found = verdicts(
        home, "AVL-API-002", "--cluster", "prod=context:east", KUBECONFIG=cluster.state.kubeconfig
    )

    assert found == {"AVL-API-002": Verdict.PASSED}


@pytest.mark.parametrize(
    ("mutant", "codes"),
    [
        ("api-stale-endpoint", {"lease-count-mismatch", "endpoint-without-lease"}),
        ("api-stale-lease", {"lease-expired"}),
    ],
)
def test_the_mutants_of_the_leases_fail(cluster: Cluster, mutant: str, codes: set[str]) -> None:
    (ghost,) = yaml.safe_load(
        bundled("fixtures", "mutants", "availability", f"{mutant}.yaml").read_text()
    )["overlay"]
    resource = cluster.resource(ghost["apiVersion"], ghost["kind"])
    judge = Judge()

    resource.create(ghost)
    try:
        api_servers.check_leases(cluster, judge)
    finally:
        resource.delete(ghost["metadata"]["name"], ghost["metadata"]["namespace"])

    (failure,) = [finding for finding in judge.findings if finding.is_failed]
    assert failure.code in codes


def test_an_experiment_on_a_leader_selects_its_member(cluster: Cluster) -> None:
    """If the selected members were standbys, stopping them would not change the holders of the Leases."""
    leader_election.candidates(cluster, Judge(), 60.0)  # waits until both leaders run
    before = {component: holder(cluster, component) for component in control_plane.LEADERS}

    for component in control_plane.LEADERS:
        experiment = experiment_spec(
            "leader", "kill", members={"component": component, "which": "leader"}
        )
        (target,) = MembersEngine(cluster).resolve(experiment).targets
        cluster.faults.kill(component, target.member)

    for component, identity in before.items():
        eventually(
            lambda component=component: holder(cluster, component),
            what=f"another {component} leads",
            timeout=60,
            accept=lambda now, identity=identity: now not in {"", identity},
        )


def test_a_replaced_leader_is_not_taken_for_the_holder(home: Home, cluster: Cluster) -> None:
    """A leader that resumes reports for some seconds that it leads, and is the only one if its successor is dead."""
    faults = cluster.faults
    (first,) = leader_election.candidates(cluster, Judge(), 60.0, [SCHEDULER])
    faults.freeze(SCHEDULER, first.member)
    eventually(
        lambda: holder(cluster, SCHEDULER) != first.before,
        what="another scheduler leads",
        timeout=60,
    )
    (second,) = leader_election.candidates(cluster, Judge(), 60.0, [SCHEDULER])
    assert second.member != first.member

    faults.kill(SCHEDULER, second.member)
    faults.thaw(SCHEDULER, first.member)

    # Another run has not seen the dead holder while it led.
    assert home.kept("east", Impact.DISRUPT).faults.member_of(second.before) is None


def test_the_leader_trials_fail_without_a_standby(home: Home, cluster: Cluster) -> None:
    """The mutant one-candidate."""
    (leader,) = leader_election.candidates(cluster, Judge(), 60.0, [SCHEDULER])
    for member in {0, 1, 2} - {leader.member}:
        cluster.faults.stop(SCHEDULER, member)
    judge = Judge()

    remaining = leader_election.candidates(home.kept("east", Impact.DISRUPT), judge, 60.0)

    assert [finding.code for finding in judge.findings if finding.is_failed] == ["single-instance"]
    assert [candidate.name for candidate in remaining] == ["kube-controller-manager"]
