"""A cluster with the CRDs of real operators, meshes and databases is copied and rehearsed without its secrets."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path

import pytest
import yaml

from pytest_k8sha import results as reports
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.clusters.providers.twin import control_plane, provider, snapshot_file
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import group_of, name_of
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES
from tests import third_party
from tests.integration.helpers.commands import Home
from tests.integration.helpers.copies import SPEC, leaks, opened, wait

OBJECTS = list(
    yaml.safe_load_all(
        Path(__file__).with_name("custom_resources.yaml").read_text(encoding="utf-8")
    )
)
WEBHOOK = {
    "clientConfig": {"service": {"namespace": "shop", "name": "absent"}},
    "conversionReviewVersions": ["v1"],
}
CONVERTED = ("Tenant", "KubeadmControlPlane", "ManagedClusterAddOn")
BUDGETS = {"Cluster": {"maxUnavailable": 1}, "StrimziPodSet": {"minAvailable": 3}}


@pytest.fixture
def definitions():
    """Parses only the documents that name one of the kinds."""
    kinds = {(group_of(obj), obj["kind"]) for obj in OBJECTS}
    pattern = re.compile(rf'kind: "?({"|".join(kind for _, kind in kinds)})\b')
    texts = (
        text
        for file in third_party.data("crds").iterdir()
        for text in file.read_text().split("\n---")
    )
    parsed = (yaml.load(text, yaml.CSafeLoader) for text in texts if pattern.search(text))
    return [crd for crd in parsed if (crd["spec"]["group"], crd["spec"]["names"]["kind"]) in kinds]


@pytest.fixture
def journal(tmp_path):
    journal = Journal(tmp_path / "journal.jsonl", run="twin", label="twin")
    yield journal
    journal.close(clean=True)


def resource_of(cluster, obj):
    return cluster.resource(obj["apiVersion"], obj["kind"])


def install(cluster, definitions):
    cluster.resource("v1", "Namespace").create({"metadata": {"name": "shop"}})
    cluster.await_namespace("shop")
    for crd in definitions:
        if crd["spec"]["names"]["kind"] in CONVERTED:
            crd["spec"]["conversion"] = {"strategy": "Webhook", "webhook": WEBHOOK}
        resource_of(cluster, crd).create(crd)
    discovery, names = cluster.client.discovery, set(map(name_of, definitions))
    wait(lambda: discovery.forget() or names <= {kind.qualified for kind in discovery.kinds})
    for obj in OBJECTS:
        kind = discovery.find(obj["apiVersion"], obj["kind"])
        path = kind.path("shop" if kind.namespaced else "")
        created = wait(
            partial(
                cluster.client.request, "POST", path, body=obj, query={"fieldValidation": "Strict"}
            )
        )
        if obj["kind"] in BUDGETS:
            add_pods(cluster, created)
    wait(lambda: all(map(is_ready, cluster.resource("v1", "Pod").list("shop"))))


def add_pods(cluster, owner):
    name, labels = name_of(owner), {"app": name_of(owner)}
    reference = {key: owner[key] for key in ("apiVersion", "kind")}
    reference |= {"name": name, "uid": owner["metadata"]["uid"], "controller": True}
    for index, node in enumerate(cluster.resource("v1", "Node").list()):
        metadata = {"name": f"{name}-{index}", "labels": labels, "ownerReferences": [reference]}
        pod = {"metadata": metadata, "spec": {**SPEC, "nodeName": name_of(node)}}
        cluster.resource("v1", "Pod").create(pod, "shop")
    budget = {
        "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": labels}, **BUDGETS[owner["kind"]]},
    }
    cluster.resource("policy/v1", "PodDisruptionBudget").create(budget, "shop")


def test_real_custom_resources_are_copied_and_rehearsed_without_secrets(
    definitions, journal, tmp_path
):
    """The source has no egress either, so it calls none of the webhooks."""
    home, options = Home(tmp_path / "home"), LocalOptions(node_grace=600)
    file = home.work / "prod.jsonl"
    with control_plane.temporary(
        journal, lambda r: control_plane.start(r, DEFAULT_KUBERNETES, options)
    ) as state:
        install(opened(state), definitions)
        assert leaks(state.place)
        cluster = f"--cluster=prod=context,kubeconfig={state.kubeconfig}"
        saved, rehearsed = (
            home.run("snapshot", cluster, file),
            home.run("whatif", cluster, "--out=out"),
        )
    output = saved.stdout + saved.stderr + rehearsed.stdout + rehearsed.stderr
    assert (saved.code, rehearsed.code) == (0, 1), output
    assert "CANARY" not in output
    assert not leaks(home.base)
    assert not re.search(r"\b97531\b", file.read_text())
    (drain,) = (
        r
        for r in reports.load([home.work / "out/record.jsonl"]).results
        if r.check == "AVL-WIF-003"
    )
    blocking = {f.subject for f in drain.findings if f.is_failed and f.code == "eviction-blocked"}
    assert blocking == {"PodDisruptionBudget shop/kafka"}

    with provider.temporary_twin(snapshot_file.load(file), journal) as state:
        twin, about = opened(state), provider.about(state)
        assert about.differences == []
        assert list(about.unread) == ["managedclusteraddons.addon.open-cluster-management.io"]
        # A server-side apply fails if redaction has changed the type of a field.
        for obj in OBJECTS[:-1]:
            labelled = {"apiVersion": obj["apiVersion"], "kind": obj["kind"]}
            labelled["metadata"] = {"name": name_of(obj), "labels": {"a": "b"}}
            assert (
                resource_of(twin, obj).apply(labelled, "shop")["spec"].keys() >= obj["spec"].keys()
            )
        assert not leaks(state.place)
