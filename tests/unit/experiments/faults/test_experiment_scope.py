"""In which namespace the experiment file of a test runs."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.faults import files
from pytest_k8sha.experiments.faults.blocks.experiment_scope import ExperimentScope
from pytest_k8sha.experiments.faults.manifests import spec_from_manifest
from pytest_k8sha.experiments.faults.namespaces import target_namespaces
from pytest_k8sha.experiments.faults.spec import ExperimentSpec, experiment_spec
from pytest_k8sha.experiments.faults.variables import filled_texts
from pytest_k8sha.lint.chaos.linter import lint

OWN = "test-1"
USED = (OWN, "module-1", "module-2")

TEMPLATE = """
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata: {name: kill}
spec:
  action: pod-kill
  mode: one
  selector: {namespaces: [${namespace}], labelSelectors: {app: "${app}"}}
"""


def scope(*with_pods: str) -> ExperimentScope:
    def has_targets(experiment: ExperimentSpec) -> bool:
        return not target_namespaces(experiment).isdisjoint(with_pods)

    return ExperimentScope(lambda: OWN, USED, USED.__contains__, has_targets)


def manifest(kind: str, spec: dict[str, Any], namespace: str = "") -> dict[str, Any]:
    metadata = {"name": "fault", "namespace": namespace} if namespace else {"name": "fault"}
    return {
        "apiVersion": "chaos-mesh.org/v1alpha1",
        "kind": kind,
        "metadata": metadata,
        "spec": spec,
    }


def kill(**selector: Any) -> dict[str, Any]:
    return {
        "action": "pod-kill",
        "mode": "one",
        "selector": {"labelSelectors": {"app": "web"}, **selector},
    }


def kill_in(namespace: str, **terms: Any) -> ExperimentSpec:
    return spec_from_manifest(manifest("PodChaos", kill(namespaces=[namespace])), **terms)


def partition(first: str, second: str) -> ExperimentSpec:
    target = {"mode": "all", "selector": {"namespaces": [second]}}
    spec = {**kill(namespaces=[first]), "action": "partition", "target": target}
    return spec_from_manifest(manifest("NetworkChaos", spec))


@pytest.mark.parametrize("namespace", ["", "default", "chaos-mesh", "chaos-testing"])
@pytest.mark.parametrize("selector", [{}, {"namespaces": ["shop"]}, {"namespaces": [OWN]}])
def test_the_object_and_its_targets_move_to_the_test(
    namespace: str, selector: dict[str, Any]
) -> None:
    text = json.dumps(manifest("PodChaos", kill(**selector), namespace))
    [written] = files.load_for_test({Path("kill.yaml"): text})

    placed = scope(OWN, "shop", "default").place(written)

    assert placed.spec.manifest
    assert placed.spec.manifest.object == manifest("PodChaos", kill(namespaces=[OWN]), OWN)


WORKFLOW = {"entry": "a", "templates": [{"name": "a", "podChaos": kill(namespaces=["shop"])}]}
PODS = {"namespaces": ["shop"], "names": ["shop/db-0"]}


@pytest.mark.parametrize(
    "written",
    [
        partition("shop", "shop"),
        kill_in("shop", measure={"command": ["true"], "namespace": "shop", "pod": "db-0"}),
        spec_from_manifest(manifest("PodChaos", kill(pods={"shop": ["db-0"]}))),
        spec_from_manifest(
            manifest("PodChaos", kill(fieldSelectors={"metadata.namespace": "shop"}), "shop")
        ),
        spec_from_manifest(manifest("Workflow", WORKFLOW)),
        spec_from_manifest(manifest("Schedule", {"type": "Workflow", "workflow": WORKFLOW})),
        spec_from_manifest(manifest("Schedule", {"type": "PodChaos", "podChaos": kill()}, "shop")),
        experiment_spec("cut", "partition", pods=PODS, **{"from": {"pods": PODS}}),
        experiment_spec("hang", "hang", calls={"namespace": "shop", "from": "web", "to": "db"}),
    ],
)
def test_no_field_keeps_the_namespace_of_the_file(written: ExperimentSpec) -> None:
    """Also if only that namespace has matching pods."""
    placed = scope("shop").place(written)

    assert target_namespaces(placed) == {OWN}
    assert "shop" not in placed.model_dump_json()


@pytest.mark.parametrize("first", ["shop", OWN])
def test_two_namespaces_are_not_merged(first: str) -> None:
    with pytest.raises(UsageError, match="billing"):
        scope().place(partition(first, "billing"))


@pytest.mark.parametrize("written", [kill_in("shop", accept=["foreign"]), kill_in("kube-system")])
def test_a_foreign_or_system_namespace_stays_and_keeps_its_risks(written: ExperimentSpec) -> None:
    placed = scope(OWN).place(written)

    assert scope().with_accepted_risks(placed) == written
    assert scope().outside(placed)


def test_the_namespace_of_the_call_wins() -> None:
    placed = scope(OWN).place(kill_in("shop", accept=["foreign"]), "billing")

    assert target_namespaces(placed) == {"billing"}


def test_the_namespace_of_a_fixture_is_used_if_it_has_the_pods() -> None:
    assert target_namespaces(scope("module-2").place(kill_in("shop"))) == {"module-2"}


def test_pods_in_two_fixtures_are_ambiguous() -> None:
    with pytest.raises(UsageError, match="module-1, module-2"):
        scope("module-1", "module-2").place(kill_in("shop"))


@pytest.mark.parametrize(
    ("with_pods", "expected"), [(["shop"], "shop"), (["shop", OWN], OWN), ([], OWN)]
)
def test_a_call_without_a_file_still_finds_an_installed_application(
    with_pods: list[str], expected: str
) -> None:
    placed = scope(*with_pods).place_if_matching(kill_in("shop"))

    assert target_namespaces(placed) == {expected}


def test_the_last_replica_of_the_test_may_be_hit() -> None:
    spec = scope().with_accepted_risks(kill_in(OWN)).spec

    assert (spec.limit, set(spec.accept)) == (100, {"outage", "budget"})


def test_a_blast_radius_in_the_file_is_kept() -> None:
    assert scope().with_accepted_risks(kill_in(OWN, blastRadius="50%")).spec.limit == 50


@pytest.fixture
def template(tmp_path: Path) -> Path:
    path = tmp_path / "kill.yaml"
    path.write_text(TEMPLATE)
    return path


def test_placeholders_are_filled_in(template: Path) -> None:
    [experiment] = files.load_for_test(filled_texts([template], {"app": "web"}, lambda: OWN))

    assert experiment.spec.manifest
    assert experiment.spec.manifest.object["spec"] == kill(namespaces=[OWN])


@pytest.mark.parametrize(
    "variables", [{"objective": "downtime <= 2s"}, {"app": 'a", b: "c'}, {"app": None}]
)
def test_an_unused_or_invalid_variable_is_refused(
    template: Path, variables: dict[str, Any]
) -> None:
    [name] = variables

    with pytest.raises(UsageError, match=name):
        filled_texts([template], variables, lambda: OWN)


def test_the_linter_accepts_the_namespace_placeholder(template: Path) -> None:
    template.write_text(TEMPLATE.replace("${app}", "web"))

    assert lint([template]).exit_code == 0
