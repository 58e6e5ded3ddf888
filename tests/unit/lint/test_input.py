"""`k8sha lint` on the files of real repositories: it names what it did not judge, and prints no secret."""

from __future__ import annotations

import json
import shlex
import sys
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.core import limits
from pytest_k8sha.lint import output
from pytest_k8sha.lint.linter import Result, lint
from pytest_k8sha.lint.sources import files, skipped
from tests.unit.lint.test_files import GOOD, run, written

WEB = (GOOD / "web.yaml").read_text()
SINGLE = WEB.partition("---")[0].replace("replicas: 3", "replicas: 1")
RELEASE = "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {name: db, namespace: shop}\n"


def linted(text: str) -> Result:
    return lint(files.Texts([files.Text("app.yaml", text)]))


def not_judged(result: Result) -> set[tuple[str, str]]:
    return {(entry.type, entry.name) for entry in result.skipped}


def test_releases_kinds_and_files_are_named_in_each_format(tmp_path: Path) -> None:
    """They change no exit code. An editor's JSON with comments and an encrypted Secret are not errors."""
    folder = written(
        tmp_path,
        web_yaml=WEB,
        db_yaml=RELEASE,
        store_yaml="apiVersion: example.com/v1\nkind: Bucket\nmetadata: {name: images}\n",
        token_yaml="apiVersion: v1\nkind: Secret\nmetadata: {name: token}\nsops: {mac: 'ENC[x]'}\n",
        alerts_yaml="text: {{ template }}\n",
        values_yaml="kind: DaemonSet\nimage: a\nimage: b\n",
        **{
            ".vscode__settings.json": '{\n  // tabs\n  "a": 2, // two\n}',
            "job_yaml.j2": "{% if job %}",
        },
    )
    result = run(folder)
    assert result.exit_code == 0, result.output
    sarif = json.loads(run(folder, "--format", "sarif").output)["runs"][0]["invocations"]
    listed = json.loads(run(folder, "--format", "json").output)["skipped"]
    for name in (
        "HelmRelease shop/db",
        "Bucket",
        "Secret token",
        "values.yaml",
        "settings.json",
        "job.yaml.j2",
    ):
        assert (name in result.output, name in str(sarif), name in str(listed)) == (
            True,
            True,
            True,
        ), name
    assert [entry["name"] for entry in listed if entry["type"] == "release"] == [
        "HelmRelease shop/db"
    ]


def test_a_file_that_no_kustomization_includes_is_judged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Flux applies such a folder by a Kustomization object. A patch is not judged as a manifest."""
    monkeypatch.setenv("PATH", "")
    folder = written(
        tmp_path,
        kustomization_yaml="namespace: shop\nresources: [shop/db.yaml]\npatches: [{path: shop/patch.yaml}]\n",
        shop__db_yaml=RELEASE,
        shop__patch_yaml="apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: db}\n",
        **{"shop__app__WEB.YAML": SINGLE},
        extra__kustomization_yaml="kind: Component\n",
    )
    result = lint(files.read([folder]))
    assert {(f.rule.id, Path(f.path).name) for f in result.findings if f.severity == "error"} == {
        ("AVL-WRK-001", "WEB.YAML")
    }
    unrendered = {("kustomization", str(folder)), ("kustomization", str(folder / "extra"))}
    assert not_judged(result) == {*unrendered, ("release", "HelmRelease shop/db")}
    assert lint(files.read([folder / "shop" / "app"])).exit_code == 1


def test_kustomizations_that_only_list_resources_need_no_rendering(tmp_path: Path) -> None:
    """Also through several levels. A listed file outside of the paths is read too."""
    folder = written(
        tmp_path,
        apps__kustomization_yaml="resources: [web, ../db.yaml]\n",
        apps__web__kustomization_yaml="resources: [web.yaml]\n",
        apps__web__web_yaml=WEB,
        db_yaml=RELEASE,
    )
    result = lint(files.read([folder / "apps"]))
    assert result.exit_code == 0
    assert not_judged(result) == {("release", "HelmRelease shop/db")}


@pytest.mark.parametrize(
    ("name", "text", "command"),
    [
        ("kustomization.yaml", "namespace: a\n", ["kubectl", "kustomize"]),
        (
            "kustomization.yaml",
            "helmCharts: [{name: db}]\n",
            ["kubectl", "kustomize", "--enable-helm"],
        ),
        (
            "kustomization.yaml",
            "namespace: a\nresources: [../db.yaml]\n",
            ["kubectl", "kustomize", "--load-restrictor=LoadRestrictionsNone"],
        ),
        ("Chart.yaml", "name: a\n", ["helm", "template"]),
        ("Chart.yaml", "dependencies: [{name: db}]\n", ["helm", "template", "--dependency-update"]),
    ],
)
def test_the_command_that_renders_is_complete(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, text: str, command: list[str]
) -> None:
    """A shell reads the folder as one argument, and the command has the options that the folder needs."""
    monkeypatch.setenv("PATH", "")
    folder = written(tmp_path, db_yaml=RELEASE, **{f"my  app; x__{name}": text}) / "my  app; x"
    line = run(folder).output.partition("; run `")[2].partition(" | ")[0]
    assert shlex.split(line) == [*command, str(folder)]


@pytest.mark.parametrize(
    ("head", "rule", "remedy"),
    [
        ("apiVersion: apps/v1\nkind: deployment", "LNT-004", "kind: Deployment"),
        ("apiVersion: apps/v1\nkind: DEPLOYMENT", "LNT-004", "kind: Deployment"),
        ("apiVersion: apps/v1\nkind: Deploymnet", "LNT-004", "kind: Deployment"),
        (
            "apiVersion: v1\nkind: pdb",
            "LNT-004",
            "kind: PodDisruptionBudget and apiVersion: policy/v1",
        ),
        (
            "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicies",
            "LNT-004",
            "kind: NetworkPolicy",
        ),
        ("apiVersion: v1\nkind: Certificate", "LNT-004", "its own API group"),
        ("apiVersion: app/v1\nkind: Deployment", "LNT-004", "apiVersion: apps/v1"),
        ("apiVersion: V1\nkind: ConfigMap", "LNT-004", "apiVersion: v1"),
        (
            "apiVersion: rbac.authorisation.k8s.io/v1\nkind: Role",
            "LNT-004",
            "rbac.authorization.k8s.io/v1",
        ),
        ("apiVersion: networking.k8.io/v1\nkind: Ingress", "LNT-004", "networking.k8s.io/v1"),
        ("kind: Deployment", "LNT-002", "apiVersion: apps/v1"),
        ("apiversion: apps/v1\nKind: Deployment", "LNT-002", "apiVersion, kind"),
    ],
)
def test_a_misspelt_kind_or_version_is_an_error(head: str, rule: str, remedy: str) -> None:
    """Also in a file that was found in a folder."""
    result = lint(
        files.Texts([files.Text("a.yaml", f"{head}\nmetadata: {{name: a}}\n", explicit=False)])
    )
    assert result.exit_code == 1
    assert any(finding.rule.id == rule and remedy in finding.remedy for finding in result.findings)


@pytest.mark.parametrize(
    ("version", "kind"),
    [
        ("serving.knative.dev/v1", "Service"),
        ("crd.antrea.io/v1beta1", "NetworkPolicy"),
        ("acid.zalan.do/v1", "postgresql"),
        ("skaffold/v4beta6", "Config"),
        ("snapshot.storage.k8s.io/v1", "VolumeSnapshotClass"),
        ("admissionregistration.k8s.io/v1alpha9", "MutatingAdmissionPolicy"),
    ],
)
def test_another_kind_is_named_and_not_an_error(version: str, kind: str) -> None:
    """A custom resource, another program's file, and a kind that is newer than the linter."""
    result = linted(f"apiVersion: {version}\nkind: {kind}\nmetadata: {{name: a}}\n")
    assert result.findings == []
    assert [(entry.kind, entry.reason) for entry in result.skipped] == [(kind, skipped.NO_RULE)]


@pytest.mark.parametrize(
    ("value", "rules", "says"),
    [
        ("${replicas:=3}", set(), "${replicas:=3}"),
        ('"${replicas:-1}"', {"AVL-WRK-001"}, "1 replica"),
        ("${replicas}", {"LNT-001"}, ": envsubst < app.yaml"),
        ("${replicas:0:1}", {"LNT-001"}, "flux envsubst < app.yaml"),
    ],
)
def test_a_variable_is_judged_by_its_default(value: str, rules: set[str], says: str) -> None:
    """A string keeps its variables, although the default is a number."""
    text = SINGLE.replace("replicas: 1", f"replicas: {value}").replace('"8080"', '"${PORT:=8080}"')
    result = linted(text)
    assert {finding.rule.id for finding in result.findings if finding.severity == "error"} == rules
    assert says in "\n".join(output.text(result))


def test_valid_yaml_and_json_are_read() -> None:
    """An alias means the latest anchor; JSON escapes an emoji in two halves; a typed list gives its items the kind."""
    text = SINGLE.replace("name: web\n  namespace", "name: &n web\n  generation: &n 1\n  namespace")
    assert "AVL-WRK-001" in {
        f.rule.id for f in linted(text.replace("replicas: 1", "replicas: *n")).findings
    }
    item = {"metadata": {"name": "a"}, "data": {"greeting": "🙂"}}
    result = linted(json.dumps({"apiVersion": "v1", "kind": "ConfigMapList", "items": [item]}))
    assert (result.findings, not_judged(result)) == ([], {("object", "ConfigMap default/a")})


def test_a_finding_is_at_the_line_of_its_object() -> None:
    """Although the name has a space, and a shorter name and another API group have the same beginning."""
    binding = "apiVersion: rbac.authorization.k8s.io/v1\nkind: RoleBinding\nmetadata: {name: %s}\n"
    binding += "roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: admin}\n"
    subjects = "subjects: [{kind: ServiceAccount, name: default, namespace: default}]\n"
    other = "apiVersion: example.com/v1\nkind: RoleBinding\nmetadata: {name: Team Admins}\n"
    result = linted("---\n".join([binding % "Team Admins" + subjects, binding % "Team", other]))
    assert [(finding.rule.id, finding.line) for finding in result.findings] == [("TEN-ACC-008", 5)]


@pytest.mark.parametrize(
    "body",
    [
        "stringData: {pin: 31415926}",
        "data: {pin: 31415926}",
        "stringData:\n  dsn:p31415926",
        "stringData: [p31415926]",
        "stringData: $p31415926",
        "stringData: {dsn: *p31415926}",
        "stringData: {dsn: !p!31415926 x}",
        "stringData: {dsn:p31415926, dsn:p31415926}",
        "stringData: {dsn: {p31415926}}",
        "metadata: {name: a, dsn:p31415926}",
        "immutable: p31415926",
        "---\np31415926",
    ],
)
def test_no_finding_has_the_value_of_a_secret(body: str) -> None:
    """It has the line."""
    result = linted(f"apiVersion: v1\nkind: Secret\nmetadata: {{name: a}}\n{body}\n")
    assert result.findings
    assert all(finding.line >= 3 for finding in result.findings)
    assert "31415926" not in str(
        [*output.text(result), output.as_dict(result), output.sarif(result)]
    )


def test_users_text_cannot_start_a_command_or_an_escape_sequence() -> None:
    """In a message, in the name of a skipped object, and in a path."""
    text = (
        RELEASE.replace("db", '"a\\n::error::x\\e[31m ##[error]y"')
        + "---\n"
        + SINGLE
        + '"\\n::error::x": 1\n'
    )
    lines = list(output.text(lint(files.Texts([files.Text("::error::x\n.yaml", text)]))))
    assert sum(":error::x" in line for line in lines) > 2
    assert [
        line
        for line in lines
        if line.lstrip().startswith("::") or not line.isprintable() or "##[" in line
    ] == []


def test_input_beyond_the_limits_is_rejected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """From a file and from the standard input, with the limit in the message."""
    monkeypatch.setattr(limits, "FILE_SIZE", 1000)
    monkeypatch.setattr(limits, "ALIASED_VALUES", 10)
    for text in (WEB, "[" * 200, "a: &a [1, 2, 3, 4]\nb: [*a, *a, *a]\n"):
        for result in (run(written(tmp_path, a_yaml=text) / "a.yaml"), run("-", stdin=text)):
            assert (result.exit_code, "limit of" in result.output) == (2, True), result.output


def test_sarif_stays_within_the_limit_of_github(monkeypatch: pytest.MonkeyPatch) -> None:
    """The most severe findings are kept, and a notification says so. A run that read nothing is not successful."""
    monkeypatch.setattr("pytest_k8sha.lint.output.MAX_RESULTS", 1)
    (log,) = output.sarif(linted("misspelt: 1\n" + SINGLE))["runs"]
    assert [result["level"] for result in log["results"]] == ["error"]
    assert log["invocations"][0]["toolExecutionNotifications"][0]["level"] == "warning"
    assert not output.sarif(linted("["))["runs"][0]["invocations"][0]["executionSuccessful"]


def test_the_work_grows_linearly_in_one_namespace() -> None:
    """Counts the lines of Python that run: the third ten workloads cost no more than the second ten."""

    def lines_run(count: int) -> int:
        workload = "# Source: shop/templates/web.yaml\n" + WEB.replace(
            "maxUnavailable: 0", "maxUnavailable: 2"
        )
        text = "---\n".join(
            workload.replace("web", f"w{n}").replace("shop.ex", f"w{n}.ex") for n in range(count)
        )
        lines = 0

        def trace(*_: Any) -> Any:
            nonlocal lines
            lines += 1
            return trace

        previous = sys.gettrace()
        sys.settrace(trace)
        try:
            list(output.text(linted(text)))
        finally:
            sys.settrace(previous)
        return lines

    lines_run(1)  # fills the caches
    small, medium, large = map(lines_run, (10, 20, 30))
    assert large - medium <= 1.002 * (medium - small)
