def test_the_service_survives_a_killed_pod(cluster, chaos):
    cluster.apply("k8s/web.yaml")
    with cluster.traffic("service/guestbook", objective="downtime <= 2s"):
        chaos.run("pod-kill.yaml")
