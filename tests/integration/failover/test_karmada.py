"""The federation trials and the example against the real control plane of Karmada. The tests run in this order."""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.checks.failover import propagation as propagation_checks
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.federation import propagation
from pytest_k8sha.experiments.federation.engines import take
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.systems.karmada import checks as state
from pytest_k8sha.systems.karmada.failover import REMEDY
from pytest_k8sha.systems.karmada.federation_engines import Karmada as KarmadaEngine
from tests import detection
from tests.integration.helpers import federation_rig
from tests.integration.helpers.commands import ROOT
from tests.integration.helpers.federation_rig import (
    Fleet,
    Karmada,
    judged,
    webhook_that_needs_the_hub,
)
from tests.integration.helpers.karmada_cases import CHECKS, MUTANTS
from tests.third_party import data, program

pytestmark = pytest.mark.proof

PLAN = {"engine": "karmada", "rto": "90s", "propagation": {"within": "90s", "steady": "2s"}}
IMPATIENT = {"propagation": {"within": "30s", "steady": "1s"}}


@pytest.fixture(scope="module")
def defaults(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Karmada]:
    data("crds/karmada.yaml")
    for component in federation_rig.COMPONENTS:
        program(f"karmada-{component}")
    with federation_rig.kept_fleet(tmp_path_factory.mktemp("karmada")) as fleet:
        yield Karmada(fleet)


def flags_of(component: str) -> list[str]:
    match = re.search(rf"karmada-{component} with((?: --[\w=-]+)+)", REMEDY)
    assert match
    return match[1].split()


@pytest.fixture(scope="module")
def karmada(defaults: Karmada) -> Karmada:
    """The installation after the remedy of FLT-FED-003 was followed to the letter."""
    defaults.start_controllers(*flags_of("controller-manager"))
    defaults.start_webhook(*flags_of("webhook"))
    defaults.fleet.hub.apply([json.loads(REMEDY.partition("apply on the hub: ")[2])])
    return defaults


def engine_of(fleet: Fleet, plan: dict[str, Any]) -> KarmadaEngine:
    engine = KarmadaEngine(fleet.clusters)
    engine.plan = Plan.model_validate(plan)
    return engine


def assert_detected(fleet: Fleet, name: str, plan: dict[str, Any] = IMPATIENT) -> list[str]:
    """Runs the checks of a mutant with its objects on the hub, and returns the remedies of the failed findings."""
    mutant = MUTANTS[name]
    engine = engine_of(fleet, PLAN | plan | mutant.plan)
    fleet.hub.apply(mutant.overlay)
    try:
        judges = {
            check: judged(f"{name} {check}", partial(CHECKS[check], engine))
            for check in mutant.checks
        }
    finally:
        take(fleet.hub, mutant.overlay)
    detection.assert_detected(mutant, judges)
    return [
        f.remedy for judge in judges.values() for f in judge.findings if f.verdict is Verdict.FAILED
    ]


def test_a_default_installation_does_not_fail_over(defaults: Karmada) -> None:
    assert assert_detected(defaults.fleet, "karmada-defaults", {}) == [REMEDY]
    defaults.await_members()


def test_an_exported_service_has_its_endpoints(karmada: Karmada) -> None:
    judge = judged("FLT-FED-007", partial(CHECKS["FLT-FED-007"], engine_of(karmada.fleet, PLAN)))
    assert judge.conclude()[0] is Verdict.PASSED


def test_a_change_reaches_every_member(karmada: Karmada) -> None:
    engine = engine_of(karmada.fleet, PLAN)
    with propagation.trial(engine, karmada.fleet.clusters, engine.plan.propagation) as course:
        checks = (
            propagation_checks.judge_arrival,
            propagation_checks.judge_exactness,
            propagation_checks.judge_steadiness,
            propagation_checks.check_removal,
        )
        judges = [
            judged(f"FLT-PRO-00{n}", lambda judge, c=c: c(judge=judge, course=course))
            for n, c in enumerate(checks, 1)
        ]  # type: ignore[misc]
    assert {judge.conclude()[0] for judge in judges} == {Verdict.PASSED}


def test_a_run_passes_and_leaves_nothing(karmada: Karmada) -> None:
    checks = [f"FLT-FED-00{number}" for number in range(1, 7)]
    results = karmada.fleet.run(PLAN, *checks)
    assert {check: str(result.verdict) for check, result in results.items()} == dict.fromkeys(
        checks, "passed"
    )
    for cluster in karmada.fleet.clusters.values():
        namespaces = cluster.resource("v1", "Namespace").list()
        names = [name_of(namespace) for namespace in namespaces if not is_being_deleted(namespace)]
        assert [name for name in names if name.startswith("k8sha-")] == []
    assert karmada.fleet.hub.resource("apps.karmada.io/v1alpha1", "WorkloadRebalancer").list() == []


def test_the_example_runs_as_its_readme_says(karmada: Karmada) -> None:
    home, config = karmada.fleet.home, {"clusters": [], "users": [], "contexts": []}  # type: ignore[var-annotated]
    for name, cluster in karmada.fleet.clusters.items():
        source = yaml.safe_load(Path(cluster.state.kubeconfig).read_text())
        for part in ("clusters", "users"):
            config[part].append(source[part][0] | {"name": name})
        config["contexts"].append({"name": name, "context": {"cluster": name, "user": name}})
    (home.base / "contexts").write_text(
        json.dumps({"apiVersion": "v1", "kind": "Config", **config})
    )
    example = shutil.copytree(
        ROOT / "examples" / "two-regions", home.work / "examples" / "two-regions"
    )
    (script,) = re.findall(r"```sh\n(.*?)```", (example / "README.md").read_text(), re.DOTALL)
    program("kubectl")
    env = home.env | {"KUBECONFIG": str(home.base / "contexts")}
    karmada.await_members()
    done = processes.run(["sh", "-ec", script], env=env, cwd=home.work, timeout=500, check=False)
    print(done.stdout)  # noqa: T201
    assert done.code == 0, done.stdout + done.stderr
    karmada.await_members()


def test_the_state_checks_pass_on_the_real_objects(karmada: Karmada) -> None:
    fleet, objects = karmada.fleet, manifests.load([ROOT / "examples" / "two-regions" / "k8s"])
    fleet.hub.apply(objects)
    try:
        fleet.hub.wait(
            "deployment/web",
            "jsonpath={.status.readyReplicas}=3",
            namespace="two-regions",
            timeout=120,
        )
        judges = [judged(check.__name__, partial(check, fleet.hub)) for check in state.CHECKS]
        assert {judge.conclude()[0] for judge in judges} == {Verdict.PASSED}
    finally:
        take(fleet.hub, objects)


@pytest.mark.parametrize("name", ["karmada-override-of-all", "karmada-retains-replicas"])
def test_a_policy_that_interferes_is_detected(karmada: Karmada, name: str) -> None:
    assert_detected(karmada.fleet, name)


def test_a_missing_endpoint_controller_is_detected(karmada: Karmada) -> None:
    karmada.start_controllers(*flags_of("controller-manager"), without=["endpointSlice"])
    assert_detected(karmada.fleet, "karmada-no-endpoint-controller")


def test_a_member_that_needs_the_hub_is_detected(karmada: Karmada) -> None:
    with webhook_that_needs_the_hub(karmada.fleet):
        assert_detected(karmada.fleet, "karmada-webhook-needs-hub")


def test_a_cluster_that_is_not_readmitted_is_detected(karmada: Karmada) -> None:
    """The last test, because east keeps its taint."""
    # The previous test stopped the hub, so the members' status may be outdated. A new placement shows that the
    # scheduler and the controllers work again.
    placement = judged(
        "FLT-FED-002", partial(CHECKS["FLT-FED-002"], engine_of(karmada.fleet, PLAN))
    )
    assert placement.conclude()[0] is Verdict.PASSED
    karmada.await_members()

    assert_detected(karmada.fleet, "karmada-taint-stays", {"propagation": {"within": "40s"}})
