"""`k8sha lint` renders local kustomizations, charts and releases with the real programs, and fetches nothing."""

from __future__ import annotations

import json
import shutil
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.core.yaml_io.parser import unchecked_events
from pytest_k8sha.lint.linter import Result, lint
from pytest_k8sha.lint.sources import files, renderers
from pytest_k8sha.lint.sources.skipped import NEEDS_VALUE
from tests.third_party import program
from tests.unit.lint.test_files import run, written
from tests.unit.lint.web_manifests import SERVICE, WEB

PATCH = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\nspec:\n  replicas: %s\n"
CHART = "apiVersion: v2\nname: web\nversion: 1.0.0\n"
TEMPLATE = "# The shop.\n" + WEB.replace("replicas: 1", "replicas: {{ .Values.replicas }}")
SOURCE = {"kind": "GitRepository", "name": "flux-system"}


@pytest.fixture
def kustomize() -> None:
    if not shutil.which("kustomize"):
        program("kubectl")


@pytest.fixture
def no_program_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(shutil, "which", lambda name: name)
    monkeypatch.setattr(processes, "run", lambda argv, **_: pytest.fail(f"{argv} was started"))


def linted(folder: Path) -> Result:
    return lint(files.read([folder])).merged()


def places(result: Result, folder: Path, rule: str) -> list[str]:
    return sorted(
        f"{Path(f.path).relative_to(folder)}:{f.line}" for f in result.findings if f.rule.id == rule
    )


def unrendered(result: Result) -> list[str]:
    return [
        Path(entry.name).name
        for entry in result.skipped
        if entry.type in {"chart", "kustomization"}
    ]


def flux(name: str, kind: str = "Kustomization", **spec: Any) -> str:
    version = (
        "kustomize.toolkit.fluxcd.io/v1" if kind == "Kustomization" else "helm.toolkit.fluxcd.io/v2"
    )
    spec = {
        "interval": "5m",
        **({"sourceRef": SOURCE, "prune": True} if kind == "Kustomization" else {}),
        **spec,
    }
    metadata = f"{{name: {name}, namespace: flux-system}}"
    return f"---\napiVersion: {version}\nkind: {kind}\nmetadata: {metadata}\nspec: {json.dumps(spec)}\n"


@pytest.mark.usefixtures("kustomize")
def test_overlays_are_linted_apart_and_a_finding_is_where_its_value_is_set(tmp_path: Path) -> None:
    """What two overlays share is reported once. A comment there allows it, and a patch is no manifest."""
    folder = written(
        tmp_path,
        base__kustomization_yaml="resources: [web.yaml]\n",
        base__web_yaml=WEB,
        dev__kustomization_yaml="namespace: dev\nnamePrefix: dev-\nresources: [../base]\n",
        test__kustomization_yaml="namespace: test\nresources: [../base]\n",
        prod__kustomization_yaml="resources: [../base]\npatches: [{path: more.yaml}]\n",
        prod__more_yaml=PATCH % 2,
        eu__kustomization_yaml="resources: [../base]\nreplicas: [{name: web, count: 2}]\n",
    )
    result = linted(folder)
    assert places(result, folder, "AVL-WRK-001") == ["base/web.yaml:6"]
    assert places(result, folder, "AVL-WRK-002") == ["eu/kustomization.yaml:2", "prod/more.yaml:5"]
    assert places(result, folder, "AVL-WRK-004") == ["base/web.yaml:12"]
    assert (result.objects, places(result, folder, "LNT-002")) == (4, [])
    written(
        folder, base__web_yaml=WEB.replace("replicas: 1", "replicas: 1  # k8sha: allow AVL-WRK-001")
    )
    assert places(linted(folder), folder, "AVL-WRK-001") == []


@pytest.mark.usefixtures("kustomize")
def test_rendered_input_is_never_fixed_and_no_secret_is_shown(tmp_path: Path) -> None:
    """The error of kustomize quotes the literal."""
    secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\ndata: {password: 'hunter2!'}\n"
    folder = written(
        tmp_path,
        a__kustomization_yaml="namespace: a\nresources: [web.yaml, db.yaml]\n",
        a__web_yaml=WEB.replace("replicas: 1", "replicas: '3'"),
        a__db_yaml=secret,
        b__kustomization_yaml="secretGenerator: [{name: db, literals: [hunter2]}]\n",
    )
    before = {file: file.read_bytes() for file in folder.rglob("*.yaml")}
    output = run(folder, "--fix", "--format", "json").output
    assert ("hunter2" in output, "(rendering" in output) == (False, False)
    names = {Path(finding["path"]).name for finding in json.loads(output)["findings"]}
    assert names == {"web.yaml", "db.yaml", "kustomization.yaml"}
    assert {file: file.read_bytes() for file in folder.rglob("*.yaml")} == before


@pytest.mark.usefixtures("no_program_runs")
@pytest.mark.parametrize(
    "fields",
    [
        "resources: ['https://git.example.com/a.yaml']",
        "Resources: ['git@git.example.com:a/b']",
        "bases: [github.com/a/b]",
        "components: ['ssh://git.example.com/a/b']",
        "resources: ['git::file:///a/b']",
        "patches: [{path: 'https://git.example.com/a.yaml'}]",
        "patchesStrategicMerge: ['https://git.example.com/a.yaml']",
        "replacements: [{path: 'https://git.example.com/a.yaml'}]",
        "crds: ['https://git.example.com/a.json']",
        "openapi: {path: 'https://git.example.com/a.json'}",
        "configMapGenerator: [{name: a, files: ['a=https://git.example.com/a']}]",
        "secretGenerator: [{name: a, envs: ['https://git.example.com/a']}]",
        "helmCharts: [{name: a}]",
        "transformers: [patch.yaml]",
        "transformers: [\"{apiVersion: builtin, kind: PatchTransformer, path: 'https://git.example.com/a'}\"]",
        "generators: [plugin.yaml]",
        "resources: ['https://git.example.com/a.yaml']\nresources: []",
    ],
)
def test_nothing_is_rendered_that_could_fetch_or_run_a_plugin(tmp_path: Path, fields: str) -> None:
    """Not even through a base, and not if a local folder has the name of a repository. It is no error."""
    folder = written(
        tmp_path,
        prod__kustomization_yaml="namespace: a\nresources: [../base]\n",
        base__kustomization_yaml=f"{fields}\n",
        **{"base__github.com__a__b__kustomization_yaml": "resources: []\n"},
    )
    if "patch.yaml" in fields:
        written(
            folder,
            base__patch_yaml="apiVersion: builtin\nkind: PatchTransformer\npath: https://git.example.com/a\n",
        )
    if "plugin.yaml" in fields:
        written(folder, base__plugin_yaml="apiVersion: example.com/v1\nkind: Decrypt\n")
    result = linted(folder)
    assert (unrendered(result), result.findings) == (["prod"], [])


@pytest.mark.usefixtures("no_program_runs")
def test_a_missing_resource_is_an_error_unless_git_ignores_it(tmp_path: Path) -> None:
    folder = written(
        tmp_path, kustomization_yaml="resources:\n- web.yaml\n- secret.yaml\n", web_yaml=WEB
    )
    assert places(linted(folder), folder, "LNT-001") == ["kustomization.yaml:3"]
    (folder / ".gitignore").write_text("secret*\n")
    assert places(linted(folder), folder, "LNT-001") == []


def test_a_chart_is_rendered_once_and_a_finding_is_in_its_template(tmp_path: Path) -> None:
    """Subcharts and library charts are no roots. The schema is not read, and the current API versions are served."""
    program("helm")
    version = '{{ .Capabilities.APIVersions.Has "apps/v1/Deployment" | ternary "apps/v1" "apps/v1beta1" }}'
    folder = written(
        tmp_path,
        web__Chart_yaml=CHART,
        web__values_yaml="replicas: 1\n",
        web__templates__web_yaml=TEMPLATE.replace("apps/v1", version),
        web__charts__db__Chart_yaml=CHART.replace("web", "db"),
        web__charts__db__templates__db_yaml=WEB.replace("web", "db"),
        common__Chart_yaml=CHART + "type: library\n",
        needy__Chart_yaml=CHART,
        needy__templates__a_yaml='{{ required "hunter2" .Values.a }}',
        **{"web__values.schema.json": '{"$ref": "file:///no/such/schema.json"}'},
    )
    result = linted(folder)
    assert places(result, folder, "AVL-WRK-001") == [
        "web/charts/db/templates/db.yaml:6",
        "web/templates/web.yaml:7",
    ]
    assert (sorted(unrendered(result)), result.unreadable, "hunter2" in str(result)) == (
        ["common", "needy"],
        False,
        False,
    )


@pytest.mark.parametrize(("name", "value"), [("OUTPUT_SIZE", 10), ("TIMEOUT", 0.0001)])
@pytest.mark.usefixtures("kustomize")
def test_a_program_has_limits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, value: float
) -> None:
    monkeypatch.setattr(renderers, name, value)
    result = linted(
        written(tmp_path, kustomization_yaml="namePrefix: a\nresources: [web.yaml]\n", web_yaml=WEB)
    )
    assert (unrendered(result), result.findings) == ([tmp_path.name], [])


@pytest.mark.usefixtures("kustomize")
def test_what_a_flux_cluster_deploys_belongs_together(tmp_path: Path) -> None:
    """With its namespace and variables. What is not known makes nothing missing, and is no error."""
    apps = flux(
        "apps", path="./apps", targetNamespace="shop", postBuild={"substitute": {"count": "2"}}
    )
    cluster = (
        flux("flux-system", path="./cluster")
        + apps
        + flux("edge", path="./edge", targetNamespace="shop")
    )
    folder = written(
        tmp_path,
        **{"cluster__flux-system__kustomization_yaml": "resources: [sync.yaml]\n"},
        **{"cluster__flux-system__sync_yaml": cluster},
        apps__web_yaml=WEB.replace("replicas: 1", "replicas: ${count}"),
        edge__kustomization_yaml="resources: [services.yaml]\n",
        edge__services_yaml=SERVICE % ("web", "web") + "---\n" + SERVICE % ("typo", "wbe"),
    )
    result = linted(folder)
    assert [str(f.object) for f in result.findings if f.rule.id == "AVL-SEL-001"] == [
        "Service shop/typo"
    ]
    assert places(result, folder, "AVL-WRK-002") == ["apps/web.yaml:6"]
    assert (result.objects, [entry for entry in result.skipped if entry.type == "release"]) == (
        6,
        [],
    )

    written(
        folder,
        cluster__other_yaml=flux(
            "other", path=".", sourceRef={"kind": "OCIRepository", "name": "a"}
        ),
    )
    assert places(linted(folder), folder, "AVL-SEL-001") == []
    written(folder, apps__web_yaml=WEB.replace("replicas: 1", "replicas: ${unknown}"))
    assert [f for f in linted(folder).findings if f.severity == "error"] == []


@pytest.mark.parametrize("tool", ["Flux", "Argo CD"])
def test_a_release_renders_its_local_chart_with_its_values(tmp_path: Path, tool: str) -> None:
    program("helm")
    chart = {"spec": {"chart": "./charts/web", "sourceRef": SOURCE}}
    release = flux(
        "web", "HelmRelease", chart=chart, targetNamespace="shop", values={"replicas": 2}
    )
    if tool == "Argo CD":
        source = {
            "repoURL": "https://git.example.com/a",
            "path": "charts/web",
            "helm": {"values": "replicas: 2"},
        }
        spec = json.dumps(
            {"project": "default", "source": source, "destination": {"namespace": "shop"}}
        )
        release = f"apiVersion: argoproj.io/v1alpha1\nkind: Application\nmetadata: {{name: web}}\nspec: {spec}\n"
    folder = written(
        tmp_path,
        cluster__web_yaml=release,
        charts__web__Chart_yaml=CHART,
        charts__web__values_yaml="replicas: 1\n",
        charts__web__templates__web_yaml=TEMPLATE,
    )
    found = {
        (f.rule.id, str(f.object)) for f in linted(folder).findings if f.field == "spec.replicas"
    }
    assert found == {("AVL-WRK-002", "Deployment shop/web")}


@pytest.mark.usefixtures("no_program_runs")
@pytest.mark.parametrize(
    ("fields", "is_linted"),
    [
        ("", True),
        ("patches: [{target: {kind: Service}, patch: '[]'}]", True),
        ("patches: [{target: {kind: Deployment}, patch: '[]'}]", False),
        ("patches: [{target: {name: web}, patch: '[]'}]", False),
        ("patches: [{path: patch.yaml}]", False),
        ("replicas: [{name: web, count: 3}]", False),
        ("components: ['https://git.example.com/a']", False),
    ],
)
def test_a_local_file_is_linted_without_rendering_unless_it_may_change(
    tmp_path: Path, fields: str, is_linted: bool
) -> None:
    """The chart may have the pods of a Service."""
    folder = written(
        tmp_path,
        prod__kustomization_yaml=f"namespace: shop\nresources: [../base]\nhelmCharts: [{{name: a}}]\n{fields}\n",
        base__kustomization_yaml="resources: [web.yaml, service.yaml]\n",
        base__web_yaml=WEB,
        base__service_yaml=SERVICE % ("web", "webb"),
        **({"prod__patch_yaml": PATCH % 3} if "patch.yaml" in fields else {}),
    )
    result = linted(folder)
    errors = [(f.rule.id, str(f.object)) for f in result.findings if f.severity == "error"]
    assert errors == [("AVL-WRK-001", "Deployment shop/web")] * is_linted
    assert unrendered(result) == ["prod"]


@pytest.mark.parametrize(("value", "is_refused"), [('""', False), ("Not_Valid", True)])
def test_an_empty_default_value_proves_no_fault(
    tmp_path: Path, value: str, is_refused: bool
) -> None:
    program("helm")
    template = WEB.replace("- name: web", "- name: {{ .Values.name | quote }}")
    folder = written(
        tmp_path, Chart_yaml=CHART, values_yaml=f"name: {value}\n", templates__web_yaml=template
    )
    result = linted(folder)
    assert bool(places(result, folder, "LNT-002")) == is_refused
    assert any(entry.reason == NEEDS_VALUE for entry in result.skipped) != is_refused


def test_a_chart_that_needs_a_value_gets_those_of_its_first_test(tmp_path: Path) -> None:
    program("helm")
    template = TEMPLATE.replace(".Values.replicas", 'required "set it" .Values.replicas')
    folder = written(tmp_path, Chart_yaml=CHART, templates__web_yaml=template)
    assert unrendered(linted(folder)) == [folder.name]
    written(folder, **{"ci__a-values_yaml": "replicas: 1\n", "ci__b-values_yaml": "replicas: 2\n"})
    assert places(linted(folder), folder, "AVL-WRK-001") == ["templates/web.yaml:7"]


def test_a_base_of_many_overlays_is_parsed_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    base, texts = "resources: [web.yaml]\n", list[str]()
    overlays = {f"{name}/kustomization.yaml": "resources: [../base]\n" for name in "abc"}
    for name, text in {"base/kustomization.yaml": base, "base/web.yaml": WEB, **overlays}.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)

    def counted(text: str) -> Any:
        texts.append(text)
        return unchecked_events(text)

    monkeypatch.setattr(tree, "unchecked_events", counted)
    assert files.read([tmp_path]).texts
    assert texts.count(base) == 1


def test_a_link_that_changes_between_two_runs_is_followed_again(tmp_path: Path) -> None:
    for name in ("a", "b"):
        (tmp_path / f"{name}.yaml").write_text(WEB)
    (tmp_path / "kustomization.yaml").write_text("resources: [link.yaml]\n")
    for name in ("a", "b"):
        (tmp_path / "link.yaml").unlink(missing_ok=True)
        (tmp_path / "link.yaml").symlink_to(f"{name}.yaml")
        alone = [Path(text.path).stem for text in files.read([tmp_path]).texts if not text.group]
        assert alone == [{"a": "b", "b": "a"}[name]]
