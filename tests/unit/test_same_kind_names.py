"""A custom resource is not treated as the Kubernetes kind of the same name."""

from __future__ import annotations

from typing import Any
from unittest.mock import MagicMock

import pytest

from pytest_k8sha.checks.tenancy.provisioning import leftovers
from pytest_k8sha.cli.project import first_test, repository
from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.experiments.backups.manifests.apply import in_order
from pytest_k8sha.experiments.traffic.service_route import ServiceRoute
from pytest_k8sha.models.tenants import template
from pytest_k8sha.systems.velero import expected, volumes
from pytest_k8sha.systems.velero.archive import Stored

CUSTOM = "broker.example.com/v1"


def obj(
    api_version: str, kind: str, name: str = "orders", namespace: str = "shop", **fields: Any
) -> dict[str, Any]:
    return {
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {"name": name, "namespace": namespace},
        **fields,
    }


@pytest.mark.parametrize(
    ("api_version", "kind"),
    [
        ("batch/v1", "Job"),
        ("v1", "PersistentVolume"),
        ("snapshot.storage.k8s.io/v1", "VolumeSnapshot"),
    ],
)
def test_velero_must_restore_custom_resources(api_version: str, kind: str) -> None:
    """Otherwise a restore that lost the object would pass."""
    status = {"completionTime": "2026-01-01T00:00:00Z"}
    assert expected.unrestored_reason(obj(api_version, kind, status=status))
    assert not expected.unrestored_reason(obj(CUSTOM, kind, status=status))


def test_custom_claim_has_no_volume() -> None:
    """It need not even have a spec."""
    claim = obj(CUSTOM, "PersistentVolumeClaim")
    assert volumes._claims(Stored("nightly", {Key.of(claim): claim}, {})) == []


def test_custom_namespace_is_restored_after_namespaces() -> None:
    """It is in a namespace, so it cannot be applied in the same batch."""
    objects = [obj(CUSTOM, "Namespace"), obj("v1", "Secret"), obj("v1", "Namespace", "shop", "")]
    ordered = in_order({Key.of(o): o for o in objects})
    assert [key.qualified for key, _ in ordered] == [
        "Namespace",
        "Secret",
        "Namespace.broker.example.com",
    ]


def test_template_applies_a_custom_namespace(monkeypatch: pytest.MonkeyPatch) -> None:
    """It is not sent to the API for Kubernetes namespaces."""
    custom, cluster = obj(CUSTOM, "Namespace"), MagicMock()
    monkeypatch.setattr(template, "prepare", lambda order: (order, [custom]))
    monkeypatch.setattr(template, "describe", lambda *_: MagicMock(namespaces=(), namespace="shop"))
    template.establish(cluster, MagicMock())
    cluster.apply.assert_called_with([custom], "shop")
    cluster.resource.return_value.create.assert_not_called()


@pytest.mark.parametrize(
    ("group", "found"), [("coordination.k8s.io", 0), ("broker.example.com", 1)]
)
def test_custom_lease_is_a_leftover(group: str, found: int) -> None:
    """Only the Leases of Kubernetes are ignored after a tenant is deleted."""
    cluster = MagicMock(
        kinds=[MagicMock(group=group, kind="Lease", verbs=["list"], namespaced=True)]
    )
    cluster.client.get.return_value = {"items": [obj(f"{group}/v1", "Lease")]}
    tenant = MagicMock(namespaces=("shop",), personas={})
    tenant.name = "shop"
    assert len(leftovers.remains(cluster, tenant).found) == found


def test_first_test_ignores_custom_services_and_namespaces() -> None:
    """The request goes to the workload, and the Kubernetes namespace is still created."""
    container = {"readinessProbe": {"httpGet": {"port": 80}}}
    objects = [
        obj("v1", "Pod", spec={"containers": [container]}),
        obj(CUSTOM, "Service", spec={"selector": "app=orders"}),
        obj(CUSTOM, "Namespace", "shop"),
    ]
    assert [request.reference for request in first_test._requests(objects)] == ["pod/orders"]
    assert '"Namespace"' in first_test._applied(["deploy"], objects)


def test_traffic_to_a_custom_service_is_a_usage_error() -> None:
    """The error names the API group."""
    with pytest.raises(UsageError, match=r"service\.broker\.example\.com/orders"):
        ServiceRoute(MagicMock(), obj(CUSTOM, "Service"), 0)


def test_custom_stateful_set_is_not_a_workload_to_wait_for() -> None:
    """The generated test would wait for ``statefulset/orders``, which does not exist."""
    built_in = obj("apps/v1", "StatefulSet", "db")
    assert repository.workloads([obj("apps.kruise.io/v1beta1", "StatefulSet"), built_in]) == [
        built_in
    ]


@pytest.mark.parametrize(
    "skipped",
    [
        obj("v1", "Namespace", "kube-system", ""),
        obj("v1", "ServiceAccount", "default"),
        obj("v1", "ConfigMap", "kube-root-ca.crt"),
        obj("v1", "Service", "kubernetes", "default"),
        obj("v1", "Secret", type="kubernetes.io/service-account-token"),
        obj("v1", "Pod", status={"phase": "Succeeded"}),
        obj("discovery.k8s.io/v1", "EndpointSlice", "kubernetes", "default"),
        obj("scheduling.k8s.io/v1", "PriorityClass", "system-node-critical", ""),
    ],
    ids=lambda skipped: skipped["kind"],
)
def test_backup_does_not_skip_custom_resources(skipped: dict[str, Any]) -> None:
    """Only the built-in object is left out of a backup."""
    assert normalize.skipped(skipped)
    assert not normalize.skipped({**skipped, "apiVersion": CUSTOM})
