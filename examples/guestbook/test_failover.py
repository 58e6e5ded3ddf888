def write(cluster, key, value):
    cluster.request("service/guestbook", f"PUT /entries/{key}", value)


def read(cluster):
    return cluster.request("service/guestbook", "GET /entries").json()


def test_the_standby_takes_over_with_every_write(fleet):
    east, west = fleet["east"], fleet["west"]
    west.apply("k8s/store.yaml", role="standby", standby="")
    east.apply("k8s/store.yaml", role="primary", standby=west.address("service/guestbook"))

    traffic = east.traffic("service/guestbook", standby=west, objective="recovery <= 10s")
    with traffic, east.writes(write, read, standby=west), east.cluster_lost():
        west.request("service/guestbook", "POST /promote")
