def test_tenants_are_isolated(cluster, tenant, neighbour):
    cluster.apply("k8s/web.yaml", neighbour.namespace)
    assert not tenant.can_reach("service/guestbook", neighbour.namespace)
    assert not tenant.admin.may("get", "secrets", namespace=neighbour.namespace)
