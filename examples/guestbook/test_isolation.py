def test_tenants_are_isolated(cluster, tenant, neighbour):
    cluster.apply("k8s/web.yaml", neighbour.namespace)
    assert not tenant.can_reach("service/guestbook", neighbour.namespace)
    for user in tenant.people():  # with its service accounts
        assert not user.may("get", "secrets", namespace=neighbour.namespace)
