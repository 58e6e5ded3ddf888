"""Reading the objects and the metadata of a manifest backup."""

import gzip
import io
import json
import sys
import tarfile
from hashlib import sha256
from pathlib import Path

import pytest

from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.experiments.backups.manifests import backup

TIME = "2026-01-01T00:00:00+00:00"
KUBECTL_OUTPUT = b"""apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}}
"""


def config_map(**metadata):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"k": "v"}}


MANIFEST = json.dumps(config_map(name="a", namespace="n"))


def write_metadata(folder, **fields):
    """Writes ``metadata.json`` as `k8sha backup manifests` does."""
    defaults = {
        "kind": backup.KIND,
        "cluster": {"uid": "u"},
        "started": TIME,
        "completed": TIME,
        "counts": {},
        "files": {},
    }
    (folder / "metadata.json").write_text(json.dumps(defaults | fields))


def object_names(path):
    return [str(key) for key in sorted(backup.read(path).objects)]


def read_error(path):
    with pytest.raises(FileProblems) as caught:
        backup.read(path)
    return caught.value


@pytest.mark.parametrize(
    "content", [KUBECTL_OUTPUT, gzip.compress(KUBECTL_OUTPUT)], ids=["plain", "gzip"]
)
class TestOutputOfKubectl:
    def test_it_is_read_from_a_file(self, tmp_path, content):
        path = tmp_path / "backup"
        path.write_bytes(content)

        assert object_names(path) == ["Service shop/web"]

    def test_it_is_read_from_standard_input(self, monkeypatch, content):
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(content)))

        assert object_names(Path("-")) == ["Service shop/web"]


def test_the_objects_of_all_documents_and_lists_are_read(tmp_path):
    second = json.dumps(config_map(name="b", namespace="n"))
    (tmp_path / "documents.yml").write_text(f"---\n{MANIFEST}\n---\n---\n{second}\n")
    typed_list = {"apiVersion": "v1", "kind": "ConfigMapList", "items": [config_map(name="c")]}
    (tmp_path / "list.json").write_text(json.dumps(typed_list))

    assert object_names(tmp_path) == ["ConfigMap c", "ConfigMap n/a", "ConfigMap n/b"]


def test_a_numeric_key_becomes_a_string_as_in_the_api(tmp_path):
    text = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {8080: x, b: z}}"
    (tmp_path / "a.yaml").write_text(text)

    (obj,) = backup.read(tmp_path).objects.values()

    assert obj["data"] == {"8080": "x", "b": "z"}


def test_all_problems_of_a_backup_are_reported_at_once(tmp_path):
    files = {
        "twice.yaml": "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\ntype: a\ntype: b\n",
        "twice.json": '{"apiVersion":"v1","kind":"Secret","metadata":{"name":"t"},"type":1,"type":2}',
        "broken.yaml": "a: [\n",
        "several.yaml": f"{MANIFEST}\n---\n{MANIFEST}\n---\nkind: Pod\n",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    write_metadata(tmp_path, files={"gone.json": "0", "twice.json": "1"}, counts={"Secret": 3})

    message = str(read_error(tmp_path))

    assert "twice.yaml:5: type: this key is given twice" in message
    assert "twice.json: type: this key is given twice" in message
    assert "broken.yaml" in message
    assert "several.yaml: ConfigMap n/a: is a duplicate" in message
    assert "several.yaml: apiVersion: is missing" in message
    assert "gone.json: is listed in metadata.json, but is missing" in message
    assert "twice.json: does not match metadata.json" in message
    assert "metadata.json: counts.Secret: is 3, but 2 were found" in message


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("{kind: List, items: 5}", "items: a list is expected, not int"),
        ("{apiVersion: v1, kind: Pod, metadata: x}", "metadata.name: is missing"),
        (
            "{apiVersion: v1, kind: Pod, metadata: {name: a, namespace: 123}}",
            "metadata.namespace: a text is expected",
        ),
        (
            "{apiVersion: v1, kind: Pod, metadata: {name: a, labels: [x]}}",
            "metadata.labels: a mapping is expected",
        ),
        (
            "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: x}",
            "spec: a mapping is expected, not str",
        ),
        (
            "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {volumes: [5]}}",
            "Pod a: is not a valid Pod",
        ),
    ],
    ids=["items", "metadata", "namespace", "labels", "spec", "volumes"],
)
def test_a_field_of_the_wrong_type_is_reported_with_its_file(tmp_path, text, expected):
    """The valid object is there because sorting both must not raise a TypeError."""
    (tmp_path / "a.yaml").write_text(f"{MANIFEST}\n---\n{text}\n")

    assert f"a.yaml: {expected}" in str(read_error(tmp_path))


@pytest.mark.parametrize(
    ("name", "text"),
    [("all.yaml", ""), ("metadata.json", '{"date": "yesterday"}')],
    ids=["empty-file", "only-metadata"],
)
def test_a_backup_without_objects_is_refused(tmp_path, name, text):
    (tmp_path / name).write_text(text)

    message = str(read_error(tmp_path))

    assert f"{tmp_path.name}: is an empty backup: its files hold no object" in message


class TestMetadata:
    @pytest.fixture
    def folder(self, tmp_path):
        """A backup with one ConfigMap, and no metadata yet."""
        folder = tmp_path / "backup"
        folder.mkdir()
        (folder / "a.json").write_text(MANIFEST)
        return folder

    def test_it_identifies_the_cluster(self, folder):
        write_metadata(folder, cluster={"uid": "1234"}, counts={"ConfigMap": 1})

        assert backup.read(folder).about["cluster"]["uid"] == "1234"

    def test_each_invalid_field_is_reported(self, folder):
        write_metadata(folder, started="yesterday", cluster="prod", files=12)

        problems = read_error(folder).problems

        assert {problem.field for problem in problems} == {"started", "cluster", "files"}

    def test_a_backup_that_never_completed_is_refused(self, folder):
        (folder / "metadata.json").write_text(json.dumps({"kind": backup.KIND, "started": TIME}))

        assert "this backup was interrupted" in str(read_error(folder))

    def test_the_metadata_of_another_tool_is_ignored(self, folder):
        metadata = {"cluster": "prod", "files": 12, "date": "yesterday"}
        (folder / "metadata.json").write_text(json.dumps(metadata))

        assert backup.read(folder).about == {}

    @pytest.mark.parametrize("top_folder", ["backup", "."])
    def test_it_is_found_in_a_tar_with_or_without_a_top_folder(self, folder, tmp_path, top_folder):
        digest = sha256(MANIFEST.encode()).hexdigest()
        write_metadata(folder, files={"a.json": digest}, counts={"ConfigMap": 1})
        with tarfile.open(tmp_path / "backup.tgz", "w:gz") as tar:
            tar.add(folder, top_folder)

        stored = backup.read(tmp_path / "backup.tgz")

        assert list(stored.digests) == ["a.json", "metadata.json"]
        assert stored.about["counts"] == {"ConfigMap": 1}
