"""The lint gate on pull requests that change how a repository renders, with the real helm and kustomize."""

from __future__ import annotations

import json
import os
import shutil
import tarfile
from pathlib import Path

import pytest

from pytest_k8sha.core.runtime import processes
from tests.third_party import program
from tests.unit.cli.test_lint_gate import BROKEN, commit, folder, k8sha, linted  # noqa: F401 - a fixture

WEB = """apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - name: web
        image: web:1.0
"""
CHART = "apiVersion: v2\nname: shop\nversion: 1.0.0\n"
VALUES = "replicas: 2\nimage: {tag: '1.0'}\nexistingSecret: ''\n"
TEMPLATE = WEB.replace(": 2", ": {{ .Values.replicas }}").replace("1.0", "{{ .Values.image.tag }}")
SETTINGS = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\ndata:\n  entry: %s\n"
PATCH = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: %s}\nspec: {replicas: 3}\n"
REQUIRED = SETTINGS % '{{ required "set the host: a name" .Values.host | quote }}'
SCHEMA = {"type": "object", "properties": {"replicas": {"type": "integer", "minimum": 1}}}
REMOTE = "https://127.0.0.1:1/never-contacted"
EXTRA = "chart/templates/extra.yaml"


def dependency(repository):
    return CHART + f"dependencies: [{{name: cache, version: 1.0.0, repository: '{repository}'}}]\n"


def release(version, kind, **spec):
    metadata = "{name: shop, namespace: shop}"
    return f"apiVersion: {version}\nkind: {kind}\nmetadata: {metadata}\nspec: {json.dumps(spec)}\n"


def helm_release(values, **chart):
    chart = {
        "spec": {
            "chart": "./chart",
            "sourceRef": {"kind": "GitRepository", "name": "flux-system"},
            **chart,
        }
    }
    return release(
        "helm.toolkit.fluxcd.io/v2", "HelmRelease", interval="5m", chart=chart, values=values
    )


def flux_kustomization(path, **spec):
    spec |= {
        "interval": "5m",
        "prune": True,
        "sourceRef": {"kind": "GitRepository", "name": "flux-system"},
    }
    return release("kustomize.toolkit.fluxcd.io/v1", "Kustomization", path=path, **spec)


def application(path, **source):
    spec = {"project": "default", "destination": {"namespace": "shop"}}
    return release(
        "argoproj.io/v1alpha1",
        "Application",
        source={"repoURL": REMOTE, "path": path, **source},
        **spec,
    )


# The plain manifest is always checked, so no case fails merely because nothing was.
PLAIN = {"plain/web.yaml": WEB}
CHART_FILES = {
    "chart/Chart.yaml": CHART,
    "chart/values.yaml": VALUES,
    "chart/templates/web.yaml": TEMPLATE,
}
OVERLAY_FILES = {
    "base/kustomization.yaml": "resources: [web.yaml]\n",
    "base/web.yaml": WEB,
    "prod/kustomization.yaml": "resources: [../base]\npatches: [{path: replicas.yaml}]\n",
    "prod/replicas.yaml": PATCH % "web",
}
CACHE = {
    "cache/Chart.yaml": CHART.replace("shop", "cache"),
    "chart/Chart.yaml": dependency("file://../cache"),
}
WITH_SCHEMA = {"chart/values.schema.json": json.dumps(SCHEMA)}
WITH_REQUIRED = {"chart/templates/host.yaml": REQUIRED.replace("settings", "host")}


def chart(change, before=None):
    return "helm", PLAIN | CHART_FILES | (before or {}), change


def overlay(change, before=None):
    return "kustomize", PLAIN | OVERLAY_FILES | (before or {}), change


def prod(text):
    """Removes the patch too, which would be an invalid manifest once nothing includes it."""
    return {"prod/kustomization.yaml": text + "\n", "prod/replicas.yaml": None}


BREAKING = {
    "template syntax": chart({EXTRA: SETTINGS % "{{ .Values.replicas }"}),
    "unknown function": chart({EXTRA: SETTINGS % "{{ .Values.replicas | qoute }}"}),
    "undefined template": chart({EXTRA: SETTINGS % '{{ include "shop.name" . }}'}),
    "nil pointer": chart({EXTRA: SETTINGS % "{{ .Values.database.host }}"}),
    "branch that a value turns off": chart(
        {
            EXTRA: "{{ if not .Values.existingSecret }}{{ .Values.a.b }}{{ else }}{{ .Values.existingSecret }}{{ end }}"
        }
    ),
    "invalid values.yaml": chart({"chart/values.yaml": "replicas: [2\n"}),
    "values against the schema": chart(
        {"chart/values.yaml": VALUES.replace("2", "0")}, WITH_SCHEMA
    ),
    "invalid schema": chart({"chart/values.schema.json": "{"}),
    "invalid YAML output": chart({EXTRA: SETTINGS % "a: {{ .Values.replicas }}: b"}),
    "Chart.yaml without version": chart({"chart/Chart.yaml": "apiVersion: v2\nname: shop\n"}),
    "Chart.yaml that is not YAML": chart({"chart/Chart.yaml": CHART + "keywords: [\n"}),
    "missing local dependency": chart({"chart/Chart.yaml": dependency("file://../gone")}),
    "missing subchart": chart({"chart/Chart.yaml": dependency("")}),
    "broken local dependency": chart(
        {"cache/templates/a.yaml": SETTINGS % "{{ .Values.a.b }}"}, CACHE
    ),
    "syntax beside a remote dependency": chart(
        {EXTRA: "{{ if }}"}, {"chart/Chart.yaml": dependency(REMOTE)}
    ),
    "syntax beside a required value": chart({EXTRA: "{{ end }}"}, WITH_REQUIRED),
    "nil pointer beside a required value": chart(
        {EXTRA: SETTINGS % "{{ .Values.a.b }}"}, WITH_REQUIRED
    ),
    "HelmRelease with a wrong type": chart(
        {"cluster/shop.yaml": helm_release({"image": "web"})},
        {"cluster/shop.yaml": helm_release({})},
    ),
    "HelmRelease without a required value": chart(
        {EXTRA: REQUIRED}, {"cluster/shop.yaml": helm_release({})}
    ),
    "HelmRelease against the schema": chart(
        {"cluster/shop.yaml": helm_release({"replicas": 0})}, WITH_SCHEMA
    ),
    "Application without its values file": chart(
        {"cluster/shop.yaml": application("chart", helm={"valueFiles": ["gone.yaml"]})}
    ),
    "patch without target": overlay({"prod/replicas.yaml": PATCH % "wbe"}),
    "patch that is not YAML": overlay({"prod/replicas.yaml": "spec: [\n"}),
    "JSON patch of a missing field": overlay(
        prod(
            "resources: [../base]\npatches: [{target: {name: web}, patch: '[{op: remove, path: /spec/paused}]'}]"
        )
    ),
    "missing resource file": overlay({"base/web.yaml": None}),
    "base without kustomization": overlay({"base/kustomization.yaml": None}),
    "misspelt field": overlay(prod("resources: [../base]\nnamePrefx: a-")),
    "resources that are no list": overlay(prod("resources: ../base")),
    "empty kustomization": overlay({"prod/kustomization.yaml": "", "prod/replicas.yaml": None}),
    "duplicate resource": overlay(
        {"base/kustomization.yaml": "resources: [web.yaml, b.yaml]\n", "base/b.yaml": WEB}
    ),
    "duplicate in a plain list": overlay(
        {"plain/kustomization.yaml": "resources: [web.yaml, ./web.yaml]\n"}
    ),
    "cycle": overlay({"base/kustomization.yaml": "resources: [web.yaml, ../prod]\n"}),
    "missing generator file": overlay(
        {
            "base/kustomization.yaml": "resources: [web.yaml]\nconfigMapGenerator: [{name: a, files: [a.conf]}]\n"
        }
    ),
    "Flux patch without target": overlay(
        {"cluster/shop.yaml": flux_kustomization("./prod", patches=[{"patch": PATCH % "wbe"}])}
    ),
}

NOT_CHECKED = {
    "remote dependency": chart({"chart/Chart.yaml": dependency(REMOTE)}),
    "dependency in a submodule": chart(
        {
            "chart/Chart.yaml": dependency("file://../vendor/cache"),
            ".gitmodules": "[submodule]\n path = vendor\n",
        }
    ),
    "required value": chart({EXTRA: REQUIRED}),
    "required list": chart(
        {EXTRA: SETTINGS % '"{{ range required "set it" .Values.hosts }}{{ . }}{{ end }}"'}
    ),
    "fail without a value": chart(
        {EXTRA: '{{ if not .Values.host }}{{ fail "set the host" }}{{ end }}'}
    ),
    "empty tag": chart({"chart/values.yaml": VALUES.replace("1.0", "")}),
    "null password": chart(
        {"chart/values.yaml": VALUES + "key:\n", EXTRA: SETTINGS % "{{ b64enc .Values.key }}"}
    ),
    "remote base": overlay(prod(f"resources: [../base, '{REMOTE}']")),
    "generator file that Git ignores": overlay(
        {
            ".gitignore": "*.env\n",
            "base/kustomization.yaml": "secretGenerator: [{name: a, envs: [a.env]}]\n",
        }
    ),
    "values file that a plugin decrypts": chart(
        {
            "cluster/shop.yaml": application(
                "chart", helm={"valueFiles": ["secrets://values.enc.yaml"]}
            )
        }
    ),
}

HEALTHY = {
    "local dependency": chart(CACHE),
    "dependency that needs its parent": chart(
        CACHE
        | {
            "cache/values.yaml": "{}",
            "cache/templates/a.yaml": SETTINGS % "{{ .Values.global.domain }}",
            "chart/values.yaml": VALUES + "global: {domain: shop}\n",
        }
    ),
    "values for each environment": chart(
        {
            EXTRA: SETTINGS % "{{ .Values.database.host }}",
            "chart/values-prod.yaml": "database: {host: db}\n",
        }
    ),
    "schema that demands a value": chart(
        {
            "chart/values.schema.json": json.dumps(
                {
                    "required": ["host"],
                    "properties": {"existingSecret": {"type": "string", "minLength": 1}},
                }
            )
        }
    ),
    "schema with a remote part": chart({"chart/values.schema.json": json.dumps({"$ref": REMOTE})}),
    "another version of Kubernetes": chart(
        {"chart/Chart.yaml": CHART + "kubeVersion: '<1.10.0'\n"}
    ),
    "HelmRelease with the required value": chart(
        {EXTRA: REQUIRED, "cluster/shop.yaml": helm_release({"host": "a"})}
    ),
    "optional values file": chart(
        {
            "cluster/shop.yaml": helm_release(
                {}, valuesFiles=["chart/gone.yaml"], ignoreMissingValuesFiles=True
            )
        }
    ),
    "folder of an Application with a repeated object": overlay(
        {"plain/again.yaml": WEB, "cluster/shop.yaml": application("plain")}
    ),
}

UNDECIDED = {
    "nil pointer behind fail": chart(
        {EXTRA: SETTINGS % "{{ .Values.a.b }}"},
        {
            "chart/templates/host.yaml": '{{ if not .Values.host }}{{ fail "set the host" }}{{ end }}'
        },
    ),
    "object of the cluster": chart(
        {EXTRA: SETTINGS % '{{ (lookup "v1" "Secret" "shop" "db").data.key }}'}
    ),
    "placeholder in Chart.yaml": chart({"chart/Chart.yaml": CHART.replace("1.0.0", "${VERSION}")}),
    "template in a kustomization": overlay(
        {"prod/replicas.yaml": "{{ range .Patches }}\n" + PATCH % "web"}
    ),
}


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        if text is None:
            Path(name).unlink()
        else:
            Path(name).write_text(text)


def needs(tool):
    if not shutil.which(tool):
        program("kubectl" if tool == "kustomize" else tool)


def pull_request(tool, before, change):
    """Commits a repository that passes the gate, and changes it. Returns the options of the three forms of the gate."""
    needs(tool)
    write(before)
    Path("../baseline.json").write_text(json.dumps(linted(".", *BROKEN)))
    commit()
    write(change)
    return BROKEN, (*BROKEN, "--since", "HEAD"), (*BROKEN, "--baseline", "../baseline.json")


def cases(table, quick):
    """Each case runs a program many times, so only some belong to the quick tests."""
    return [
        pytest.param(case, id=name, marks=() if name in quick else pytest.mark.slow)
        for name, case in table.items()
    ]


def unrendered(result):
    return [
        entry["name"] for entry in result["skipped"] if entry["type"] in {"chart", "kustomization"}
    ]


@pytest.mark.parametrize("case", cases(BREAKING, quick={"template syntax", "patch without target"}))
def test_a_pull_request_that_breaks_rendering_fails(case):
    """With and without an earlier result. Once it is merged, it is no longer new."""
    for options in pull_request(*case):
        result = linted(".", *options, code=1)
        assert {finding["rule"] for finding in result["findings"] if finding["broken"]} & {
            "LNT-001",
            "LNT-121",
        }

    commit()
    k8sha("lint", ".", *BROKEN, "--since", "HEAD")


@pytest.mark.parametrize("case", cases(NOT_CHECKED, quick={"required value"}))
def test_what_needs_the_network_or_a_value_is_not_checked(case):
    for options in pull_request(*case):
        assert unrendered(linted(".", *options))


@pytest.mark.parametrize("case", cases(HEALTHY, quick=()))
def test_a_repository_that_can_be_deployed_passes(case):
    for options in pull_request(*case):
        assert "chart" not in unrendered(linted(".", *options))


@pytest.mark.parametrize("case", cases(UNDECIDED, quick=()))
def test_a_failure_that_a_value_may_explain_is_broken_only_if_it_is_new(case):
    alone, since, baseline = pull_request(*case)
    assert unrendered(linted(".", *alone))
    k8sha("lint", ".", *since, code=1)
    k8sha("lint", ".", *baseline, code=1)

    commit()
    k8sha("lint", ".", *since)


def test_a_refusal_is_at_its_template_and_quotes_no_value():
    needs("helm")
    write(CHART_FILES | {EXTRA: SETTINGS % '{{ include "hunter2" . }}'})
    result = linted(".", code=1)
    assert [(finding["path"], finding["line"]) for finding in result["findings"]] == [(EXTRA, 5)]
    assert "hunter2" not in json.dumps(result)


@pytest.mark.slow
def test_a_packaged_subchart_may_require_a_value_or_have_a_remote_schema():
    needs("helm")
    write(PLAIN | CHART_FILES | WITH_SCHEMA | {"chart/Chart.yaml": dependency(REMOTE)})
    write(
        {
            "../cache/Chart.yaml": CHART.replace("shop", "cache"),
            "../cache/templates/a.yaml": REQUIRED,
        }
    )
    write({"../cache/values.schema.json": json.dumps({"$ref": REMOTE})})
    Path("chart/charts").mkdir()
    with tarfile.open("chart/charts/cache-1.0.0.tgz", "w:gz") as archive:
        archive.add("../cache", "cache")
    assert unrendered(linted(".", *BROKEN)) == ["chart"]

    write({"chart/values.yaml": VALUES + "cache: {host: a}\n"})
    assert unrendered(linted(".", *BROKEN)) == []


@pytest.mark.parametrize("files", [CHART_FILES, OVERLAY_FILES], ids=["helm", "kustomize"])
@pytest.mark.parametrize(
    "script", [None, "exit 1", "kill -9 $$"], ids=["missing", "refuses everything", "killed"]
)
def test_a_gate_without_a_working_program_is_not_green_and_blames_no_file(
    files, script, tmp_path, monkeypatch
):
    """Unless something else was checked. GitHub must not take the empty SARIF log for a clean result."""
    for name in ("helm", "kustomize") if script else ():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", os.fspath(tmp_path))

    write(files)
    assert linted(".", *BROKEN, code=5)["findings"] == []
    log = json.loads(k8sha("lint", ".", *BROKEN, "--format", "sarif", code=5))
    assert not log["runs"][0]["invocations"][0]["executionSuccessful"]

    write(PLAIN)
    assert unrendered(linted(".", *BROKEN))


@pytest.mark.parametrize(
    "files",
    [
        {"README.md": "# Shop\n"},
        {"playbook.yaml": "tasks:\n  {{ tasks }}: [\n"},
        {"Chart.yaml": CHART + "type: library\n"},
        {"testdata/web.yaml": WEB},
    ],
    ids=["no YAML", "template of another program", "library chart", "test data"],
)
def test_a_repository_with_nothing_to_check_passes(files):
    write(files)
    k8sha("lint", ".", *BROKEN)


def test_a_repository_with_only_templates_of_manifests_is_not_green():
    write({"web.yaml.j2": TEMPLATE})
    k8sha("lint", ".", *BROKEN, code=5)


@pytest.mark.slow
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_from_windows_make_a_chart_broken_only_if_helm_cannot_read_them(encoding):
    """Helm 4.2 refuses a values.yaml in UTF-16."""
    needs("helm")
    write(PLAIN | CHART_FILES)
    Path("chart/values.yaml").write_text(VALUES, encoding, newline="\r\n")
    if processes.run(["helm", "template", "chart"], timeout=60, check=False).code:
        assert "LNT-121" in {
            finding["rule"] for finding in linted(".", *BROKEN, code=1)["findings"]
        }
        values_encoding = "utf-8"
    else:
        values_encoding = encoding

    Path("chart/Chart.yaml").write_text(
        CHART + "kubeVersion: '<1.10.0'\n", encoding, newline="\r\n"
    )
    Path("chart/values.yaml").write_text(VALUES.replace("1.0", ""), values_encoding, newline="\r\n")
    assert unrendered(linted(".", *BROKEN)) == ["chart"]


def test_a_failure_in_the_baseline_of_an_earlier_release_is_not_new():
    """Those releases listed it as not checked."""
    needs("helm")
    write(CHART_FILES | {EXTRA: "{{ end }}"})
    entry = {
        "type": "chart",
        "name": "chart",
        "path": "chart",
        "reason": "helm failed; run `helm template chart`",
    }
    for skipped, code in (([entry], 0), ([], 1)):
        Path("../baseline.json").write_text(json.dumps({"findings": [], "skipped": skipped}))
        k8sha("lint", ".", *BROKEN, "--baseline", "../baseline.json", code=code)
