"""What `k8sha lint` reads, what it prints, what it writes, and how it ends."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from pytest_k8sha.cli.app import app
from tests.unit.lint.chaos.test_lint_output import SARIF_SCHEMA

DATA = Path(__file__).parents[1] / "data" / "lint"
GOOD = DATA / "good"


def run(*arguments: str | Path, stdin: str | bytes | None = None) -> Result:
    return CliRunner().invoke(app, ["lint", *map(str, arguments)], input=stdin)


def written(folder: Path, **texts: str) -> Path:
    """Files of a folder; ``__`` in a name stands for a slash, and ``_`` before the ending for a dot."""
    for name, text in texts.items():
        path = folder / (name.replace("__", "/").replace("_yaml", ".yaml"))
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return folder


def test_the_result_for_people() -> None:
    """Findings have path, line, check, field and remedy; what needs a cluster is named once."""
    result = run(DATA / "charts" / "kafka.yaml")
    assert result.exit_code == 0
    assert (
        "kafka.yaml:33:3: note: AVL-WRK-002 spec.replicas: Deployment default/events-ui: 2 replicas"
        in result.output
    )
    assert "remedy: set spec.replicas: 3" in result.output
    assert "0 errors, 0 warnings, 1 note in 5 objects in 1 file" in result.output
    assert result.output.count("need a cluster") == 1


def test_json_and_sarif() -> None:
    """Both are one document for a program, with the ids of checks; SARIF is valid."""
    jsonschema = pytest.importorskip("jsonschema")
    path = DATA / "charts" / "istiod.yaml"
    report = json.loads(run(path, "--format", "json").output)
    assert report["totals"]["error"] == 2
    assert {"rule": "AVL-PDB-002", "line": 10, "field": "spec.minAvailable"}.items() <= report[
        "findings"
    ][0].items()
    log = json.loads(run(path, "--format", "sarif").output)
    jsonschema.validate(log, SARIF_SCHEMA)
    driver = log["runs"][0]["tool"]["driver"]
    assert driver["name"] == "k8sha lint"
    assert {rule["id"] for rule in driver["rules"]} == {
        result["ruleId"] for result in log["runs"][0]["results"]
    }


def test_rendered_charts_come_through_a_pipe() -> None:
    """A finding names the template that the object is from."""
    result = run("-", stdin=(DATA / "charts" / "istiod.yaml").read_bytes())
    assert result.exit_code == 1
    assert "stdin:10:3: error: AVL-PDB-002" in result.output
    assert "(from istiod/templates/poddisruptionbudget.yaml)" in result.output


def test_an_empty_pipe_is_no_pass() -> None:
    """The command before the pipe has failed."""
    result = run("-", stdin="")
    assert result.exit_code == 2
    assert (
        "stdin: error: LNT-001 is empty: check whether the command before the pipe failed"
        in result.output
    )


def test_a_chart_is_named_with_the_command_that_renders_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without helm: once, whatever it holds, for the chart, for its folder of templates and for one template."""
    monkeypatch.setenv("PATH", "")
    folder = written(
        tmp_path,
        web__Chart_yaml="name: web\n",
        web__values_yaml="replicas: 3\n",
        web__templates__web_yaml="kind: {{ .Values.kind }}\n",
        web__charts__db__Chart_yaml="name: db\n",
        web__charts__db__templates__db_yaml="{{ if .Values.db }}\n",
    )
    for path in (folder, folder / "web" / "templates", folder / "web" / "templates" / "web.yaml"):
        result = run(path)
        assert result.exit_code == 5
        assert result.output.count("helm template") == 1
        assert f"helm template {folder / 'web'} | k8sha lint -" in result.output


def test_a_kustomization_is_named_with_the_command_that_renders_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The overlay, not the base that it takes in. A whole manifest that is given by name is judged, and so are those of
    a kustomization that does no more than list them. Neither needs kustomize."""
    monkeypatch.setenv("PATH", "")
    folder = written(
        tmp_path,
        base__kustomization_yaml="namePrefix: my-\nresources: [web.yaml]\n",
        base__web_yaml=(GOOD / "web.yaml").read_text(),
        prod__kustomization_yaml="resources: [../base]\npatches: [{path: replicas.yaml}]\n",
        prod__replicas_yaml="apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\nspec: {replicas: 5}\n",
    )
    result = run(folder)
    assert result.exit_code == 5
    assert result.output.count("kubectl kustomize") == 1
    assert f"kubectl kustomize {folder / 'prod'} | k8sha lint -" in result.output
    assert run(folder / "base" / "web.yaml").exit_code == 0
    (folder / "base" / "kustomization.yaml").write_text("resources: [web.yaml]\n")
    assert run(folder / "base").exit_code == 0
    assert "in 0 objects in 0 files" in run(folder).output


def test_files_of_other_programs_are_left_out_of_a_folder(tmp_path: Path) -> None:
    """A workflow or a kubeconfig is no manifest. One that is given by name is a mistake."""
    config = "apiVersion: v1\nkind: Config\nclusters: []\n"
    web = (GOOD / "web.yaml").read_text()
    folder = written(tmp_path, ci_yaml="on: push\njobs: {}\n", kubeconfig_yaml=config, web_yaml=web)
    assert run(folder).exit_code == 0
    assert run(folder / "ci.yaml").exit_code == 1


def test_a_rendered_text_may_have_braces(tmp_path: Path) -> None:
    """Alerts have them too. A key that is given twice is a mistake of its own, and the rest is judged."""
    text = (
        (DATA / "charts" / "prometheus-stack.yaml")
        .read_text()
        .replace("  replicas: 1\n", "  replicas: 1\n  replicas: 2\n")
    )
    result = run(written(tmp_path, stack_yaml=text))
    assert "CHL-002 spec.replicas" in result.output
    assert "LNT-001" not in result.output
    assert "Deployment monitoring/mon-operator: 2 replicas" in result.output


def test_environments_in_folders_of_their_own_are_judged_apart(tmp_path: Path) -> None:
    """The same objects for two environments do not select each other's pods."""
    text = (GOOD / "web.yaml").read_text()
    folder = written(tmp_path, dev__web_yaml=text, prod__web_yaml=text.replace("1.4.2", "1.4.1"))
    result = run(folder)
    assert result.exit_code == 0, result.output


def test_templates_may_leave_the_namespace_out(tmp_path: Path) -> None:
    """Objects without a namespace go where the others are; --namespace names it where none does."""
    text = (GOOD / "web.yaml").read_text()
    text = text.replace("{name: web, namespace: shop}", "{name: web}")
    assert run(written(tmp_path, web_yaml=text)).exit_code == 0
    text = (
        text.replace("namespace: shop", "")
        .replace("replicas: 3\n", "replicas: 1\n")
        .replace("minReplicas: 3", "")
    )
    assert (
        "Deployment store/web: 1 replica"
        in run(written(tmp_path, web_yaml=text), "-n", "store").output
    )


def test_a_comment_allows_a_finding(tmp_path: Path) -> None:
    """On its line; it is counted as allowed."""
    text = (DATA / "charts" / "kafka.yaml").read_text()
    text = text.replace("  replicas: 2\n", "  replicas: 2  # k8sha: allow AVL-WRK-002\n")
    assert "0 notes, 1 allowed by comments in" in run(written(tmp_path, kafka_yaml=text)).output


def test_fix_writes_what_needs_no_decision(tmp_path: Path) -> None:
    """Quotes, the taints policy, the unavailable replicas of an update. Comments stay; a second run writes nothing."""
    folder = shutil.copytree(GOOD, tmp_path / "shop")
    good = (folder / "web.yaml").read_text()
    bad = good.replace('value: "8080"}', "value: 8080}  # as the image has it")
    bad = bad.replace("        nodeTaintsPolicy: Honor  # a lost node is no empty one\n", "")
    bad = bad.replace("{maxUnavailable: 0,", "{maxUnavailable: 2,")
    (folder / "web.yaml").write_text(bad)
    assert run(folder).exit_code == 1
    result = run(folder, "--fix")
    assert result.exit_code == 0, result.output
    assert result.output.count(": fixed: ") == 3
    fixed = (folder / "web.yaml").read_text()
    assert 'value: "8080"}  # as the image has it' in fixed
    assert "{maxUnavailable: 1, maxSurge: 1}" in fixed
    assert "nodeTaintsPolicy: Honor\n" in fixed
    assert "fixed" not in run(folder, "--fix").output
    assert (folder / "web.yaml").read_text() == fixed


@pytest.mark.parametrize(
    ("arguments", "code", "says"),
    [
        (["nowhere.yaml"], 2, "nowhere.yaml: error: LNT-001 does not exist"),
        (["-", "--fix"], 2, "the standard input cannot be fixed"),
        ([GOOD, "--strict"], 0, "0 errors"),
        ([DATA / "charts" / "fluent-bit.yaml"], 0, "2 warnings"),
        ([DATA / "charts" / "fluent-bit.yaml", "--strict"], 1, "2 errors"),
    ],
)
def test_how_it_ends(arguments: list[Any], code: int, says: str) -> None:
    """2 where something cannot be read or meant, 1 with errors, else 0; warnings are errors with --strict."""
    result = run(*arguments, stdin="")
    assert (result.exit_code, says in result.output) == (code, True), result.output


def test_nothing_to_judge_is_no_pass(tmp_path: Path) -> None:
    """A folder without anything that the rules are about ends as a run without checks does."""
    text = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\ndata: {a: b}\n"
    result = run(written(tmp_path, settings_yaml=text))
    assert result.exit_code == 5
    assert "nothing was checked" in result.output
