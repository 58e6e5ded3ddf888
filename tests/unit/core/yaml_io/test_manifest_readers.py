"""Each reader of manifests follows kubectl. k8sha's own files and its backups keep their meaning."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

import pytest_k8sha
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters import spec as fleet
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.drills import files as drills
from pytest_k8sha.experiments.backups.manifests import backup
from pytest_k8sha.experiments.faults import files as experiments
from pytest_k8sha.lint.engine import structure
from pytest_k8sha.lint.engine.finding import Report
from pytest_k8sha.lint.engine.shapes import Shape
from pytest_k8sha.lint.sources.objects import UNREADABLE
from pytest_k8sha.models.tenants import template
from pytest_k8sha.models.tenants.discovery import mapping
from pytest_k8sha.whatif.change import manifests as changes

STORED_BACKUP = Path(__file__).parents[2] / "compat" / "stored" / "backup"
SAMPLE = "apiVersion: example.com/v1\nkind: Sample\nmetadata: {name: sample}\n"
POD_CHAOS = (
    "{apiVersion: chaos-mesh.org/v1alpha1, kind: PodChaos, metadata: {name: kill, namespace: shop}, "
    "spec: {action: pod-kill, mode: one, gracePeriod: 1e1, "
    "selector: {namespaces: [shop], labelSelectors: {app: web}}}}\n"
)
EXPERIMENT = (
    "apiVersion: k8sha.dev/v1\nkind: K8shaExperiment\nmetadata: {name: y}\n"
    f"spec:\n  action: apply\n  manifest:\n    object: {POD_CHAOS}"
)
READERS = {
    "apply": lambda path: manifests.load([path]),
    "helm": lambda path: manifests.load_text(path.read_text(), "chart", duplicate_keys=True),
    "whatif": changes.load,
    "restore": lambda path: backup.read(path).objects.values(),
    "lint": lambda path: [root.plain() for root in tree.compose_all(path.read_text())],
}


def write(folder: Path, text: str, name: str = "input.yaml") -> Path:
    path = folder / name
    path.write_text(text)
    return path


def lint_rules(path: Path) -> list[str]:
    result = CliRunner().invoke(app, ["lint", "--format=json", str(path)])
    return [finding["rule"] for finding in json.loads(result.stdout)["findings"]]


@pytest.mark.parametrize("reader", READERS)
def test_each_reader_of_manifests_follows_kubectl(reader: str, tmp_path: Path) -> None:
    spec = "spec: {a: 1, <<: {a: 2}, on: [y, 1234e56, 089, +.5, 1_000, !!binary aGk=]}"

    (obj,) = READERS[reader](write(tmp_path, SAMPLE + spec))

    assert obj["spec"] == {"a": 2, "true": [True, 1.234e59, 89, 0.5, 1000, "hi"]}


@pytest.mark.parametrize("value", [".inf", "{~: a}", "!!int a", "!secret", "{<<: a}"])
def test_apply_and_the_linter_reject_the_same_values(value: str, tmp_path: Path) -> None:
    path = write(tmp_path, f"{SAMPLE}spec: {value}\n")

    assert lint_rules(path) == [UNREADABLE.id]
    with pytest.raises(FileProblems):
        manifests.load([path])


@pytest.mark.parametrize("port", ["8080.0", "8e3", "8_080"])
def test_the_linter_accepts_what_kubectl_sends_as_an_integer(port: str, tmp_path: Path) -> None:
    service = f"apiVersion: v1\nkind: Service\nmetadata: {{name: web}}\nspec:\n  ports:\n  - port: {port}\n"

    assert lint_rules(write(tmp_path, service)) == []


def test_the_linter_ignores_such_values_in_files_of_other_programs(tmp_path: Path) -> None:
    write(tmp_path, SAMPLE)
    write(tmp_path, "limit: .inf\nports: !reset\n", "compose.yaml")

    assert lint_rules(tmp_path) == []


@pytest.mark.parametrize("name", ["y", "n"])
def test_a_name_that_is_a_boolean_needs_quotes(name: str) -> None:
    with pytest.raises(FileProblems, match=r":3: metadata\.name: .*quotes"):
        manifests.load_text(SAMPLE.replace("sample", name), "input.yaml")


def test_a_configuration_file_keeps_its_keys() -> None:
    (document,), mistakes = tree.parse("{on: 1, y: 2, <<: {y: 3}, null: 4}", manifest=False)

    assert document.root.plain() == {"on": 1, "y": 2, "null": 4}
    assert mistakes == []


def test_a_corrected_enum_value_stays_a_string() -> None:
    report = Report("input.yaml", ["'off'"], "\n")

    structure.check(report, tree.compose("'off'"), Shape("text", allowed=("Off", "Auto")))

    (edit,) = report.findings[0].edits
    assert yaml_io.load(edit.text) == "Off"


@pytest.mark.parametrize(
    "text",
    [POD_CHAOS, EXPERIMENT, f"{EXPERIMENT}---\n{POD_CHAOS.replace('name: kill', 'name: other')}"],
    ids=["alone", "embedded", "both"],
)
def test_the_manifest_of_an_experiment_follows_kubectl(text: str, tmp_path: Path) -> None:
    loaded = experiments.load([write(tmp_path, text)])

    assert {item.spec.manifest.object["spec"]["gracePeriod"] for item in loaded} == {10}


def test_the_rest_of_an_experiment_keeps_its_strings(tmp_path: Path) -> None:
    (experiment,) = experiments.load([write(tmp_path, EXPERIMENT)])

    assert experiment.name == "y"


def test_a_fleet_file_keeps_its_keys(tmp_path: Path) -> None:
    path = write(tmp_path, "clusters: {y: {nodes: 2}, n: {nodes: 2}}")

    assert list(fleet.from_file(path, Registry()).clusters) == ["y", "n"]


def test_a_key_of_a_drill_wins_over_a_later_merge_key(tmp_path: Path) -> None:
    head = "type: tabletop\nscenario: A zone fails.\npeople: {operator: A, approver: B}\n"
    steps = "steps:\n- {name: Confirm, command: [echo, y, 1e3], <<: {command: [date]}}\n"

    drill = drills.load(write(tmp_path, head + steps), strict=False)

    assert drill.spec.steps[0].command == ["echo", "y", "1e3"]


def test_tenant_files_keep_their_strings(tmp_path: Path) -> None:
    fields = "namespaces: [n, 1e3], personas: {workload: {serviceAccount: default}}"

    described = template.read(write(tmp_path, f"{{{fields}}}"), {})
    (listed,) = mapping.read_file(write(tmp_path, f"tenants: [{{name: a, {fields}}}]")).tenants

    assert described.namespaces == listed.namespaces == ["n", "1e3"]


def test_a_backup_of_an_earlier_release_has_the_stored_objects() -> None:
    stored = []
    for path in STORED_BACKUP.glob("*/*.json"):
        stored += json.loads(path.read_text())["items"]

    objects = backup.read(STORED_BACKUP).objects.values()

    assert sorted(map(json.dumps, objects)) == sorted(map(json.dumps, stored))


@pytest.mark.parametrize("name", ["objects.json", "objects.yaml"])
def test_a_backup_in_json_keeps_its_strings(name: str, tmp_path: Path) -> None:
    obj = yaml_io.load(SAMPLE) | {"spec": {"y": "n", "1.30": "1234e56", "<<": "089"}}
    write(tmp_path, json.dumps(obj), name)

    assert list(backup.read(tmp_path).objects.values()) == [obj]


@pytest.mark.parametrize("scalars", ["kubernetes", "k8sha"])
def test_written_strings_are_read_back(scalars: Any) -> None:
    data = {text: text for text in ("y", "N", "1234e56", "089", "+.5", "0o7", "no", "<<", "")}

    assert yaml_io.load(yaml_io.dump(data), scalars=scalars) == data


def test_no_module_uses_a_loader_of_pyyaml() -> None:
    """It would have other rules for scalars, and no limits."""
    loader = re.compile(r"\b(safe|full|unsafe)_load|\b(Safe|Base|Full|Fast)Loader\b")
    package = Path(pytest_k8sha.__file__).parent
    modules = [path for path in package.rglob("*.py") if path.parent.name != "yaml_io"]

    assert [path for path in modules if loader.search(path.read_text())] == []
