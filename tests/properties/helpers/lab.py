"""Puts one case after another on a real control plane. Only the objects that differ are replaced."""

from __future__ import annotations

import copy
from contextlib import ExitStack
from typing import NamedTuple

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import annotations_of, is_being_deleted
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.pod_status import container_states
from pytest_k8sha.core.wait import eventually
from tests.integration.helpers.statuses import times
from tests.mutants.setups import certificates
from tests.properties.helpers.setups import Case

CLUSTER = "lab=local,nodes=3,node_grace=600,start_timeout=400,audit=none"
TIMEOUT = 120
CRD = "CustomResourceDefinition"
POD = ("v1", "Pod")
CLAIM = ("v1", "PersistentVolumeClaim")
RECONCILED = [
    ("apps/v1", "Deployment"),
    ("apps/v1", "ReplicaSet"),
    ("apps/v1", "StatefulSet"),
    ("apps/v1", "DaemonSet"),
    ("policy/v1", "PodDisruptionBudget"),
    ("discovery.k8s.io/v1", "EndpointSlice"),
    ("v1", "ResourceQuota"),
    POD,
    CLAIM,
]
"""The kinds that controllers change after a case is applied."""
VALUES = {name: name for name in ("tenant", "neighbour", "velero")} | {"shop": "shop-1"}
VALUES |= {"webhook": "https://127.0.0.1:1/", "webhook-ca": "", "node": "node-0"}


class Key(NamedTuple):
    api_version: str
    kind: str
    namespace: str
    name: str

    @classmethod
    def of(cls, obj):
        meta = obj["metadata"]
        return cls(obj["apiVersion"], obj["kind"], meta.get("namespace", ""), meta["name"])


class Lab:
    def __init__(self, cluster):
        self.cluster = cluster
        self.objects = {}
        """The manifests of the current case, by key."""
        self.good_objects = []
        """The namespaced objects of the good set-up, as the API server returned them."""
        self.environment = None
        """What ``Setup.environment`` has started."""
        self._stack = ExitStack()
        self._setup = None
        self._values = {}
        self._preexisting = set()

    def load(self, case):
        """Applies a case, and waits for the controllers."""
        if case.setup is not self._setup:
            self._start(case.setup)

        in_place = case.setup.pods_keep_running
        if in_place:
            self._sync(Case(case.setup).objects(self._values))
        self._sync(case.objects(self._values), in_place=in_place)
        if self.environment:
            self.environment.load(case)

    def close(self):
        self.environment = None
        self._stack.close()

    def resources(self):
        """Returns the resources of which the case has objects, such as ``deployments.apps``."""
        kinds = {key[:2] for key in self.objects}
        applied = {self.cluster.resource(*kind).kind.qualified for kind in kinds}
        return applied | {"namespaces", "nodes", "pods", "replicasets.apps"}

    def _start(self, setup):
        self.close()
        self._setup = None
        self._sync([])
        for claim in self._list([CLAIM]):  # those of StatefulSets outlive them
            self._delete(Key.of(claim))

        self._values = VALUES | certificates() | times()
        self._sync(Case(setup).objects(self._values))
        if setup.environment:
            self.environment = setup.environment(self, self._stack)
        self._setup = setup

        kinds = {key[:2] for key in self.objects if key.namespace}
        self.good_objects = self._list(sorted({*kinds, *RECONCILED, ("v1", "Namespace")}))

    def _sync(self, objects, *, in_place=False):
        wanted = {Key.of(obj): obj for obj in manifests.in_order(objects)}
        if wanted == self.objects:
            return

        for key in self._outdated(wanted, in_place=in_place):
            self._delete(key)
            del self.objects[key]
        eventually(lambda: not self._garbage(), what="deleted pods are gone", timeout=TIMEOUT)

        for key, obj in wanted.items():
            if self.objects.get(key) != obj:
                self._apply(key, obj)
        self._await_controllers()

    def _outdated(self, wanted, *, in_place):
        """Returns the keys of the objects to delete, in that order."""
        keys = []
        for key, obj in reversed(self.objects.items()):
            is_updated = key in wanted and (in_place or key.kind == "Namespace")
            if wanted.get(key) != obj and not is_updated:
                keys.append(key)

        # A StatefulSet would create its deleted claim again.
        if any(key[:2] == CLAIM for key in keys):
            keys = [key for key in self.objects if key.kind == "StatefulSet"] + keys
        return list(dict.fromkeys(keys))

    def _apply(self, key, obj):
        if key.namespace:
            self._ensure_namespace(key.namespace)

        resource = self.cluster.resource(key.api_version, key.kind)
        if key[:2] != CLAIM and key not in self.objects and resource.find(key.name, key.namespace):
            self._preexisting.add(key)

        applied = resource.apply(self._with_owner_uids(obj))
        self.objects[key] = obj
        if key.kind == CRD:
            self.cluster.await_kinds([applied])
        elif obj.get("status") and "status" in resource.kind.subresources:
            resource.patch(key.name, {"status": obj["status"]}, key.namespace, subresource="status")

    def _with_owner_uids(self, obj):
        """The template of a tenant names the owners of an object without their uids."""
        completed = copy.deepcopy(obj)
        for owner in completed["metadata"].get("ownerReferences", []):
            if "uid" not in owner:
                live = self.cluster.resource(owner["apiVersion"], owner["kind"]).get(owner["name"])
                owner["uid"] = live["metadata"]["uid"]
        return completed

    def _ensure_namespace(self, name):
        accounts = self.cluster.resource("v1", "ServiceAccount")
        if accounts.find("default", name):
            return

        with ApiError.suppress(409):
            self.cluster.resource("v1", "Namespace").create({"metadata": {"name": name}})
        eventually(lambda: accounts.find("default", name), timeout=TIMEOUT)

    def _delete(self, key):
        resource = self.cluster.resource(key.api_version, key.kind)

        # Deleting a namespace takes seconds. An empty apply removes the fields that the case has set.
        is_default_account = (key.kind, key.name) == ("ServiceAccount", "default")
        if key.kind == "Namespace" or is_default_account or key in self._preexisting:
            self._preexisting.discard(key)
            metadata = {"name": key.name, "namespace": key.namespace}
            resource.apply({"apiVersion": key.api_version, "kind": key.kind, "metadata": metadata})
            return

        with ApiError.suppress(404):
            resource.delete(key.name, key.namespace, grace=0)
            resource.patch(key.name, {"metadata": {"finalizers": None}}, key.namespace)

        if key.kind == "PersistentVolumeClaim":
            self._make_volume_available(key)

    def _make_volume_available(self, claim):
        """A volume keeps the uid of its deleted claim, and would not bind to that of the next case."""
        volumes = self.cluster.resource("v1", "PersistentVolume")
        for volume in volumes.list():
            reference = volume["spec"].get("claimRef", {})
            if (reference.get("namespace"), reference.get("name")) == claim[2:]:
                with ApiError.suppress(404):
                    volumes.patch(volume["metadata"]["name"], {"spec": {"claimRef": {"uid": None}}})

    def _list(self, kinds):
        return [obj for kind in kinds for obj in self.cluster.resource(*kind).list()]

    def _garbage(self):
        """Returns the ReplicaSets and pods whose workload is deleted."""
        objects = self._list([kind for kind in RECONCILED if kind[0] == "apps/v1" or kind == POD])
        uids = {obj["metadata"]["uid"] for obj in objects}

        owned = [obj for obj in objects if controller(obj).get("apiVersion") == "apps/v1"]
        return [obj for obj in owned if controller(obj)["uid"] not in uids]

    def _await_controllers(self):
        previous = None

        def pending():
            nonlocal previous
            objects = self._list(RECONCILED)
            versions = {(Key.of(obj), obj["metadata"]["resourceVersion"]) for obj in objects}
            changed = versions ^ (previous or set())
            previous = versions

            unreconciled = [Key.of(obj) for obj in objects if not _is_reconciled(obj)]
            return [*changed, *(key for key in unreconciled if not self._has_given_status(key))]

        eventually(
            pending,
            accept=lambda keys: not keys,
            what="the controllers are idle",
            timeout=TIMEOUT,
            interval=0.15,
        )

    def _has_given_status(self, key):
        return "status" in self.objects.get(key, {})


def _is_reconciled(obj):
    status = obj.get("status", {})
    if obj["kind"] == "Pod" and controller(obj):
        is_unschedulable = condition(obj, "PodScheduled").get("status") == "False"
        never_starts = (
            container_states(obj, "waiting")
            or annotations_of(obj).get("k8sha.dev/ready") == "false"
        )
        has_result = is_unschedulable or never_starts or status["phase"] != "Pending"
        return has_result and not is_being_deleted(obj)
    if obj["apiVersion"] == "apps/v1":
        return "observedGeneration" in status
    if obj["kind"] == "PodDisruptionBudget":
        return "conditions" in status
    return True
