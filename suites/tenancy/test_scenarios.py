"""Scenarios of tenant isolation, with real packets between real pods.

To test your own application, copy a test, apply your manifests, and remove ``agnhost``.
"""

from pathlib import Path

import pytest

FIXTURES = Path(__file__).parents[2] / "fixtures" / "scenarios"

pytestmark = [pytest.mark.k8sha_requires("nodes:real"), pytest.mark.k8sha_impact("exercise")]


def test_a_tenant_reaches_its_own_service(cluster, tenant, agnhost):
    manifest = FIXTURES / "tenant-web.yaml"
    cluster.apply(manifest, tenant.namespace, image=agnhost(cluster), tenant=tenant.name)

    assert tenant.can_reach("service/k8sha-web", tenant.namespace)


def test_a_tenant_is_isolated_from_its_neighbour(cluster, tenant, neighbour, agnhost):
    manifest = FIXTURES / "tenant-web.yaml"
    cluster.apply(manifest, neighbour.namespace, image=agnhost(cluster), tenant=neighbour.name)

    assert not tenant.can_reach("service/k8sha-web", neighbour.namespace)
    assert not tenant.admin.may("delete", "pods", namespace=neighbour.namespace)
    for user in tenant.people():  # with its service accounts
        assert not user.may("get", "secrets", namespace=neighbour.namespace)
