def test_the_backup_restores_in_another_cluster(fleet):
    east, west = fleet["east"], fleet["west"]
    east.apply("k8s/store.yaml", role="primary", standby="")
    east.request("service/guestbook", "PUT /entries/1", "hello")

    west.restore(east.backup())
    assert west.request("service/guestbook", "GET /entries").json() == {"1": "hello"}
