"""Manifest backups: what is read, what is refused, and what counts as equal."""

from __future__ import annotations

import copy
import gzip
import io
import json
import os
import sys
import tarfile
import zipfile
from hashlib import sha256
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.disaster_recovery.backup.manifests import archive, backup, completeness
from pytest_k8sha.disaster_recovery.backup.manifests.backup import Key
from pytest_k8sha.disaster_recovery.backup.manifests.completeness import Class
from pytest_k8sha.disaster_recovery.backup.plan import ManifestsPlan
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.suites.restore import manifests
from tests import closed

CONFIG = {
    "apiVersion": "v1",
    "kind": "ConfigMap",
    "metadata": {"name": "a", "namespace": "n"},
    "data": {"k": "v"},
}


def tar_with(path: Path, member: tarfile.TarInfo, content: bytes = b"") -> Path:
    with tarfile.open(path, "w:gz") as tar:
        good = tarfile.TarInfo("good.yaml")
        good.size = len(json.dumps(CONFIG))
        tar.addfile(good, io.BytesIO(json.dumps(CONFIG).encode()))
        member.size = len(content)
        tar.addfile(member, io.BytesIO(content))
    return path


def named(name: str, kind: bytes = tarfile.REGTYPE, target: str = "") -> tarfile.TarInfo:
    info = tarfile.TarInfo(name)
    info.type, info.linkname = kind, target
    return info


@pytest.mark.parametrize(
    ("member", "says"),
    [
        (named("../evil.yaml"), "points outside the archive"),
        (named("a/../../evil.yaml"), "points outside the archive"),
        (named("/etc/evil.yaml"), "points outside the archive"),
        (named("..\\evil.yaml"), "points outside the archive"),
        (named("link.yaml", tarfile.SYMTYPE, "/etc/passwd"), "is a link or a device"),
        (named("hard.yaml", tarfile.LNKTYPE, "good.yaml"), "is a link or a device"),
        (named("pipe.yaml", tarfile.FIFOTYPE), "is a link or a device"),
    ],
)
def test_a_tar_that_leads_elsewhere_is_refused(
    tmp_path: Path, member: tarfile.TarInfo, says: str
) -> None:
    """Names that lead out, links and devices: the whole backup is refused, and nothing is unpacked."""
    path = tar_with(tmp_path / "backup.tar.gz", member)
    with pytest.raises(FileProblems, match=says):
        archive.files(path)
    assert sorted(tmp_path.iterdir()) == [path]


def test_a_zip_that_leads_elsewhere_is_refused(tmp_path: Path) -> None:
    """The same of a zip, whose links are files with another mode."""
    path = tmp_path / "backup.zip"
    link = zipfile.ZipInfo("link.yaml")
    link.external_attr = 0o120777 << 16
    with zipfile.ZipFile(path, "w") as made:
        made.writestr("../evil.yaml", "a: b")
        made.writestr(link, "/etc/passwd")
    with pytest.raises(FileProblems) as refused:
        archive.files(path)
    assert [p.message.split(";")[0] for p in refused.value.problems] == [
        "points outside the archive",
        "is a link or a device",
    ]


def test_a_folder_with_a_link_is_refused(tmp_path: Path) -> None:
    """A link in a folder may lead to what the backup does not hold."""
    (tmp_path / "b").mkdir()
    (tmp_path / "b" / "link.yaml").symlink_to("/etc/passwd")
    with pytest.raises(FileProblems, match="symbolic link"):
        archive.files(tmp_path / "b")


def test_an_empty_or_broken_backup_is_refused(tmp_path: Path) -> None:
    """Nothing is no backup: an empty folder, an empty file, half an archive."""
    (tmp_path / "folder").mkdir()
    (tmp_path / "file").touch()
    whole = tar_with(tmp_path / "whole.tgz", named("b.yaml"), b"x" * 100_000).read_bytes()
    (tmp_path / "half.tgz").write_bytes(whole[: len(whole) // 2])
    for name, says in (
        ("folder", "empty backup"),
        ("file", "cannot be read"),
        ("half.tgz", "cannot be read"),
    ):
        with pytest.raises(FileProblems, match=says):
            archive.files(tmp_path / name)


@pytest.mark.parametrize("packed", [False, True])
@pytest.mark.parametrize("piped", [False, True])
def test_one_file_is_a_backup(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, packed: bool, piped: bool
) -> None:
    """As `kubectl get -o yaml` writes it and most people keep it, also compressed, and from the standard input."""
    item = b"{apiVersion: v1, kind: Service, metadata: {name: till, namespace: shop}}"
    text = b"apiVersion: v1\nkind: List\nitems:\n- " + item
    path = tmp_path / "backup"
    path.write_bytes(gzip.compress(text) if packed else text)
    if piped:
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(path.read_bytes())))
    (key,) = backup.read(Path("-") if piped else path).objects
    assert (key.name, key.namespace) == ("till", "shop")


def test_a_locked_or_damaged_archive_is_refused(tmp_path: Path) -> None:
    """A zip with a password and a damaged xz: the reader of each has errors of its own, and the path is told."""
    locked = tmp_path / "locked.zip"
    with zipfile.ZipFile(locked, "w") as made:
        made.writestr("a.yaml", "a: b")
    content = bytearray(locked.read_bytes())
    content[content.index(b"PK\x01\x02") + 8] |= 1  # the flag of the directory that says so
    locked.write_bytes(content)
    damaged = tmp_path / "damaged.tar.xz"
    with tarfile.open(damaged, "w:xz") as tar:
        info = named("a.yaml")
        info.size = 100_000
        tar.addfile(info, io.BytesIO(os.urandom(info.size)))
    content = bytearray(damaged.read_bytes())
    content[len(content) // 2] ^= 0xFF
    damaged.write_bytes(content)
    for path, says in ((locked, "password"), (damaged, "orrupt")):
        with pytest.raises(
            FileProblems, match=f"{path.name}: cannot be read as a folder, tar or zip.*{says}"
        ):
            archive.files(path)


def test_a_folder_of_which_a_part_cannot_be_read_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What is in it would not be missed: a restore of the rest succeeds."""
    (tmp_path / "a.json").write_text(json.dumps(CONFIG))
    (tmp_path / "secrets").mkdir()
    closed.close(monkeypatch, "secrets")
    with pytest.raises(FileProblems, match="Permission denied"):
        archive.files(tmp_path)


def test_a_tar_that_was_cut_is_refused(tmp_path: Path) -> None:
    """Also where one of its files ends: to read on there gives no error."""
    path = tmp_path / "backup.tar"
    with tarfile.open(path, "w") as tar:
        for name in ("a.json", "b.json"):
            info = named(name)
            info.size = len(json.dumps(CONFIG))
            tar.addfile(info, io.BytesIO(json.dumps(CONFIG).encode()))
    assert list(archive.files(path)) == ["a.json", "b.json"]
    path.write_bytes(path.read_bytes()[:1024])
    with pytest.raises(FileProblems, match="cut"):
        archive.files(path)


def test_an_archive_that_unpacks_without_end_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """By the size that is declared, before a byte of what is too large is read; several files count together."""
    read: list[int] = []
    monkeypatch.setattr("pytest_k8sha.core.limits.BACKUP_SIZE", 1 << 20)
    monkeypatch.setattr(tarfile.ExFileObject, "read", lambda _, size=-1: read.append(size) or b"")
    monkeypatch.setattr(zipfile.ZipExtFile, "read", lambda _, size=-1: read.append(size) or b"")
    with (
        tarfile.open(tmp_path / "b.tgz", "w:gz") as tar,
        zipfile.ZipFile(tmp_path / "b.zip", "w", 8) as packed,
    ):
        for name in ("a.yaml", "b.yaml"):
            info = named(name)
            info.size = 600_000
            tar.addfile(info, io.BytesIO(b" " * info.size))
            packed.writestr(name, b" " * info.size)
    for name in ("b.tgz", "b.zip"):
        with pytest.raises(FileProblems, match=r"b\.(tgz|zip): unpacked it is larger than"):
            archive.files(tmp_path / name)
        assert len(read) <= 1, "at most the first"
        read.clear()


def about(files: dict[str, str], **counts: int) -> dict[str, Any]:
    """A ``metadata.json`` as `k8sha backup manifests` writes it."""
    made = "2026-01-01T00:00:00+00:00"
    base = {"kind": backup.KIND, "cluster": {"uid": "u"}, "started": made, "completed": made}
    return {**base, "counts": counts, "files": files}


def test_every_mistake_of_a_backup_is_reported(tmp_path: Path) -> None:
    """YAML and JSON, keys and objects that are there twice, objects without a name, files that changed: all at once."""
    (tmp_path / "twice.yaml").write_text(
        "apiVersion: v1\nkind: Secret\nmetadata: {name: s}\ntype: a\ntype: b\n"
    )
    (tmp_path / "twice.json").write_text(
        '{"apiVersion":"v1","kind":"Secret","metadata":{"name":"t"},"type":1,"type":2}'
    )
    (tmp_path / "broken.yaml").write_text("a: [\n")
    (tmp_path / "several.yaml").write_text(
        f"{json.dumps(CONFIG)}\n---\n{json.dumps(CONFIG)}\n---\nkind: Pod\n"
    )
    (tmp_path / "metadata.json").write_text(
        json.dumps(about({"gone.json": "0", "twice.json": "1"}, Secret=3))
    )
    with pytest.raises(FileProblems) as output:
        backup.read(tmp_path)
    text = str(output.value)
    for words in (
        "twice.yaml:5: type: this key is given twice",
        "twice.json: type: this key is given twice",
        "broken.yaml",
        "several.yaml: ConfigMap n/a: is a duplicate",
        "several.yaml: apiVersion: is missing",
        "gone.json: is listed in metadata.json, but is missing",
        "twice.json: does not match metadata.json",
        "metadata.json: counts.Secret: is 3, but 2 were found",
    ):
        assert words in text, words


@pytest.mark.parametrize(
    ("text", "output"),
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
)
def test_what_is_no_object_of_the_api_is_reported_with_its_file(
    text: str, output: str, tmp_path: Path
) -> None:
    """Beside a good object, which it would be sorted among: it is a mistake in the backup, and none of this project."""
    (tmp_path / "a.yaml").write_text(f"{json.dumps(CONFIG)}\n---\n{text}\n")
    with pytest.raises(FileProblems) as refused:
        backup.read(tmp_path)
    assert f"a.yaml: {output}" in str(refused.value)


def test_keys_are_texts(tmp_path: Path) -> None:
    """As in JSON, which the API takes: what came back under ``8080`` is what was saved under 8080."""
    (tmp_path / "a.yaml").write_text(
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {8080: x, b: z}}"
    )
    ((held,),) = [backup.read(tmp_path).objects.values()]
    assert held["data"] == {"8080": "x", "b": "z"}


def test_a_backup_without_an_object_is_refused(tmp_path: Path) -> None:
    """An empty file, and a folder with the metadata of another tool alone: nothing would come back."""
    for name, text in (("all.yaml", ""), ("metadata.json", '{"date": "yesterday"}')):
        (tmp_path / name).mkdir()
        (tmp_path / name / name).write_text(text)
        with pytest.raises(
            FileProblems, match=f"{name}: is an empty backup: its files hold no object"
        ):
            backup.read(tmp_path / name)


def test_the_metadata_of_a_backup(tmp_path: Path) -> None:
    """Our own must say when and of what the backup was made, and every mistake in it is told; that of another tool is
    left aside."""
    (tmp_path / "a.yaml").write_text(json.dumps(CONFIG))
    path = tmp_path / "metadata.json"
    path.write_text(json.dumps(about({}, ConfigMap=1)))
    assert backup.read(tmp_path).about["cluster"]["uid"] == "u"
    path.write_text(
        json.dumps({**about({}), "started": "yesterday", "cluster": "prod", "files": 12})
    )
    with pytest.raises(FileProblems) as output:
        backup.read(tmp_path)
    assert {p.field for p in output.value.problems} == {"started", "cluster", "files"}
    path.write_text(json.dumps({"kind": backup.KIND, "started": "2026-01-01T00:00:00+00:00"}))
    with pytest.raises(FileProblems, match="this backup was interrupted"):
        backup.read(tmp_path)
    path.write_text('{"cluster": "prod", "files": 12, "date": "yesterday"}')
    assert backup.read(tmp_path).about == {}


def test_a_backup_may_be_packed_with_its_folder(tmp_path: Path) -> None:
    """`tar czf backup.tgz backup` and `tar czf backup.tgz -C backup .` give the same backup, which is as its metadata
    say."""
    folder = tmp_path / "backup"
    folder.mkdir()
    text = json.dumps(CONFIG)
    (folder / "a.json").write_text(text)
    digests = {"a.json": sha256(text.encode()).hexdigest()}
    (folder / "metadata.json").write_text(json.dumps(about(digests, ConfigMap=1)))
    for inside in ("backup", "."):
        with tarfile.open(tmp_path / "backup.tgz", "w:gz") as tar:
            tar.add(folder, inside)
        found = backup.read(tmp_path / "backup.tgz")
        assert (list(found.digests), found.about["counts"]) == (
            ["a.json", "metadata.json"],
            {"ConfigMap": 1},
        )


def test_documents_and_lists_are_read(tmp_path: Path) -> None:
    """Several documents of a file, a List, and an empty document."""
    other = {**CONFIG, "metadata": {"name": "b", "namespace": "n"}}
    third = {
        "apiVersion": "v1",
        "kind": "ConfigMapList",
        "items": [{**CONFIG, "metadata": {"name": "c"}}],
    }
    (tmp_path / "a.yml").write_text(f"---\n{json.dumps(CONFIG)}\n---\n---\n{json.dumps(other)}\n")
    (tmp_path / "b.json").write_text(json.dumps(third))
    assert [str(key) for key in sorted(backup.read(tmp_path).objects)] == [
        "ConfigMap c",
        "ConfigMap n/a",
        "ConfigMap n/b",
    ]


SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "s", "namespace": "n"},
    "spec": {
        "clusterIP": "10.0.0.1",
        "clusterIPs": ["10.0.0.1"],
        "ports": [{"port": 80, "nodePort": 30001}],
    },
}


def changed(obj: Any, path: str, value: Any) -> Any:
    made = copy.deepcopy(obj)
    *parents, last = path.split(".")
    here = made
    for part in parents:
        here = here[int(part)] if isinstance(here, list) else here.setdefault(part, {})
    here[last] = value
    return made


@pytest.mark.parametrize(
    ("obj", "path", "value"),
    [
        (CONFIG, "metadata.uid", "u"),
        (CONFIG, "metadata.resourceVersion", "7"),
        (CONFIG, "metadata.creationTimestamp", "2026-01-01T00:00:00Z"),
        (CONFIG, "metadata.managedFields", [{}]),
        (CONFIG, "metadata.ownerReferences", [{"name": "o"}]),
        (CONFIG, "metadata.labels", {"velero.io/backup-name": "b"}),
        (CONFIG, "status", {"phase": "x"}),
        (CONFIG, "metadata.annotations", {}),
        (SERVICE, "spec.clusterIP", "10.0.0.9"),
        (SERVICE, "spec.ports.0.nodePort", 31000),
    ],
)
def test_what_a_cluster_sets_does_not_count(obj: Any, path: str, value: Any) -> None:
    """What belongs to one cluster and one moment makes no difference."""
    assert normalize.normal(changed(obj, path, value)) == normalize.normal(obj)


@pytest.mark.parametrize(
    ("obj", "path", "value", "output"),
    [
        (CONFIG, "metadata.finalizers", ["f"], "metadata.finalizers"),
        (CONFIG, "metadata.labels", {"app": "x"}, "metadata.labels"),
        (CONFIG, "metadata.annotations", {"a": "b"}, "metadata.annotations"),
        (CONFIG, "data.k", "w", "data.k"),
        (SERVICE, "spec.clusterIP", "None", "spec.clusterIP"),
        (SERVICE, "spec.ports.0.port", 81, "spec.ports[0].port"),
    ],
)
def test_what_a_user_sets_counts(obj: Any, path: str, value: Any, output: str) -> None:
    """Finalizers, labels, annotations and data are never left out; the difference is told by its path."""
    found = normalize.differences(
        normalize.normal(obj), normalize.normal(changed(obj, path, value))
    )
    assert found[:1] == [output]


@pytest.mark.parametrize(
    ("spec", "other", "same"),
    [
        ({"from": [{"podSelector": {}}]}, {"from": [{"namespaceSelector": {}}]}, False),
        ({"subresources": {"status": {}}}, {}, False),
        ({"volumes": [{"name": "v", "emptyDir": {}}]}, {"volumes": [{"name": "v"}]}, False),
        ({"podSelector": {"matchLabels": {}}}, {"podSelector": {}}, True),
        ({"template": {"metadata": {"creationTimestamp": None}}}, {"template": {}}, True),
        ({"strategy": {}, "containers": [{"resources": {}}]}, {"containers": [{}]}, True),
    ],
)
def test_an_empty_mapping_counts_where_it_says_something(spec: Any, other: Any, same: bool) -> None:
    """Every pod of the namespace is not every namespace, and a kind that lost its status is another one; where servers
    write an empty mapping or leave it out it makes no difference."""
    one, two = (
        normalize.normal({**CONFIG, "kind": "Thing", "spec": given}) for given in (spec, other)
    )
    assert (normalize.differences(one, two) == []) is same


def test_an_explicit_node_port_counts() -> None:
    """Outside balancers know it: what kubectl applied with a node port must come back with it."""
    applied = json.dumps({"spec": {"ports": [{"port": 80, "nodePort": 30001}]}})
    named = changed(
        SERVICE,
        "metadata.annotations",
        {"kubectl.kubernetes.io/last-applied-configuration": applied},
    )
    assert normalize.differences(
        normalize.normal(named), normalize.normal(changed(named, "spec.ports.0.nodePort", 31000))
    )


classes = st.sampled_from(["equal", "different", "missing", "owned", "extra", "unlisted"])


@given(st.lists(classes, max_size=20))
def test_every_object_is_classified_rightly(fates: list[str]) -> None:
    """For any mixture of fates each object is in the class of its fate, and only then is it complete when no object is
    missing, different or unknown."""
    wanted: dict[Key, Any] = {}
    seen: dict[Key, Any] = {}
    expected: dict[Key, Class] = {}
    words = {
        "equal": Class.EQUAL,
        "different": Class.DIFFERENT,
        "missing": Class.MISSING,
        "owned": Class.SKIPPED,
        "extra": Class.EXTRA,
        "unlisted": Class.UNKNOWN,
    }
    for number, fate in enumerate(fates):
        obj = changed(CONFIG, "metadata.name", f"o{number}")
        if fate == "unlisted":
            obj["kind"] = "Secret"
        if fate == "owned":
            obj["metadata"]["ownerReferences"] = [{"controller": True}]
        key = Key.of(obj)
        expected[key] = words[fate]
        if fate != "extra":
            wanted[key] = obj
        if fate in {"equal", "different", "extra"}:
            seen[key] = (
                changed(obj, "data.k", "other") if fate == "different" else copy.deepcopy(obj)
            )
    found = completeness.compare(wanted, seen, {"Secret.": "forbidden"})
    assert {key: one for key, (one, _) in found.classes.items()} == expected
    assert found.complete == (not {"different", "missing", "unlisted"} & set(fates))


@pytest.mark.parametrize(
    ("kind", "path", "value"),
    [
        ("ServiceAccount", "imagePullSecrets", [{"name": "registry"}]),
        (
            "ServiceAccount",
            "metadata.annotations",
            {"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/shop"},
        ),
        ("Namespace", "metadata.labels", {"pod-security.kubernetes.io/enforce": "restricted"}),
    ],
)
def test_what_a_user_gave_to_what_the_cluster_makes_counts(
    kind: str, path: str, value: Any
) -> None:
    """Each cluster makes the default ServiceAccount and namespace by itself, but not a pull secret, a role or a label:
    a restore that lost them is not complete."""
    own = {"apiVersion": "v1", "kind": kind, "metadata": {"name": "default", "uid": "u"}}
    assert normalize.skipped(own)
    given = changed(own, path, value)
    assert not normalize.skipped(given)
    found = completeness.compare({Key.of(given): given}, {Key.of(own): own})
    assert found.counts[Class.DIFFERENT] == 1


def test_lost_owners_are_reported() -> None:
    """An object that had an owner and has none now will never be collected."""
    owned = changed(CONFIG, "metadata.ownerReferences", [{"name": "o"}])
    found = completeness.compare({Key.of(owned): owned}, {Key.of(CONFIG): CONFIG})
    assert found.complete
    assert found.orphans == [Key.of(owned)]


@pytest.mark.parametrize(("kind", "expected"), [("Secret", "passed"), ("Service", "inconclusive")])
def test_a_kind_that_cannot_be_listed_must_be_in_the_backup(kind: str, expected: str) -> None:
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a", "namespace": "n"}}
    stored = backup.Backup(Path("b"), {Key.of(secret): secret})
    inspection = manifests.BackupInspection(Path("b"), stored, [], {}, {f"{kind}.": "403"})
    judge = Judge()

    manifests.readable(judge, inspection, ManifestsPlan(required=["Secret"]))

    assert judge.conclude()[0] == expected


def test_a_kind_of_another_group_is_another_kind() -> None:
    """Knative has Services of its own, which do not stand for those of the cluster."""
    meta = {"name": "shop", "namespace": "n"}
    own = {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": meta,
        "spec": {"type": "ExternalName"},
    }
    other = {"apiVersion": "serving.knative.dev/v1", "kind": "Service", "metadata": meta}
    held = backup.Backup(Path("b"), {Key.of(other): other})
    live = {Key.of(one): one for one in (own, other)}
    judge = Judge()
    manifests.readable(
        judge,
        manifests.BackupInspection(Path("b"), held, [], live, {}),
        ManifestsPlan(required=["Service"]),
    )
    assert judge.conclude()[0] is Verdict.FAILED, judge.findings


def test_a_finding_of_a_comparison_has_its_object() -> None:
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "shop"},
    }
    comparison = completeness.compare({Key.of(deployment): deployment}, {})
    completeness.report(judge := Judge(), comparison, extra_allowed=True)
    assert [(f.code, f.object) for f in judge.findings] == [
        ("missing-object", ObjectRef.of(deployment))
    ]
