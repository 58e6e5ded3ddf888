"""A stand-in for a cluster that serves some objects, and notes which Secrets are read."""

from __future__ import annotations

from types import SimpleNamespace

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import group_of, name_of


class ListedCluster:
    def __init__(self, name, *objects, forbidden=""):
        self.name = name
        self.objects = objects
        self.forbidden = forbidden
        self.secrets_read = []

        verbs = frozenset({"create", "list"})
        kinds = [Kind(group_of(obj), "v1", obj["kind"], "", True, verbs) for obj in objects]
        discovery = SimpleNamespace(preferred=kinds)
        self.client = SimpleNamespace(
            discovery=discovery, get=lambda _: {"metadata": {"uid": name}}
        )
        self.snapshot = SimpleNamespace(
            list=lambda _, kind: self.of_kind(kind), once=lambda _, read: read()
        )

    def of_kind(self, kind):
        if kind == self.forbidden:
            raise ApiError(403, method="GET", path="/", message="forbidden")
        return [obj for obj in self.objects if obj["kind"] == kind]

    def resource(self, _, kind):
        def find(name, _namespace):
            if kind == "Secret":
                self.secrets_read.append(name)
            return next((obj for obj in self.of_kind(kind) if name_of(obj) == name), None)

        return SimpleNamespace(find=find, list=lambda *_, **__: self.of_kind(kind))
