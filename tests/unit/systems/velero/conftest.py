"""A cluster whose Velero ends each restore at once."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.cleanup import volume_cleanup
from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.experiments.backups.isolation import enforcement
from pytest_k8sha.experiments.backups.manifests import backup
from pytest_k8sha.systems.velero import operations, trial_restore
from tests.unit.addon_clusters import resource

COMPLETED = {
    "phase": "Completed",
    "startTimestamp": "2026-01-01T00:00:00Z",
    "completionTimestamp": "2026-01-01T00:00:09Z",
}


class FakeCluster:
    """Lists ``objects``, and notes each change in ``events``. Its restore starts one pod, and ends with ``status``."""

    name = "prod"

    def __init__(self):
        self.objects = []
        self.events = []
        self.created = {}
        self.status = dict(COMPLETED)
        self.state = SimpleNamespace(options={}, provider="context")
        self.guard = SimpleNamespace(journal=None)
        self.capabilities = SimpleNamespace(known={"nodes:real": ""}, uid="uid-of-prod")
        discovery = SimpleNamespace(unavailable={}, forget=lambda: None)
        self.client = SimpleNamespace(discovery=discovery)
        self.snapshot = SimpleNamespace(
            forget=lambda: None, derived=lambda _, read: read(), current=self.current
        )

    @property
    def kinds(self):
        verbs = frozenset({"list"})
        return [Kind(group_of(obj), "v1", obj["kind"], "", True, verbs) for obj in self.objects]

    @property
    def restore_spec(self):
        return self.created["Restore"]["spec"]

    def current(self, version, kind, namespace=""):
        objects = [o for o in self.objects if (o["apiVersion"], o["kind"]) == (version, kind)]
        return [o for o in objects if namespace in {"", o["metadata"].get("namespace")}]

    def inventory(self, namespace):
        objects = {Key.of(obj): obj for obj in self.objects}
        return {key: obj for key, obj in objects.items() if namespace in {"", key.namespace}}, {}

    def resource(self, version, kind):
        def find(name, namespace=""):
            named = [o for o in self.current(version, kind, namespace) if Key.of(o).name == name]
            return next(iter(named), None)

        return SimpleNamespace(
            list=lambda namespace="", **_: self.current(version, kind, namespace),
            find=find,
            create=lambda manifest, *_: self.create(kind, manifest),
            watch=lambda *_, **__: [SimpleNamespace(type="ADDED", object={"status": self.status})],
            apply=lambda *_: self.events.append(kind),
            get=lambda name, *_: {**resource(kind, name), "status": {"hard": {"pods": "0"}}},
            delete=lambda *_, **__: self.delete_pod() if kind == "Pod" else None,
        )

    def create(self, kind, manifest):
        self.created[kind] = manifest
        if kind == "Restore":
            self.events.append(kind)
            is_delayed = "resourceModifier" in manifest["spec"]
            spec = "{initContainers: [{name: k8sha-await-isolation}]}" if is_delayed else "{}"
            self.objects.append(resource("Pod", "copy/worker", spec))
        return {"metadata": {"resourceVersion": "1"}}

    def await_namespace(self, _):
        pass

    def delete_namespace(self, *_, **__):
        self.events.append("namespace deleted")

    def delete_pod(self):
        self.events.append("pod deleted")
        self.objects = [o for o in self.objects if Key.of(o) != Key("", "Pod", "copy", "worker")]


@pytest.fixture
def prod(monkeypatch, fake_clock):
    """The scratch namespace of its restore is called copy."""
    monkeypatch.setattr(trial_restore, "nonce", lambda _: "copy")
    monkeypatch.setattr(backup, "inventory", FakeCluster.inventory)
    monkeypatch.setattr(volume_cleanup, "release_all", lambda *_: None)
    monkeypatch.setattr(enforcement, "blocks_egress", lambda *_: True)
    monkeypatch.setattr(
        operations, "delete_restore", lambda cluster, _: cluster.events.append("Restore deleted")
    )
    return FakeCluster()
