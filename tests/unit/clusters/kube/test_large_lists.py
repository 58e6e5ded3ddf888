"""Custom kinds with many large objects: listed once, kept in little memory, and complete for every reader."""

import sys
import tracemalloc
from collections import Counter
from pathlib import Path

import pytest

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.clusters.kube.listing import compressed_list, config_maps
from pytest_k8sha.clusters.kube.listing.data_keys import cached_keys, list_keys
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.providers.twin import large_kinds, reader, snapshot_file
from pytest_k8sha.clusters.providers.twin.policies import POLICIES
from pytest_k8sha.clusters.providers.twin.redaction import redact_all
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.runtime import processes
from tests.beside import served
from tests.hub_server import ARGO, HubServer, owned_by, resource
from tests.json_server import client_of

WORKFLOWS = "workflows.argoproj.io"


@pytest.fixture
def server():
    with served(HubServer({"Application": 3, "Workflow": 3})) as server:
        yield server


@pytest.fixture
def lists(server, tmp_path):
    """The cache of a read-only run."""
    client = client_of({"server": server.url}, tmp_path)
    client.retries.enabled = True
    return Snapshot(client)


@pytest.fixture
def three_are_large(monkeypatch):
    monkeypatch.setattr(compressed_list, "LARGE_BYTES", 10_000)
    monkeypatch.setattr(snapshot_file, "LARGE_BYTES", 10_000)
    monkeypatch.setattr(snapshot_file, "PAGE", 1)


def list_counts(server):
    """Counts the lists of each kind. A request for one object only tests a permission."""
    return Counter(request.kind for request in server.lists if request.query["limit"] != "1")


@pytest.mark.parametrize("command", [["run"], ["snapshot", "hub.jsonl"]], ids=["run", "snapshot"])
def test_a_command_lists_each_kind_once_and_with_gzip(server, tmp_path, command):
    argv = [Path(sys.executable).with_name("k8sha"), *command, server.cluster_option(tmp_path)]

    processes.run(argv, cwd=tmp_path, check=False, timeout=300)

    counts = list_counts(server)
    assert counts.keys() >= {"Application", "Workflow", "ConfigMap", "Secret", "Node", "Pod"}
    assert counts == dict.fromkeys(counts, 1)
    assert {request.encoding for request in server.lists} == {"gzip"}


def test_a_check_gets_every_field_after_the_kind_was_compressed(server, lists):
    server.counts["Application"] = 250  # more than one page

    compressed = lists.compressed(ARGO, "Application")
    parsed = lists.list(ARGO, "Application")

    assert list_counts(server) == {"Application": 1}
    assert list(compressed) == parsed == lists.client.resource(ARGO, "Application").list()


def test_a_compressed_list_takes_a_fraction_of_its_json(server, lists):
    server.counts["Workflow"] = 100
    lists.list("v1", "Node")

    tracemalloc.start()
    workflows = lists.compressed(ARGO, "Workflow")
    uncompressed_bytes = workflows.uncompressed_bytes
    with_list, _ = tracemalloc.get_traced_memory()
    del workflows
    lists.forget()
    without_list, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()

    assert 0 < with_list - without_list < uncompressed_bytes / 5


@pytest.mark.parametrize("kind", ["ConfigMap", "Secret"])
def test_the_keys_come_from_the_list_for_the_copy(server, lists, kind):
    reader.read(lists, "hub")

    keys = cached_keys(lists, kind)

    assert list_counts(server)[kind] == 1
    assert keys == list_keys(lists.client, kind)


def test_config_maps_that_are_too_large_to_cache_are_listed_again(server, lists, monkeypatch):
    monkeypatch.setattr(config_maps, "MAX_CACHED_BYTES", 10)
    reader.read(lists, "hub")

    (settings,) = cached_keys(lists, "ConfigMap")

    assert settings["data"] == {"MODE": ""}
    assert list_counts(server)["ConfigMap"] == 2


@pytest.mark.usefixtures("three_are_large")
def test_a_snapshot_file_has_all_objects_of_a_large_kind(lists, tmp_path):
    path = tmp_path / "hub.jsonl"
    snapshot = reader.read(lists, "hub")

    snapshot_file.save(snapshot, path)
    loaded = snapshot_file.load(path)

    assert compressed_list.is_large(snapshot.objects[WORKFLOWS])
    assert compressed_list.is_large(loaded.objects[WORKFLOWS])
    assert loaded[WORKFLOWS] == redact_all(lists.list(ARGO, "Workflow"))


def test_a_rehearsal_has_all_objects_of_a_small_kind(lists):
    snapshot = reader.read(lists, "hub", for_rehearsal=True)

    assert len(snapshot[WORKFLOWS]) == 3
    assert not snapshot.unread


@pytest.mark.usefixtures("three_are_large")
def test_a_rehearsal_has_only_the_pod_owners_of_a_large_kind_and_says_so(server, lists):
    server.objects["StatefulSet"][0]["metadata"] |= owned_by(ARGO, "Workflow", "run-00001")
    owner = owned_by(ARGO, "Workflow", "run-00002")
    finished = resource(
        "done", "shop", owner, spec={"containers": []}, status={"phase": "Succeeded"}
    )
    server.objects["Pod"].append(finished)

    snapshot = reader.read(lists, "hub", for_rehearsal=True)

    assert [name_of(obj) for obj in snapshot[WORKFLOWS]] == ["run-00000", "run-00001"]
    assert WORKFLOWS in snapshot.unread


@pytest.mark.parametrize(
    ("name", "is_needed"), [("Rollout", True), ("AppProject", True), ("Workflow", False)]
)
def test_a_rehearsal_needs_all_workloads_and_policy_parameters(name, is_needed):
    policy = {"spec": {"paramKind": {"apiVersion": ARGO, "kind": "AppProject"}}}
    snapshot = ClusterSnapshot("hub", "v1.34.3", "", {POLICIES: [policy]})
    kind = Kind("argoproj.io", "v1alpha1", name, f"{name.lower()}s", True, frozenset())

    assert large_kinds.is_needed_whole(kind, snapshot) is is_needed
