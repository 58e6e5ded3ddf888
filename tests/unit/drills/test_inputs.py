"""A record names the files and the sources of the objectives, and two runs can be compared."""

from __future__ import annotations

import json
import os
import sys
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills import digests, files
from pytest_k8sha.drills.checkpoint import Checkpoint
from pytest_k8sha.drills.continuity import drill_record
from pytest_k8sha.drills.drill_changes import compare
from pytest_k8sha.drills.inputs import collect
from pytest_k8sha.drills.recorder import Recorder
from pytest_k8sha.drills.runner import Runner
from pytest_k8sha.systems.argo_workflows import SYSTEM
from tests.drill_files import drill_file
from tests.unit.drill_sample import write_drill
from tests.unit.drills.test_runner import run

CONFIG_MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  size: small\n"
SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\nstringData:\n  pin: hunter2\n"
EXPERIMENT = """
apiVersion: k8sha.dev/v1
kind: K8shaExperiment
metadata: {name: cordon}
spec: {action: cordon, nodes: {count: 1}}
"""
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


def kinds(recorded: drill_record.Plan) -> dict[str, str]:
    return {file.path: file.kind for file in recorded.inputs or ()}


def test_experiments_workflows_backups_builds_and_the_fleet_option_have_digests(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    contents = {
        "fleet.yaml": "clusters: {east: {provider: kind, build: {'shop:dev': image}}}",
        "image/Dockerfile": "FROM scratch",
        "drills/cordon.yaml": EXPERIMENT,
        "drills/workflow.yaml": (SYSTEM.fixtures / "good.yaml").read_text(),
        "drills/backup/shop/a.yaml": CONFIG_MAP,
        "drills/etcd.db": "a snapshot",
    }
    write(tmp_path, contents)
    body = """
    clusters: {east: {}}
    impact: disrupt
    probe: {ready: deployment/web}
    steps:
    - {name: a, experiment: cordon.yaml}
    - {name: b, workflow: {file: workflow.yaml}}
    - {name: c, restore: {manifests: backup}}
    - {name: d, restore: {etcd: etcd.db}}
    """
    path = drill_file(tmp_path / "drills", body)
    monkeypatch.chdir(tmp_path)

    outcome = CliRunner().invoke(app, ["drill", "check", str(path), "--fleet=fleet.yaml", "--json"])
    assert outcome.exit_code == 0, outcome.output

    recorded = json.loads(outcome.stdout)["plan"]["inputs"]
    expected = {os.path.relpath(name, "drills") for name in contents}
    assert {file["path"] for file in recorded if file["sha256"]} == expected


@pytest.mark.skipif(sys.platform != "linux", reason="needs a file name that is not UTF-8")
def test_links_pipes_and_huge_files_do_not_stop_a_drill(tmp_path: Path) -> None:
    chart = tmp_path / "chart"
    write(chart, {"Chart.yaml": "name: a", "huge": "", os.fsdecode(b"caf\xe9"): "a b"})
    os.truncate(chart / "huge", digests.MAX_SIZE + 1)
    os.mkfifo(chart / "pipe")
    for name, target in {"loop": "loop", "up": "..", "broken": "x", "link": "Chart.yaml"}.items():
        (chart / name).symlink_to(target)

    result = run(tmp_path, READS % "chart")

    assert result.verdict is Verdict.PASSED
    assert not result.deviations
    assert kinds(result.plan) == {
        "chart/Chart.yaml": "plain",
        "chart/link": "plain",
        "chart/caf\\xe9": "unreadable",
        "chart/huge": "unreadable",
        "chart/up": "unreadable",
    }


def test_what_may_not_be_read_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def deny(path: Path, *_args: object, **_kwargs: object) -> None:
        raise PermissionError(13, "Permission denied", str(path))

    write(tmp_path, {"a.yaml": CONFIG_MAP, "k8s/a.yaml": CONFIG_MAP})
    drill = files.load(drill_file(tmp_path, "steps: [{name: a, command: echo a.yaml -f k8s}]"))

    with monkeypatch.context() as patch:  # file modes do not stop root
        patch.setattr(Path, "open", deny)
        patch.setattr(os, "scandir", deny)
        collected = collect(drill)

    assert kinds(drill.plan(collected)) == {"a.yaml": "unreadable", "k8s": "unreadable"}


@pytest.mark.parametrize("limit", ["MAX_FOLDER_ENTRIES", "MAX_SECONDS"])
def test_files_beyond_a_limit_are_unknown_and_not_removed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, limit: str
) -> None:
    body = "steps: [{name: a, command: echo -f k8s}]"
    write(tmp_path, {"k8s/a.yaml": CONFIG_MAP})
    earlier = run(tmp_path, body)
    monkeypatch.setattr(f"pytest_k8sha.drills.inputs.{limit}", 0)

    changes = compare(earlier, run(tmp_path, body))

    (unknown,) = changes.unknown
    assert "k8s" in unknown
    assert not changes.changed


@pytest.mark.parametrize("text", ["secretGenerator: [{files: [loop]}]", "resources: 1", "[{"])
def test_a_broken_kustomization_is_left_to_its_command(tmp_path: Path, text: str) -> None:
    write(tmp_path, {"kustomization.yaml": text})
    (tmp_path / "loop").symlink_to("loop")

    assert "kustomization.yaml" in kinds(plan(tmp_path, "steps: [{name: a, command: echo -k .}]"))


def test_a_drill_is_resumed_after_its_manifests_were_corrected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One deviation names the files, and no comparison calls them unchanged."""
    write(tmp_path, {"k8s/a.yaml": CONFIG_MAP})
    drill = files.load(drill_file(tmp_path, "steps: [{name: a, command: echo -f k8s}]"))
    earlier = Runner(drill, tmp_path, print).run()

    def exit_without_end(recorder: Recorder, _end: drill_record.End) -> None:
        recorder.close()  # a killed process also releases the lock of its record
        sys.exit()

    with monkeypatch.context() as patch:
        patch.setattr(Recorder, "end", exit_without_end)
        with pytest.raises(SystemExit):
            Runner(drill, tmp_path, print).run()

    (checkpoint,) = Checkpoint.all()
    checkpoint.owner = replace(checkpoint.owner, created=-100)
    checkpoint.save()
    (checkpoint.folder / "lock").unlink()  # a killed process holds no lock

    write(tmp_path, {"k8s/a.yaml": CONFIG_MAP.replace("small", "large"), "k8s/b.yaml": SECRET})
    result = Runner(drill, tmp_path, print).run(resume=True)

    assert result.verdict is Verdict.PASSED
    (deviation,) = [event for event in result.events if event.kind == "deviation"]
    assert "k8s/a.yaml, k8s/b.yaml" in deviation.text
    assert compare(earlier, result).unchanged == ["test.drill.yaml"]
