"""The pods of checks have fixed ids, except on OpenShift."""

from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.probes.cluster_health import canary
from pytest_k8sha.experiments.writes.data_loss import volume_store
from pytest_k8sha.models.tenants.tenant import Tenant

CONSTRAINTS = Kind(
    "security.openshift.io",
    "v1",
    "SecurityContextConstraints",
    "securitycontextconstraints",
    False,
    frozenset(),
)


def canary_pod(cluster):
    created = []
    cluster.resource = lambda *_: SimpleNamespace(create=lambda body, _: created.append(body))
    canary.placed(cluster, "shop", "canary")
    return created[0]["spec"]["template"]["spec"]


def volume_pod(cluster):
    return volume_store._replica_set(cluster, "store", "image", "node")["spec"]["template"]["spec"]


def tenant_pod(cluster):
    tenant = Tenant(cluster, "shop", ("shop",), {})
    return tenant_pods.pod(tenant, "image", securityContext={"fsGroup": 1})["spec"]


@pytest.mark.parametrize("build", [canary_pod, volume_pod, tenant_pod])
def test_only_openshift_gets_pods_without_ids(build, monkeypatch):
    """Elsewhere an image that runs as root needs them. OpenShift comes first, so that a changed constant would show."""
    monkeypatch.setattr(
        helper_pods, "wait_for_selected", lambda *_, **__: [{"spec": {"nodeName": "node"}}]
    )

    def fields(*kinds):
        pod = build(SimpleNamespace(kinds=kinds, state=SimpleNamespace(provider="context")))
        return {
            key for owner in (pod, *pod["containers"]) for key in owner.get("securityContext", {})
        }

    assert fields(CONSTRAINTS) & {"runAsUser", "fsGroup", "runAsNonRoot"} == {"runAsNonRoot"}
    assert "runAsUser" in fields()
