"""The trials on real pods: the good set-up passes each, and each mutant fails those that it names."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache

import pytest

from pytest_k8sha.checks.availability.disruptions.services import judge_services, service_trial
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.routes.service_frontends import ServiceFrontend
from pytest_k8sha.models.workloads.model import Workload
from tests import detection
from tests.kind import serving_rig, serving_stage
from tests.kind.kind_clusters import Images
from tests.kind.serving_rig import MUTANTS, SHOP, format_findings, verdict
from tests.kind.serving_stage import SETUPS, THRESHOLDS, TRIALS, Stage
from tests.matrix import Matrix

PLACED = sorted((m.name, check) for m in MUTANTS.values() for check in m.checks if check in TRIALS)


@pytest.fixture(scope="module")
def stage(
    images: Images, tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest
) -> Iterator[Stage]:
    """A cluster of three nodes with every set-up on it."""
    with serving_rig.cluster_in(tmp_path_factory.mktemp("serving"), images) as cluster:
        names = " ".join(item.nodeid for item in request.session.items)
        wanted = {check for check in TRIALS if check in names} | {
            check for name, check in PLACED if f"[{name}]" in names
        }
        with serving_stage.filled(cluster, images, wanted) as made:
            yield made


@pytest.mark.parametrize("check", list(TRIALS))
def test_the_good_set_up_passes(check: str, stage: Stage, matrix: Matrix) -> None:
    """What is as it should be loses nothing that its users may not feel."""
    found = stage.found(check, SETUPS.get(check, f"{SHOP}-serving"))
    matrix.put(check, "serving/good", verdict(found))
    assert verdict(found) == "passed", format_findings(stage.all_of(check))


@pytest.mark.parametrize(("name", "check"), PLACED)
def test_the_mutant_fails_its_checks(name: str, check: str, stage: Stage, matrix: Matrix) -> None:
    """The check that the mutant names fails on it."""
    found = stage.found(check, name)
    matrix.put(check, f"serving/{name}", verdict(found))
    assert verdict(found) == "failed", format_findings(stage.all_of(check))


@pytest.mark.parametrize(
    "name", sorted(m.name for m in MUTANTS.values() if {*m.checks} <= {*TRIALS})
)
def test_the_findings_say_why(name: str, stage: Stage) -> None:
    """The failed findings have the causes and objects that the mutant expects."""
    mutant = next(m for m in MUTANTS.values() if m.name == name)
    results = {check: stage.found(check, name) for check in mutant.checks}
    detection.assert_detected(mutant, results, {f" {name}/": f" {SHOP}/"})


def test_a_front_that_was_never_up_is_inconclusive(stage: Stage) -> None:
    """Nobody is behind the Service: there was nothing that a fault could take from its users."""
    space = stage.cluster.create_namespace("dead")
    spec = {"type": "NodePort", "selector": {"app": "nobody"}, "ports": [{"port": 80}]}
    service = stage.cluster.resource("v1", "Service").create(
        {"metadata": {"name": "dead"}, "spec": spec}, space
    )
    front = ServiceFrontend(
        Workload({}), service, "", 80, "http", "/", entry=service["spec"]["ports"][0]
    )
    judge = Judge()
    with service_trial(stage.cluster, [front], THRESHOLDS["delete"]) as run:
        pass
    judge_services(judge, run, THRESHOLDS["delete"])
    stage.cluster.delete_namespace(space, wait=False)
    assert verdict(judge.findings) == "inconclusive", format_findings(judge.findings)
    assert "never up" in format_findings(judge.findings)


@cache
def _catalogue() -> Catalogue:
    return Catalogue.of([bundled("suites", "availability")])


def test_every_trial_is_a_check() -> None:
    """What is proved here is what the suite runs."""
    assert set(TRIALS) <= set(_catalogue().checks)
