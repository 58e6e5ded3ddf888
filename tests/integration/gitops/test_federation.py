"""The federation trials and the checks of the hub against the real Argo CD and Flux."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

import pytest
import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import Object, name_of, value_at
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.federation.engines import known, take
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.systems import argo_cd, flux
from pytest_k8sha.systems.argo_cd import checks as argo_cd_checks
from pytest_k8sha.systems.flux import checks as flux_checks
from tests import detection
from tests.integration.gitops.helpers.rig import (
    ARGO,
    SOURCE,
    TIMEOUT,
    ArgoCD,
    Flux,
    Tool,
    installed,
)
from tests.integration.helpers.commands import ROOT
from tests.integration.helpers.federation_rig import (
    MEMBERS,
    assert_nothing_left,
    judged,
    obj,
    webhook_that_needs_the_hub,
)
from tests.integration.helpers.karmada_cases import CHECKS
from tests.integration.helpers.karmada_cases import MUTANTS as KARMADA_MUTANTS

MANUAL = (ROOT / "docs" / "multi-cluster.md").read_text()
(FOLDER,) = re.findall(r"```yaml\n(# k8sha-trial/objects.yaml.*?)```", MANUAL, re.DOTALL)
OBJECTS = list(yaml.safe_load_all(FOLDER))
MUTANTS = {
    mutant.name: mutant
    for system in (argo_cd.SYSTEM, flux.SYSTEM)
    for mutant in mutants.load([system.fixtures / "mutants" / "trials"]).values()
}


@pytest.fixture(scope="class")
def tool(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Tool]:
    with installed(
        request.cls.installation, tmp_path_factory.mktemp(request.cls.installation.name)
    ) as running:
        settings = obj("v1", "ConfigMap", "settings", data={"currency": "EUR"})
        running.repository.commit({"k8sha-trial": OBJECTS, "web": [settings]})
        running.reconcile()
        yield running


def plan_of(tool: Tool, within: str) -> Object:
    return {
        "engine": tool.name,
        "source": tool.source("k8sha-trial"),
        "propagation": {"within": within, "steady": "2s"},
    }


def assert_detected(tool: Tool, mutant: mutants.Mutant, within: str = "30s") -> None:
    engine: Any = known()[tool.name](tool.fleet.clusters)
    engine.plan = Plan.model_validate(plan_of(tool, within))
    judges = {
        check: judged(f"{mutant.name} {check}", partial(CHECKS[check], engine))
        for check in mutant.checks
    }
    detection.assert_detected(mutant, judges)


def state(tool: Tool, check: Any) -> Judge:
    return judged(check.__name__, partial(check, tool.hub))


def assert_healthy(tool: Tool, checks: Any, objects: list[Object]) -> None:
    assert [state(tool, check).conclude()[0] for check in checks.CHECKS] == [Verdict.PASSED] * 2
    findings = lint(files.Texts([files.Text("hub.yaml", yaml.safe_dump_all(objects))])).findings
    assert [finding.message for finding in findings if finding.severity != "note"] == []


class Trials:
    deletion_timeout = TIMEOUT

    def test_a_run_passes_and_leaves_nothing(self, tool: Tool) -> None:
        """The trials that need weights or service discovery are not evaluated."""
        passed = [
            "FLT-FED-001",
            "FLT-FED-005",
            "FLT-FED-006",
            *(f"FLT-PRO-00{n}" for n in range(1, 5)),
        ]
        expected = {f"FLT-FED-00{n}": Verdict.NOT_EVALUATED for n in (2, 3, 4, 7)} | dict.fromkeys(
            passed, Verdict.PASSED
        )
        results = tool.fleet.run(plan_of(tool, "120s"), *expected)
        assert {check: result.verdict for check, result in results.items()} == expected
        assert_nothing_left(tool.fleet)
        eventually(
            lambda: not tool.hub.resource(*tool.kind).list(),
            what="the hub has no release",
            timeout=self.deletion_timeout,
        )

    def test_a_member_that_needs_the_hub_is_detected(self, tool: Tool) -> None:
        with webhook_that_needs_the_hub(tool.fleet):
            assert_detected(tool, KARMADA_MUTANTS["karmada-webhook-needs-hub"])


class TestArgoCD(Trials):
    installation = ArgoCD
    # Argo CD retries a sync into a deleted namespace for 310 s, and deletes the Application only afterwards.
    deletion_timeout = 310 + TIMEOUT

    def applications(self, tool: ArgoCD) -> list[Object]:
        """The Applications of `application_set`. Those of an earlier trial may still be terminating."""
        applications = tool.hub.resource(*tool.kind).list()
        return [each for each in applications if name_of(each).startswith("web-")]

    @contextmanager
    def application_set(self, tool: ArgoCD, generator: Object) -> Iterator[Object]:
        spec = tool.release("web", destination={"name": "{{.name}}", "namespace": "default"})[
            "spec"
        ]
        template = {"metadata": {"name": "web-{{.name}}"}, "spec": spec}
        spec = {"goTemplate": True, "generators": [generator], "template": template}
        tool.hub.apply([manifest := obj(ARGO, "ApplicationSet", "web", tool.namespace, spec=spec)])
        try:
            eventually(
                lambda: [value_at(each, "status.sync.status") for each in self.applications(tool)],
                what="both Applications are synced",
                accept=lambda states: states == ["Synced"] * len(MEMBERS),
                timeout=TIMEOUT,
            )
            sets = tool.hub.resource(ARGO, "ApplicationSet")
            eventually(
                lambda: condition(sets.get("web", tool.namespace), "ResourcesUpToDate"),
                what="the ApplicationSet has a status",
                timeout=TIMEOUT,
            )
            yield manifest
        finally:
            take(tool.hub, [manifest])
            eventually(lambda: not self.applications(tool), what="no Application", timeout=TIMEOUT)

    def test_the_state_is_that_of_the_applications(self, tool: ArgoCD) -> None:
        """The controller does not copy a change of an Application's status to the ApplicationSet."""
        with self.application_set(
            tool, {"list": {"elements": [{"name": name} for name in MEMBERS]}}
        ) as manifest:
            assert_healthy(tool, argo_cd_checks, [manifest])
            tool.repository.commit(
                {"web": [obj("v1", "ConfigMap", "settings", data={"no spaces": ""})]}
            )
            tool.reconcile("web-west")
            try:
                assert value_at(tool.get("web-west"), "status.sync.status") == "OutOfSync"
                assert "not-synced:web-west" in detection.codes(
                    state(tool, argo_cd_checks.check_status)
                )
            finally:
                tool.repository.commit({"web": [obj("v1", "ConfigMap", "settings")]})

    def test_a_generator_that_loses_its_clusters_is_detected(self, tool: ArgoCD) -> None:
        """Argo CD deletes the Applications and their objects, and reports that the ApplicationSet is up to date."""
        with self.application_set(
            tool, {"clusters": {"selector": {"matchLabels": {"environment": "production"}}}}
        ):
            assert state(tool, argo_cd_checks.check_status).conclude()[0] is Verdict.PASSED
            for name in MEMBERS:
                tool.hub.resource("v1", "Secret").patch(
                    name, {"metadata": {"labels": {"environment": "a"}}}, "argocd"
                )
            eventually(lambda: not self.applications(tool), what="no Application", timeout=TIMEOUT)
            assert (
                not tool.fleet.clusters["east"]
                .resource("v1", "ConfigMap")
                .find("settings", "default")
            )
            assert detection.codes(state(tool, argo_cd_checks.check_status)) == ["no-applications"]

    def test_ignored_differences_are_detected(self, tool: ArgoCD) -> None:
        tool.configure((mutant := MUTANTS["argo-cd-ignores-replicas"]).overlay[0]["data"])
        try:
            assert_detected(tool, mutant)
        finally:
            tool.configure({})

    def test_an_application_that_is_not_deleted_is_detected(self, tool: ArgoCD) -> None:
        tool.start_application_sets("--policy=create-update")
        assert_detected(tool, MUTANTS["argo-cd-keeps-applications"])


class TestFlux(Trials):
    installation = Flux

    def test_the_state_checks_follow_the_real_status(self, tool: Flux) -> None:
        names = [f"web-{name}" for name in MEMBERS]
        releases = [
            tool.release(
                name,
                path="web",
                targetNamespace="default",
                kubeConfig={"secretRef": {"name": f"{member}-kubeconfig"}},
            )
            for name, member in zip(names, MEMBERS, strict=True)
        ]
        tool.hub.apply(releases)
        try:
            tool.reconcile(*names)
            assert_healthy(
                tool, flux_checks, [*releases, *tool.hub.resource(SOURCE, "GitRepository").list()]
            )
            for name, spec in zip(names, ({"suspend": True}, {"path": "moved"}), strict=True):
                tool.hub.resource(*tool.kind).patch(name, {"spec": spec}, tool.namespace)
            tool.reconcile("web-west")
            assert detection.failures(state(tool, flux_checks.check_status)) == [
                ("Kustomization flux-system/web-east", "suspended"),
                ("Kustomization flux-system/web-west", "condition:Ready"),
            ]
        finally:
            take(tool.hub, releases)

    @pytest.mark.parametrize(
        ("name", "within"), [("flux-does-not-prune", "30s"), ("flux-only-creates", "75s")]
    )
    def test_an_annotation_that_interferes_is_detected(
        self, tool: Flux, name: str, within: str
    ) -> None:
        """Drift is given more time than the interval of the trial's Kustomizations."""
        tool.repository.commit({"k8sha-trial": MUTANTS[name].changed(OBJECTS)})
        tool.reconcile()
        assert_detected(tool, MUTANTS[name], within)
