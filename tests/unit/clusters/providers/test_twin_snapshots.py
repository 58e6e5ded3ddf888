"""Snapshot files, the gaps of a snapshot, and the choice of a twin's source and version."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pytest_k8sha.clusters.dependencies.edges import Edge
from pytest_k8sha.clusters.dependencies.graph import DependencyMap
from pytest_k8sha.clusters.providers.context import ContextProvider
from pytest_k8sha.clusters.providers.local.components import KUBERNETES
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.providers.twin import installation, snapshot_file, versions
from pytest_k8sha.clusters.providers.twin.gaps import gaps
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.clusters.spec import from_file, from_options
from pytest_k8sha.core.errors import ProgramUnavailable, UsageError

OWNER = {"apiVersion": "example.com/v1", "kind": "Database", "name": "db", "uid": "1"}
PODS = [
    {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "shop", "ownerReferences": [OWNER]},
        "spec": {"containers": [], "schedulerName": "gang"},
    }
    for name in ("first", "second")
]
SNAPSHOT = ClusterSnapshot(
    "prod",
    "v1.31.4-eks-1",
    "2026-01-01T00:00:00Z",
    {"nodes": [], "pods": PODS},
    {"secrets": "403 Forbidden"},
)


@pytest.fixture
def file(tmp_path):
    snapshot_file.save(SNAPSHOT, tmp_path / "prod.jsonl")
    return tmp_path / "prod.jsonl"


def test_a_snapshot_survives_saving_and_a_windows_editor(file):
    assert snapshot_file.load(file) == SNAPSHOT
    file.write_text(file.read_text(), encoding="utf-8-sig", newline="\r\n")
    assert snapshot_file.load(file) == SNAPSHOT


@pytest.mark.parametrize(
    ("old", "new", "line"),
    [
        ('"formatVersion":1', '"formatVersion":2', 1),
        ('"nodes":0,', "", 1),
        ('"nodes":0', '"nodes":0,"../leases":0', 1),
        ('"prod"', '"\\u001b[2J"', 1),
        ('"pods":2', '"pods":3', 4),
        ('"pods":2', '"pods":1', 2),
        ('"pods":2', '"pods":2000000', 1),
        ('"second"', '"first"', 3),
        ('"second"', '"../../leases/a"', 3),
        ('"shop"', '".."', 2),
        ('"Pod"', '"Secret"', 2),
        ('"uid":"1"', '"uid":[]', 2),
        ('"gang"', "NaN", 2),
        pytest.param('"gang"', "[" * 100_000, 2, id="nested"),
        pytest.param("gang", "a" * 2**24, 2, id="long"),
    ],
)
def test_an_invalid_file_is_rejected_with_its_line(file, old, new, line):
    file.write_text(file.read_text().replace(old, new))
    with pytest.raises(UsageError, match=f"prod.jsonl:{line}:"):
        snapshot_file.load(file)


def test_a_file_is_redacted_again(file):
    file.write_text(
        file.read_text().replace('"containers":[]', '"containers":[{"args":["canary"]}]')
    )
    assert "canary" not in str(snapshot_file.load(file))


@pytest.mark.parametrize(
    "spec", ["twin:prod,snapshot={}", "twin,snapshot={}.absent", "twin,kubernetes=new"]
)
def test_an_invalid_source_is_rejected_with_the_options(file, spec):
    with pytest.raises(UsageError):
        from_options([f"copy={spec.format(file)}"], Registry())


def test_a_fleet_file_names_a_snapshot_relative_to_itself(file):
    fleet = file.with_name("fleet.yaml")
    fleet.write_text("clusters: {copy: {provider: twin, snapshot: prod.jsonl}}")
    assert from_file(fleet, Registry()).clusters["copy"].provider_options(
        Registry()
    ).snapshot == str(file)


def test_the_provider_of_a_plugin_keeps_the_name_twin():
    own = ContextProvider()
    own.name = "twin"
    assert Registry([own]).get("twin") is own


def test_gaps_name_only_what_the_source_has():
    autoscaler = {"deployments.apps": [{"metadata": {"name": "cluster-autoscaler"}}]}
    text = " ".join(gaps(replace(SNAPSHOT, objects=SNAPSHOT.objects | autoscaler), "1.34.3"))
    assert all(
        name in text for name in ("Database", "gang", "secrets", "v1.31.4", "cluster-autoscaler")
    )
    assert len(gaps(replace(SNAPSHOT, objects={}, unread={}), "1.31.0")) == 1


def test_the_closest_installed_version_is_chosen(tmp_path, monkeypatch):
    for name in ("K8SHA_BIN_DIR", "KUBEBUILDER_ASSETS"):
        monkeypatch.delenv(name, raising=False)
    for name in ("K8SHA_CACHE", "PATH"):
        monkeypatch.setenv(name, str(tmp_path))
    assert versions.closest_installed("v1.34.0") == ""
    for version in ("1.34.3", "1.36.1"):
        (folder := tmp_path / "bin" / f"kubernetes-{version}").mkdir(parents=True)
        for program in KUBERNETES.programs:
            (folder / program).write_text(f"#!/bin/sh\necho Kubernetes v{version}\n")
            (folder / program).chmod(0o755)
    chosen = [
        versions.closest_installed(source)
        for source in ("v1.31.4-eks-1", "v1.34.9+k3s1", "v1.35.0", "v1.36.0")
    ]
    assert chosen == ["1.34.3", "1.34.3", "1.36.1", "1.36.1"]

    requested = []

    def ensure(_finder, family):
        requested.append(family.version)
        raise ProgramUnavailable("no source has it")

    monkeypatch.setattr(installation.Finder, "ensure", ensure)
    monkeypatch.setattr(installation.Finder, "all", lambda _: {})
    installation.install("v1.37.2-gke.1", lambda _: None)
    assert (requested, versions.closest_installed("v1.37.2-gke.1")) == (["1.37.2"], "1.36.1")
    assert any(
        "v1.36.1" in gap and "v1.37.2" in gap
        for gap in gaps(replace(SNAPSHOT, version="v1.37.2-gke.1"))
    )


def test_the_order_of_keys_in_a_file_does_not_matter(file):
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}}
    snapshot = replace(SNAPSHOT, objects={"pods": PODS, "nodes": [node]})
    snapshot_file.save(snapshot, file)
    assert snapshot_file.load(file) == snapshot
    file.write_text(file.read_text().replace('"pods":2,"nodes":1', '"nodes":1,"pods":2'))
    assert snapshot_file.load(file) == snapshot


def test_a_snapshot_keeps_its_edges_and_one_without_them_still_opens(file):
    assert snapshot_file.load(file).dependencies is None
    dependencies = DependencyMap(
        (Edge("Deployment a/b", "db.example.com", 5432, "environment", "DB_URL"),)
    )
    snapshot_file.save(replace(SNAPSHOT, dependencies=dependencies), file)
    assert snapshot_file.load(file).dependencies == dependencies
