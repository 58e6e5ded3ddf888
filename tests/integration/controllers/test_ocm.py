"""The checks, lint rules and trials against Open Cluster Management. Needs ``ocm-registration``, ``ocm-placement`` and
``ocm-work`` on PATH."""

from __future__ import annotations

import json
import socket
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import Any

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.failover import federation_trials
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import Object, name_of, value_at
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.federation.engines import take
from pytest_k8sha.experiments.federation.hub import Placement
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.systems.ocm import SYSTEM
from pytest_k8sha.systems.ocm.checks import check_settings, check_status
from pytest_k8sha.systems.ocm.federation_engines import OpenClusterManagement
from pytest_k8sha.systems.ocm.lint_rules import CLUSTER, LOST, WORK
from tests import detection
from tests.integration.helpers.federation_rig import (
    assert_nothing_left,
    judged,
    obj,
    webhook_that_needs_the_hub,
)
from tests.integration.helpers.ocm_rig import Ocm, installation

MUTANTS = {mutant.name: mutant for mutant in mutants.of_system(SYSTEM).values()}
PLAN = {"engine": "ocm", "propagation": {"within": "90s", "steady": "2s"}}
IMPATIENT = {"engine": "ocm", "propagation": {"within": "25s", "steady": "1s"}}
DEPLOYMENTS = {"group": "apps", "resource": "deployments", "namespace": "default"}


def binding(name: str) -> Object:
    return obj(
        f"{CLUSTER}/v1beta2",
        "ManagedClusterSetBinding",
        name,
        "default",
        spec={"clusterSet": "global"},
    )


def placement(name: str, **spec: Any) -> Object:
    return obj(f"{CLUSTER}/v1beta1", "Placement", name, "default", spec=spec)


def work(name: str, manifests: list[Object], *configs: Object) -> Object:
    spec = {"workload": {"manifests": manifests}, "manifestConfigs": list(configs)}
    return obj(f"{WORK}/v1", "ManifestWork", name, "east", spec=spec)


def work_set(template: Object, **rollout: Any) -> Object:
    references = [{"name": "all", "rolloutStrategy": rollout or {"type": "All"}}]
    spec = {"placementRefs": references, "manifestWorkTemplate": template["spec"]}
    return obj(
        f"{WORK}/v1alpha1", "ManifestWorkReplicaSet", name_of(template), "default", spec=spec
    )


def deployment(name: str, **pod: Any) -> Object:
    template = {
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [{"name": "a", "image": "a:1"}], **pod},
    }
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
    return obj("apps/v1", "Deployment", name, "default", spec=spec)


def job(name: str, **spec: Any) -> Object:
    template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a:1"}]}}
    return obj("batch/v1", "Job", name, "default", spec={"template": template, **spec})


def condition_rule(name: str, condition_type: str, expression: str) -> Object:
    rule = {"type": "CEL", "condition": condition_type, "celExpressions": [expression]}
    return {"resourceIdentifier": DEPLOYMENTS | {"name": name}, "conditionRules": [rule]}


@pytest.fixture(scope="module")
def ocm(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ocm]:
    with installation(tmp_path_factory.mktemp("ocm")) as installed:
        installed.hub.apply([binding("global"), placement("all")])
        reported(
            installed,
            placement("all"),
            lambda item: value_at(item, "status.numberOfSelectedClusters") == 2,
        )
        yield installed


def stored(ocm: Ocm, manifest: Object) -> Object:
    resource = ocm.hub.resource(manifest["apiVersion"], manifest["kind"])
    return resource.get(name_of(manifest), manifest["metadata"]["namespace"])


def reported(ocm: Ocm, manifest: Object, accept: Callable[[Object], bool]) -> Object:
    return eventually(
        partial(stored, ocm, manifest),
        accept=accept,
        describe=lambda item: json.dumps(item.get("status")),
        timeout=90,
    )


def has(**statuses: str) -> Callable[[Object], bool]:
    return lambda item: all(
        condition(item, name).get("status") == status for name, status in statuses.items()
    )


@contextmanager
def applied(ocm: Ocm, *objects: Object) -> Iterator[None]:
    ocm.hub.apply(objects)
    try:
        yield
    finally:
        take(ocm.hub, objects)
        works = ocm.hub.resource(f"{WORK}/v1", "ManifestWork")
        eventually(lambda: not works.list(), what="the works are gone", timeout=90)


def status_of(ocm: Ocm) -> Judge:
    return judged("FLT-OCM-002", partial(check_status, ocm.hub))


def linted(*objects: Object) -> list[str]:
    findings = lint(
        files.Texts([files.Text("hub.yaml", "\n---\n".join(map(json.dumps, objects)))])
    ).findings
    return [finding.code for finding in findings if finding.rule.id.startswith("LNT")]


def test_a_healthy_hub_passes(ocm: Ocm) -> None:
    config = {
        "resourceIdentifier": DEPLOYMENTS | {"name": "web"},
        "updateStrategy": {"type": "ServerSideApply"},
    }
    web, api = work("web", [deployment("web")], config), work_set(work("api", [deployment("api")]))
    with applied(ocm, web, api):
        reported(ocm, web, has(Applied="True", Available="True"))
        reported(ocm, api, lambda item: value_at(item, "status.summary.available") == 2)
        judges = [judged("FLT-OCM-001", partial(check_settings, ocm.hub)), status_of(ocm)]
        assert [judge.conclude()[0] for judge in judges] == [Verdict.PASSED] * 2
        objects = [
            stored(ocm, manifest) for manifest in (binding("global"), placement("all"), web, api)
        ]
        assert linted(*objects, *ocm.clusters.list()) == []


def test_a_completed_job_may_be_deleted(ocm: Ocm) -> None:
    def completable(name: str) -> Object:
        identifier = {"group": "batch", "resource": "jobs", "namespace": "default", "name": name}
        config: Object = {
            "conditionRules": [{"type": "WellKnownConditions", "condition": "Complete"}]
        }
        config |= {"resourceIdentifier": identifier, "updateStrategy": {"type": "CreateOnly"}}
        return work(name, [job(name, completions=0, ttlSecondsAfterFinished=12)], config)

    once, everywhere = completable("once"), work_set(completable("everywhere"))
    with applied(ocm, once, everywhere):
        reported(ocm, everywhere, lambda item: value_at(item, "status.summary.available") == 2)
        reported(ocm, once, has(Complete="True", Available="False"))
        reported(ocm, everywhere, lambda item: not value_at(item, "status.summary.available"))
        assert status_of(ocm).conclude()[0] is Verdict.PASSED


def test_a_job_that_the_agent_cannot_update_is_detected(ocm: Ocm) -> None:
    """The default strategy replaces the Job, which drops the immutable selector that the server has added."""
    migrate = work("migrate", [job("migrate", suspend=True)])
    with applied(ocm, migrate):
        reported(ocm, migrate, has(Available="True"))
        ocm.hub.apply([work("migrate", [job("migrate", suspend=False)])])
        reported(ocm, migrate, has(Applied="False"))
        assert detection.codes(status_of(ocm)) == ["condition:Applied"]


def test_a_degraded_work_is_detected(ocm: Ocm) -> None:
    """One healthy Deployment makes the condition Degraded of the whole work False."""
    rule = condition_rule("*", "Degraded", "!has(object.status.readyReplicas)")
    stuck = work(
        "stuck", [deployment("stuck", nodeSelector={"pool": "none"}), deployment("ready")], rule
    )
    with applied(ocm, stuck):
        reported(ocm, stuck, has(Applied="True", Available="True", Degraded="False"))
        assert detection.codes(status_of(ocm)) == ["degraded:Deployment/stuck"]


def test_a_rollout_that_never_reaches_the_second_cluster_is_detected_and_repaired(ocm: Ocm) -> None:
    """The hub waits for a condition Progressing that no work has by default, and reports the works as applied."""
    rollout = {"type": "Progressive", "progressive": {"maxConcurrency": 1}}
    slow = work_set(work("slow", [deployment("slow")]), **rollout)
    with applied(ocm, slow):
        reported(ocm, slow, has(ManifestworkApplied="True"))
        assert detection.codes(status_of(ocm)) == ["rollout-incomplete"]
        rule = condition_rule("slow", "Progressing", "!has(object.status.readyReplicas)")
        ocm.hub.apply([work_set(work("slow", [deployment("slow")], rule), **rollout)])
        reported(ocm, slow, has(PlacementRolledOut="True", ManifestworkApplied="True"))
        assert status_of(ocm).conclude()[0] is Verdict.PASSED


@pytest.mark.parametrize(
    ("spec", "code", "lint_codes"),
    [
        ({"clusterSets": ["staging"]}, "PlacementSatisfied", ["set-not-bound"]),
        ({"numberOfClusters": 3}, "PlacementSatisfied", []),
        ({"tolerations": [{"value": "a"}]}, "PlacementMisconfigured", ["invalid-toleration"]),
        (
            {"tolerations": [{"key": "gpu", "operator": "Exists", "value": "a"}]},
            "PlacementMisconfigured",
            ["invalid-toleration"],
        ),
    ],
)
def test_a_placement_without_its_clusters_is_detected(
    ocm: Ocm, spec: Object, code: str, lint_codes: list[str]
) -> None:
    empty = placement("empty", **spec)
    with applied(ocm, empty):
        reported(ocm, empty, has(PlacementSatisfied="False"))
        codes = detection.codes(status_of(ocm)), linted(binding("global"), empty)
        assert codes == ([f"condition:{code}"], lint_codes)


def test_the_linter_names_the_configs_that_the_agent_ignores(ocm: Ocm) -> None:
    """The agent creates a Deployment only if the strategy ReadOnly does not apply to it."""
    identifiers = {
        "exact": DEPLOYMENTS,
        "wildcard": DEPLOYMENTS | {"name": "wild*", "namespace": "*"},
        "misspelled": DEPLOYMENTS | {"name": "mispelled"},
        "no-group": {"resource": "deployments", "namespace": "default"},
        "no-namespace": {"group": "apps", "resource": "deployments"},
    }
    works = {
        name: work(
            name,
            [deployment(name)],
            {
                "resourceIdentifier": {"name": name} | identifier,
                "updateStrategy": {"type": "ReadOnly"},
            },
        )
        for name, identifier in identifiers.items()
    }
    with applied(ocm, *works.values()):
        for manifest in works.values():
            reported(ocm, manifest, lambda item: bool(condition(item, "Applied")))
        deployments = ocm.fleet.clusters["east"].resource("apps/v1", "Deployment").list("default")
        created = works.keys() & set(map(name_of, deployments))
    assert (
        {name for name in works if linted(works[name])}
        == created
        == {"misspelled", "no-group", "no-namespace"}
    )


def test_a_lost_cluster_is_detected_and_the_linter_names_the_placements_that_keep_it(
    ocm: Ocm,
) -> None:
    tolerations: dict[str, Object] = {
        "forever": {"key": LOST[0], "operator": "Exists"},
        "everything": {"operator": "Exists"},
        "equal": {"key": LOST[0]},
        "limited": {"key": LOST[0], "operator": "Exists", "tolerationSeconds": 1},
        "other-value": {"key": LOST[0], "value": "true"},
        "other-effect": {"key": LOST[0], "operator": "Exists", "effect": "NoSelectIfNew"},
    }
    first_by_name = partial(placement, numberOfClusters=1, prioritizerPolicy={"mode": "Exact"})
    placements = {
        name: first_by_name(name, tolerations=[each]) for name, each in tolerations.items()
    }
    decisions = ocm.hub.resource(f"{CLUSTER}/v1beta1", "PlacementDecision")

    def on_east() -> set[str]:
        return tolerations.keys() & {
            item["metadata"]["labels"][f"{CLUSTER}/placement"]
            for item in decisions.list("default")
            if [each["clusterName"] for each in value_at(item, "status.decisions") or []]
            == ["east"]
        }

    with applied(ocm, *placements.values()):
        eventually(on_east, accept=lambda names: names == set(tolerations), timeout=60)
        ocm.fleet.stop("east-registration")
        try:
            ocm.await_available("east", "Unknown")
            kept = eventually(
                on_east,
                accept=lambda names: names == {"forever", "everything", "equal"},
                timeout=60,
            )
            detection.assert_detected(MUTANTS["ocm-cluster-lost"], {"FLT-OCM-002": status_of(ocm)})
        finally:
            ocm.start_registration_agent("east")
            ocm.await_available("east", "True")
    assert {name for name in placements if linted(placements[name]) == ["tolerates-loss"]} == kept


def test_the_linter_names_the_objects_that_the_webhooks_reject(ocm: Ocm) -> None:
    if [name for _, name in socket.if_nameindex()] != ["lo"]:
        pytest.skip(
            "not run: the webhooks listen on every interface; use a network namespace that has only loopback"
        )
    generated = deployment("a")
    generated["metadata"]["generateName"] = "a-"
    elsewhere = deployment("a") | {"metadata": {"name": "a", "namespace": "shop"}}
    valid = [binding("global") | {"metadata": {"name": "global", "namespace": "east"}}]
    valid.append(work("two-namespaces", [deployment("a"), elsewhere]))
    invalid = [
        binding("renamed"),
        work("empty", []),
        work("nameless", [deployment("a") | {"metadata": {}}]),
    ]
    invalid += [work("generated", [generated]), work("twice", [deployment("a")] * 2)]

    def rejected() -> list[str]:
        names = []
        for manifest in [*valid, *invalid]:
            try:
                ocm.hub.resource(manifest["apiVersion"], manifest["kind"]).create(
                    manifest, dry_run=True
                )
            except ApiError as error:
                names.append(name_of(manifest) if error.status < 500 else "no answer")
        return names

    with ocm.webhooks():
        names = eventually(
            rejected,
            accept=lambda names: "renamed" in names and "no answer" not in names,
            timeout=90,
        )
    assert (
        [name_of(each) for each in [*valid, *invalid] if linted(each)]
        == names
        == list(map(name_of, invalid))
    )


def test_a_run_passes_and_leaves_nothing(ocm: Ocm) -> None:
    expected = dict.fromkeys(
        ["FLT-FED-001", "FLT-FED-006", *(f"FLT-PRO-00{n}" for n in range(1, 5))], Verdict.PASSED
    )
    expected |= dict.fromkeys((f"FLT-FED-00{n}" for n in (2, 3, 4, 7)), Verdict.NOT_EVALUATED)
    assert {
        check: result.verdict for check, result in ocm.fleet.run(PLAN, *expected).items()
    } == expected
    assert_nothing_left(ocm.fleet)
    assert ocm.hub.resource(f"{WORK}/v1", "ManifestWork").list() == []


def trial(
    ocm: Ocm, check: Callable[..., None], engine_type: type[OpenClusterManagement], plan: Object
) -> Judge:
    engine = engine_type(ocm.fleet.clusters)
    engine.plan = Plan.model_validate(plan)
    return judged(f"{check.__name__} of {engine_type.__name__}", partial(check, engine))


def test_a_stopped_work_agent_is_detected(ocm: Ocm) -> None:
    ocm.fleet.stop("west-work")
    try:
        judge = trial(ocm, federation_trials.check_placement, OpenClusterManagement, IMPATIENT)
    finally:
        ocm.start_work_agent("west")
    detection.assert_detected(MUTANTS["ocm-work-agent-stopped"], {"FLT-FED-001": judge})


def test_a_member_that_needs_the_hub_is_detected(ocm: Ocm) -> None:
    with webhook_that_needs_the_hub(ocm.fleet):
        judge = trial(ocm, federation_trials.check_hub_loss, OpenClusterManagement, IMPATIENT)
    detection.assert_detected(MUTANTS["ocm-webhook-needs-hub"], {"FLT-FED-006": judge})


class CreateOnly(OpenClusterManagement):
    def render(self, objects: Sequence[Object], placement: Placement) -> list[Object]:
        works, identifier = (
            super().render(objects, placement),
            DEPLOYMENTS | {"namespace": "*", "name": "*"},
        )
        for each in works:
            each["spec"]["manifestConfigs"] = [
                {"resourceIdentifier": identifier, "updateStrategy": {"type": "CreateOnly"}}
            ]
        return works


@pytest.mark.timeout(1200)
def test_drift_is_undone_unless_the_strategy_leaves_it(ocm: Ocm) -> None:
    """Both trials run at once, because each step waits four to six minutes for the agent."""
    with ThreadPoolExecutor() as pool:
        run = partial(trial, ocm, federation_trials.check_drift, plan=PLAN)
        healthy, mutant = pool.map(run, [OpenClusterManagement, CreateOnly])
    assert healthy.conclude()[0] is Verdict.PASSED
    detection.assert_detected(MUTANTS["ocm-create-only"], {"FLT-FED-005": mutant})
