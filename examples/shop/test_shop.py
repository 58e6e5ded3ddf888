def test_an_update_loses_no_request(cluster, apply):
    apply("k8s/")
    with cluster.traffic("service/shop") as users:
        cluster.restart("deployment/shop")
    assert users.failed == 0
