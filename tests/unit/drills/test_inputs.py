"""A record names the files and the sources of the objectives, and two runs can be compared."""

from __future__ import annotations

import json
from hashlib import sha256
from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.disaster_recovery.continuity import drill_record
from pytest_k8sha.drills import files
from pytest_k8sha.drills.inputs import collect
from pytest_k8sha.reports.drill_changes import compare
from tests.drill_files import drill_file
from tests.unit.drill_sample import write_drill
from tests.unit.drills.test_runner import run

CONFIG_MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  size: small\n"
SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\nstringData:\n  pin: hunter2\n"
READS = "steps: [{name: read, command: [test, -e, '%s']}]"


def write(folder: Path, contents: dict[str, str]) -> None:
    for name, text in contents.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def plan(folder: Path, body: str) -> drill_record.Plan:
    drill = files.load(drill_file(folder, body))
    return drill.plan(collect(drill))


def test_each_file_has_a_digest_and_each_objective_a_source(tmp_path: Path) -> None:
    contents = {
        "bia.yaml": "services: [{name: shop, criticality: high, rto: 5m, rpo: 1m}]",
        "fleet.yaml": "clusters: {east: {provider: local, apply: [base.yaml], restore: restore.yaml}}",
        "restore.yaml": "objectives: {rto: 1h}",
        "base.yaml": CONFIG_MAP,
        "k8s/nested/a.yaml": CONFIG_MAP,
        "stop.sh": "exit 0",
        "undo.sh": "exit 1",
        "tests/test_a.py": "def test_a(): pass",
        "tests/conftest.py": "import os",
    }
    write(tmp_path, contents | {"k8s/README.md": "not applied"})
    body = """
    service: shop
    bia: bia.yaml
    fleet: fleet.yaml
    impact: disrupt
    objectives: {rto: 1m}
    ledger: {api: true}
    steps:
    - {name: a, apply: k8s}
    - {name: b, command: sh stop.sh, event: fault, rollback: [{name: c, command: sh undo.sh}]}
    - {name: d, verify: "tests/test_a.py::test_a"}
    """
    recorded = plan(tmp_path, body)

    expected = {name: sha256(text.encode()).hexdigest() for name, text in contents.items()}
    assert {file.path: file.sha256 for file in recorded.inputs or ()} == expected

    sources = [(item.source, item.source_file, item.bia_limit) for item in recorded.objectives]
    assert sources == [("drill", "test.drill.yaml", 300), ("bia", "bia.yaml", 60)]


def test_a_chart_includes_its_templates_but_not_its_repository(tmp_path: Path) -> None:
    contents = {"chart/Chart.yaml": "name: a", "chart/templates/a.tpl": "{{ .Values.a }}"}
    write(tmp_path, contents | {"chart/.git/HEAD": "ref: main"})
    inputs = plan(tmp_path, READS % "chart").inputs or ()

    assert {file.path for file in inputs if file.sha256} == set(contents)


def test_a_kustomization_includes_its_bases_but_no_digest_of_a_secret(tmp_path: Path) -> None:
    contents = {
        "prod/kustomization.yaml": "resources: [../base]\nsecretGenerator: [{name: a, files: [a=login]}]",
        "prod/login": "two words",
        "base/kustomization.yaml": "resources: [a.yaml]",
        "base/a.yaml": CONFIG_MAP,
    }
    write(tmp_path, contents)
    inputs = plan(tmp_path, "steps: [{name: a, command: echo -k prod}]").inputs or ()

    assert {file.path for file in inputs} == set(contents)
    assert [file.path for file in inputs if not file.sha256] == ["prod/login"]


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a.yaml", SECRET),
        ("a.yaml", "kind: Secret\nstringData: {pin: hunter2}"),
        ("a.sh", "PGPASSWORD=hunter2 psql"),
        ("pin.txt", "hunter2\n"),
        ("prod.env", "A=1\nB=hunter2"),
    ],
)
def test_the_record_cannot_confirm_a_guessed_secret(tmp_path: Path, name: str, text: str) -> None:
    write(tmp_path, {name: text})
    first = plan(tmp_path, READS % name)
    write(tmp_path, {name: text.replace("hunter2", "another")})

    assert first.inputs
    assert plan(tmp_path, READS % name) == first


@pytest.mark.parametrize(
    "argument", ["/dev/zero", ".", "x" * 5000], ids=["device", "folder", "long"]
)
def test_an_argument_that_is_no_file_is_not_read(tmp_path: Path, argument: str) -> None:
    assert plan(tmp_path, READS % argument).inputs == ()


def test_the_report_names_what_was_changed(tmp_path: Path) -> None:
    """A change next to a Secret is seen, and a file with a Secret is never called unchanged."""
    body = "steps: [{name: a, command: grep large shop.yaml secret.yaml}]"
    shop = f"{SECRET}---\n{CONFIG_MAP}"
    write(tmp_path, {"shop.yaml": shop, "secret.yaml": SECRET})
    failed = run(tmp_path, body).records[0].path
    write(tmp_path, {"shop.yaml": shop.replace("small", "large")})
    passed = run(tmp_path, body).records[0].path

    outcome = CliRunner().invoke(app, ["report", str(passed), "--compare", str(failed), "--json"])
    changes = json.loads(outcome.stdout)["changes"]
    (changed,) = changes["changed"]
    (unknown,) = changes["unknown"]

    assert "shop.yaml" in changed
    assert "secret.yaml" in unknown
    assert changes["unchanged"] == ["test.drill.yaml"]
    assert changed in passed.with_name("index.html").read_text("utf-8")


def test_older_records_show_a_relaxed_objective_but_no_files(tmp_path: Path) -> None:
    (earlier,) = drill_record.load(write_drill(tmp_path / "a"))
    (later,) = drill_record.load(write_drill(tmp_path / "b"))
    later.objectives["rto"] = later.objectives["rto"].model_copy(update={"limit": 900})

    changes = compare(earlier, later)
    (changed,) = changes.changed
    assert "900" in changed
    assert changes.unknown
    assert "unknown" in later.objectives["rto"].origin


def test_a_script_that_changes_during_the_drill_is_a_deviation(tmp_path: Path) -> None:
    """The output of a command is none."""
    write(tmp_path, {"a.sh": 'echo "exit 0" > b.sh; date > "$1"', "b.sh": "exit 1", "log": ""})
    result = run(tmp_path, "steps: [{name: a, command: sh a.sh log}, {name: b, command: sh b.sh}]")

    (deviation,) = result.deviations
    assert "b.sh" in deviation.text
