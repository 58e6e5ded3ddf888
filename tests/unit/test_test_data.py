"""ci/test-data, run against a source of its own in a folder, and its table."""

import re
import runpy
from pathlib import Path

import pytest
import yaml

from tests import third_party
from tests.unit.lint.test_federation import FIELDS

ROOT = Path(__file__).parents[2]
SCRIPT = runpy.run_path(str(ROOT / "ci/test-data"))

CRD = """apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: things.example.com
spec:
  names: {kind: KIND}
  conversion: {strategy: Webhook, webhook: {conversionReviewVersions: [v1]}}
  versions:
  - schema:
      openAPIV3Schema:
        description: A thing.
        properties:
          description: {type: string, description: Its text., enum: ["on", "1.10"]}
"""
FILES = {
    "crds/apple.yaml": CRD.replace("KIND", "Apple"),
    "crds/all.yaml": f"kind: Namespace\n---\n{CRD.replace('KIND', 'Pear')}---\n{CRD.replace('KIND', 'Plum')}",
    "chart/templates/fig.yaml": CRD.replace("KIND", "Fig").replace(
        "spec:", "  labels:\n    {{ include . }}\nspec:"
    ),
    "yamls.go": f"const (\n\tLime_yaml = `---\n{CRD.replace('KIND', 'Lime')}`\n)\n",
    "examples/a.yaml": "# unchanged\r\na: 1",
    "examples/more/b.yaml": "b: 2\n",
    "examples/index.yaml": "tests:\n- input: more/b.yaml\n",
    "examples/outside.yaml": "input: ../../abc/error.html\n",
    "error.html": "<html>Sign in to the proxy</html>",
}
TABLE = """
[[source]]
target = "crds/fruit.yaml"
repository = "farm/orchard"
commit = "abc"
paths = ["crds/{apple,all}.yaml", "chart/templates/fig.yaml", "yamls.go"]
kinds = "Apple Pear Fig Lime"

[[source]]
target = "samples/v1"
repository = "farm/orchard"
commit = "abc"
paths = ["examples/{a,more/b}.yaml"]
"""


@pytest.fixture
def download(tmp_path):
    for name, text in FILES.items():
        path = tmp_path / "source/farm/orchard/abc" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(text.encode())

    def run(table):
        (tmp_path / "table.toml").write_text(table)
        options = [
            "--base-url",
            (tmp_path / "source").as_uri(),
            "--table",
            str(tmp_path / "table.toml"),
        ]
        return SCRIPT["main"]([*options, str(tmp_path / "data")])

    return run


def contents(folder):
    return {
        str(path.relative_to(folder)): path.read_bytes()
        for path in folder.rglob("*")
        if path.is_file()
    }


def test_the_chosen_crds_are_joined_and_examples_are_copied(download, tmp_path):
    """Descriptions and conversion webhooks are removed. A second run replaces what the first one wrote."""
    assert download(TABLE.replace("a,more/b", "a,a")) == download(TABLE) == 0
    files = contents(tmp_path / "data")
    crds = list(yaml.safe_load_all(files.pop("crds/fruit.yaml")))
    assert [crd["spec"].pop("names")["kind"] for crd in crds] == ["Apple", "Pear", "Fig", "Lime"]
    schema = {"properties": {"description": {"type": "string", "enum": ["on", "1.10"]}}}
    spec = {
        "conversion": {"strategy": "None"},
        "versions": [{"schema": {"openAPIV3Schema": schema}}],
    }
    assert [(crd["metadata"], crd["spec"]) for crd in crds] == [
        ({"name": "things.example.com"}, spec)
    ] * 4
    assert files == {
        "samples/v1/a.yaml": b"# unchanged\r\na: 1",
        "samples/v1/more/b.yaml": b"b: 2\n",
    }


@pytest.mark.parametrize(
    ("old", "new"),
    [("apple,", "absent,"), ("Pear", "Peach"), ("yamls.go", "error.html"), ("more/b", "absent")],
)
def test_an_incomplete_download_fails_and_replaces_nothing(download, tmp_path, old, new):
    assert download(TABLE) == 0
    before = contents(tmp_path / "data")
    assert download(TABLE.replace(old, new)) == 1
    assert contents(tmp_path / "data") == before


def test_the_files_that_an_index_names_are_downloaded(download, tmp_path):
    assert download(TABLE.replace("{a,more/b}", "index") + 'follow = "input"') == 0
    assert set(contents(tmp_path / "data/samples/v1")) == {"index.yaml", "more/b.yaml"}


def test_an_index_cannot_name_a_file_outside_its_repository(download):
    assert download(TABLE.replace("{a,more/b}", "outside") + 'follow = "input"') == 1


def test_each_source_is_pinned_to_a_commit():
    assert [
        s["repository"]
        for s in third_party.SOURCES
        if not re.fullmatch("[0-9a-f]{40}", s["commit"])
    ] == []


def test_the_table_has_every_file_that_tests_name():
    """`third_party.data` checks the names that are computed while a test runs."""
    text = "".join(
        path.read_text() for path in (ROOT / "tests").rglob("*.py") if path != Path(__file__)
    )
    systems = re.findall(r'(?:\b(?:install|real)_crds\(|\b_install\(rig, )"([\w-]+)"', text)
    names = {f"crds/{name.replace('_', '-')}.yaml" for name in (*systems, *FIELDS)}
    names |= {*re.findall(r'(?<![\w_])data\("([^"]+)"\)', text), "chaos-mesh/v1", "chaos-mesh/v2"}
    names = {name for name in names if not name.startswith(third_party.NOT_PUBLISHED)}
    assert len(names) > 20
    assert [name for name in sorted(names) if not third_party.is_downloaded(name)] == []
    with pytest.raises(AssertionError):
        third_party.data("crds/unlisted.yaml")
