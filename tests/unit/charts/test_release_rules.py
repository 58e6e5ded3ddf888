"""The corner cases of the checks of releases. The lane `charts` runs the main cases with the real Helm."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from pytest_k8sha.charts import checks, placeholders, repetition, settings, stale_crds
from pytest_k8sha.charts.case import UpgradeCase
from pytest_k8sha.charts.history import History
from pytest_k8sha.charts.rendering import Document, Rendering, split
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.systems.helm.releases import simulation
from pytest_k8sha.systems.helm.releases.configuration import Chart, Configuration
from pytest_k8sha.systems.helm.releases.masking import ValueMask
from pytest_k8sha.systems.helm.releases.objects import State
from pytest_k8sha.systems.helm.releases.runner import Operation
from pytest_k8sha.systems.helm.releases.writes import Write

FAILED = [Verdict.FAILED]
SKIPPED = [Verdict.NOT_EVALUATED]


def obj(api_version, kind, name, **fields):
    metadata = {"name": name, "namespace": "shop", "uid": name, **fields.pop("metadata", {})}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def state(objects):
    by_key = {Key.of(item): item for item in objects}
    return State(by_key, frozenset(by_key))


def step(name, before, after):
    kind = Kind("", "v1", "", "", namespaced=True, verbs=frozenset())
    writes = [Write("PATCH", kind, Key.of(item), 200, item, item) for item in after]
    return ReleaseStep(name, Operation(writes=writes), state(before), state(after))


def history(*steps, **fields):
    configuration = Configuration(Chart(Path("shop"), "shop", "1.0.0"))
    case = UpgradeCase(release="shop", new=configuration, old=configuration)
    return History(case, "4.0.0", is_simulated=True, steps=list(steps), **fields)


def rendering(*objects, source="shop/templates/all.yaml"):
    return Rendering([Document(source, json.dumps(item)) for item in objects])


def verdicts(findings):
    return [finding.verdict for finding in findings]


def variable(key):
    return {
        "env": [{"name": "A", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": key}}}]
    }


@pytest.mark.parametrize(
    ("container", "annotations", "expected"),
    [
        (variable("colour"), {}, FAILED),
        (variable("size"), {}, []),
        (variable("empty"), {}, []),
        ({"volumeMounts": [{"name": "files"}]}, {}, FAILED),
        ({"volumeMounts": [{"name": "files", "subPath": "colour"}]}, {}, FAILED),
        ({"volumeMounts": [{"name": "files", "subPath": "size"}]}, {}, []),
        ({}, {}, []),
        ({"name": "config-reloader", "volumeMounts": [{"name": "files"}]}, {}, SKIPPED),
        (variable("colour"), {"reloader.stakater.com/auto": "true"}, SKIPPED),
    ],
)
def test_a_setting_counts_only_if_a_container_reads_its_key(container, annotations, expected):
    spec = {
        "containers": [{"name": "db", "image": "db:1", **container}],
        "volumes": [{"name": "files", "configMap": {"name": "settings"}}],
    }
    workload = obj(
        "apps/v1",
        "StatefulSet",
        "db",
        spec={"template": {"spec": spec}},
        metadata={"annotations": annotations},
    )
    pod = obj("v1", "Pod", "db-0", metadata={"ownerReferences": [{"uid": "db"}]})
    old = obj("v1", "ConfigMap", "settings", data={"colour": "red", "size": "1", "empty": ""})
    new = obj("v1", "ConfigMap", "settings", data={"colour": "blue", "size": "1"})

    upgrade = step(StepName.UPGRADE, [workload, pod, old], [workload, pod, new])
    assert verdicts(settings.findings(history(upgrade))) == expected


def definition(schema, version="v1"):
    versions = [{"name": version, "served": True, "schema": {"openAPIV3Schema": schema}}]
    return obj(
        "apiextensions.k8s.io/v1",
        "CustomResourceDefinition",
        "a.example.com",
        spec={"versions": versions},
        metadata={"namespace": ""},
    )


def stale(live, wanted, *others):
    new = rendering(wanted, source="shop/crds/a.yaml")
    upgrade = step(StepName.UPGRADE, [], others)
    return verdicts(
        stale_crds.findings(history(upgrade, new=new, definitions={Key.of(wanted): live}))
    )


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ({"items": {}}, {"items": {"properties": {"a": {}}}}, FAILED),
        ({"enum": ["a"]}, {"enum": ["a", "b"]}, FAILED),
        ({"properties": {"a": {}}}, {"description": "without a"}, []),
        ({"x-kubernetes-preserve-unknown-fields": True}, {"properties": {"a": {}}}, []),
    ],
)
def test_a_crd_is_stale_if_it_drops_what_the_new_one_accepts(old, new, expected):
    assert stale(definition(old), definition(new)) == expected


def test_a_missing_crd_or_version_is_stale():
    assert stale(None, definition({})) == FAILED
    assert stale(definition({}), definition({}, "v2")) == FAILED


@pytest.mark.parametrize(("verb", "expected"), [("create", SKIPPED), ("patch", FAILED)])
def test_a_crd_that_the_operator_may_apply_is_skipped(verb, expected):
    rule = {"apiGroups": ["*"], "resources": ["customresourcedefinitions"], "verbs": [verb]}
    role = obj("rbac.authorization.k8s.io/v1", "ClusterRole", "operator", rules=[rule])
    assert stale(None, definition({}), role) == expected


@pytest.mark.parametrize(("second_rendering", "expected"), [("Yw==", FAILED), ("Yg==", [])])
def test_only_a_generated_value_must_survive_the_first_upgrade(second_rendering, expected):
    def secret(value):
        return obj("v1", "Secret", "login", data={"password": value})

    observed = history(
        step(StepName.UPGRADE, [secret("YQ==")], [secret("Yg==")]),
        step(StepName.REPEAT, [secret("Yg==")], [secret("Yg==")]),
        new=rendering(secret("Yg==")),
        new_again=rendering(secret(second_rendering)),
    )
    assert verdicts(repetition.findings(observed)) == expected


@pytest.mark.parametrize("check", checks.CHECKS)
def test_no_check_passes_after_an_error(check):
    steps = [step(name, [], []) for name in (StepName.UPGRADE, StepName.REPEAT)]
    judge = Judge()
    check(judge, [history(*steps, error="the API server does not respond")])
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_each_document_of_a_file_in_crds_belongs_to_that_folder():
    sources = [
        "shop/charts/db/crds/a.yaml",
        "shop/charts/crds/templates/a.yaml",
        "shop/templates/crds/a.yaml",
    ]
    output = "".join(f"---\n# Source: {source}\na: 1\n---\nb: 2\n" for source in sources)
    in_folder = [document.is_in_crds_folder for document in split(output) if document.text]
    assert in_folder == [True, True, False, False, False, False]


def test_a_removed_api_gets_no_placeholder():
    objects = [
        obj("networking.k8s.io/v1beta1", "Ingress", "a"),
        obj("example.org/v1", "Scrape", "a"),
    ]
    [created] = placeholders.definitions_for(rendering(*objects), [])
    assert created["metadata"]["name"] == "scrapes.example.org"


def test_no_conversion_webhook_or_aggregated_api_is_stored():
    body = {"spec": {"conversion": {"strategy": "Webhook", "webhook": {}}}}
    simulation.disconnect("CustomResourceDefinition", body, {})
    assert body["spec"]["conversion"] == {"strategy": "None"}

    query = {}
    simulation.disconnect("APIService", {"spec": {}}, query)
    assert query == {"dryRun": "All"}


def test_secret_values_are_masked_and_the_names_of_secrets_are_not(tmp_path):
    file = tmp_path / "values.yaml"
    file.write_text("auth: {admin: from-a-file, existingSecret: shop-login}")
    mask = ValueMask()
    mask.learn_options([f"--values={file}", "--set=replicas=2,db.password=from-an-option"])
    mask.learn_object("Secret", {"stringData": {"url": "from-a-template"}})

    masked = mask("from-a-file from-an-option from-a-template shop-login")
    assert "from-" not in masked
    assert "shop-login" in masked
