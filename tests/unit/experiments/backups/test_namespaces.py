"""What the backup of one namespace holds, and what its restore refuses, changes and waits for."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.experiments.backups.namespaces.built_in_copy import (
    BuiltInCopy,
    drop_assigned_node_ports,
)
from pytest_k8sha.experiments.backups.namespaces.claim_mounts import placeholder
from pytest_k8sha.experiments.backups.namespaces.content import NamespaceContent
from pytest_k8sha.experiments.backups.restore.destination import Destination

OWNED = {"ownerReferences": [{"kind": "Database", "controller": True}]}


def make(kind, metadata=None, version="v1", **fields):
    metadata = {"name": "db", "namespace": "shop", **(metadata or {})}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def keyed(*objects):
    return {Key.of(obj): obj for obj in objects}


def content_of(*objects):
    namespace = {"metadata": {"name": "shop"}}
    return NamespaceContent("east", "uid", namespace, is_own=True, objects=keyed(*objects))


def remnants(content, live):
    return Destination(None, {"shop": "shop"}).remnants(BuiltInCopy(content), live)


CLAIM = make("PersistentVolumeClaim", spec={"volumeName": "disk"}, status={"phase": "Bound"})


def test_a_restored_claim_does_not_ask_for_the_original_volume():
    (claim,) = content_of(CLAIM).restorable.values()

    assert "volumeName" not in claim["spec"]


def test_a_claim_that_still_exists_is_refused():
    with pytest.raises(UsageError):
        remnants(content_of(CLAIM), keyed(CLAIM))


def test_a_terminating_claim_and_an_old_pod_are_waited_for():
    pod = make("Pod", OWNED, spec={})
    terminating = make("PersistentVolumeClaim", {"deletionTimestamp": "2026-01-01T00:00:00Z"})

    leaving = remnants(content_of(CLAIM, pod), keyed(terminating, pod))

    assert leaving == [Key.of(CLAIM), Key.of(pod)]


@pytest.mark.parametrize("source", ["emptyDir", "hostPath", "nfs", "ephemeral", "csi"])
def test_a_volume_without_a_claim_is_named_unless_the_tool_saved_it(source):
    volumes = [{"name": "data", source: {}}, {"name": "settings", "configMap": {}}]
    content = content_of(make("Pod", spec={"volumes": volumes}))

    assert list(content.unsaved_volumes()) == ["volume data of pod db"]
    assert content.unsaved_volumes({("db", "data")}) == {}


def test_the_copy_of_a_service_is_not_backed_up():
    metadata = {"name": "k8sha-address-1", "labels": {"k8sha.dev/run": "r1"}}

    assert content_of(make("Service", metadata)).restorable == {}


def test_only_a_node_port_that_a_client_has_set_is_kept():
    fields = {"f:spec": {"f:ports": {'k:{"port":80,"protocol":"TCP"}': {"f:nodePort": {}}}}}
    ports = [{"port": port, "protocol": "TCP", "nodePort": 30000 + port} for port in (80, 443)]
    service = make("Service", {"managedFields": [{"fieldsV1": fields}]}, spec={"ports": ports})

    drop_assigned_node_ports(service)

    assert [port.get("nodePort") for port in service["spec"]["ports"]] == [30080, None]


def test_a_role_binding_follows_its_service_account():
    subjects = [{"namespace": "shop"}, {"namespace": "monitoring"}]
    binding = make("RoleBinding", version="rbac.authorization.k8s.io/v1", subjects=subjects)

    (copy,) = Destination(None, {"shop": "copy"}).moved(keyed(binding)).values()

    assert copy["subjects"] == [{"namespace": "copy"}, {"namespace": "monitoring"}]


def test_a_placeholder_is_scheduled_like_the_application():
    affinity = {"podAntiAffinity": {"rule": 1}, "podAffinity": {"rule": 2}}
    containers = [{"resources": {"requests": {"cpu": "2"}}}]
    spec = {"containers": containers, "affinity": affinity}
    pod = make("Pod", {"labels": {"app": "db"}}, spec=spec)

    manifest = placeholder(["db"], "pause", like=pod)

    assert manifest["metadata"]["labels"] == {"app": "db"}
    assert manifest["spec"]["affinity"] == {"podAntiAffinity": {"rule": 1}}
    assert manifest["spec"]["containers"][0]["resources"]["limits"]["cpu"] == "2"
