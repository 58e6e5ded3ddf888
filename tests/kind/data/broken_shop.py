"""Run by tests/kind/examples/test_examples.py beside the example shop: what must not pass does not."""

import os
import ssl
import urllib.error
import urllib.request

import pytest

from pytest_k8sha.core import clock


def test_an_update_that_stops_all_pods_loses_requests(cluster, apply):
    """The loss is counted although the block ends before it, also through the tunnel."""
    apply("k8s/")
    recreate = {"spec": {"strategy": {"type": "Recreate", "rollingUpdate": None}}}
    cluster.resource("apps/v1", "Deployment").patch("shop", recreate, cluster.namespace)
    with cluster.traffic("service/shop", tunnel=True, rate=5) as tunnelled:
        with cluster.traffic("service/shop") as users:
            cluster.restart("deployment/shop", timeout=0)
    assert 0 < users.failed < users.sent
    assert 0 < tunnelled.failed < tunnelled.sent
    assert 0 < users.downtime < float("inf")


def test_a_service_that_selects_no_pod_loses_requests(cluster, apply):
    """The requests follow the Service; a forwarded port would go on reaching its healthy pod."""
    apply("k8s/")
    services = cluster.resource("v1", "Service")
    with cluster.traffic("service/shop") as users:
        services.patch("shop", {"spec": {"selector": {"app": "shpo"}}}, cluster.namespace)
        clock.pause(4)
        services.patch("shop", {"spec": {"selector": {"app": "shop"}}}, cluster.namespace)
    assert users.failed > 0
    assert [service["metadata"]["name"] for service in services.list(cluster.namespace)] == ["shop"]


def test_a_host_name_and_the_ca_of_the_run(cluster, apply):
    """Proxy and traffic ask by a name that no resolver knows, and verify its certificate."""
    ca = cluster.certificate("tls", "shop.test")
    container = {"name": "gate", "image": os.environ["K8SHA_PROBE_IMAGE"]}
    container["args"] = [
        "netexec",
        "--tls-cert-file=/tls/tls.crt",
        "--tls-private-key-file=/tls/tls.key",
    ]
    container["volumeMounts"] = [{"name": "tls", "mountPath": "/tls"}]
    pod = {"containers": [container], "volumes": [{"name": "tls", "secret": {"secretName": "tls"}}]}
    service = {"selector": {"app": "gate"}, "ports": [{"port": 443, "targetPort": 8080}]}
    head = {"apiVersion": "v1", "metadata": {"name": "gate", "labels": {"app": "gate"}}}
    apply(
        [{**head, "kind": "Pod", "spec": pod}, {**head, "kind": "Service", "spec": service}, "k8s/"]
    )

    def get(proxy, url):
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=ca))
        opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({"http": proxy, "https": proxy}), tls
        )
        return opener.open(url, timeout=30).read()

    with cluster.proxy("service/gate") as proxy:
        assert get(proxy, "https://shop.test/hostname") == b"gate"
        with pytest.raises(urllib.error.URLError, match="Hostname mismatch"):
            get(proxy, "https://other.test/")
        with pytest.raises(urllib.error.HTTPError, match="no such port: 80; allowed: 443"):
            get(proxy, "http://shop.test/")
    with cluster.proxy("service/shop") as proxy:
        assert b"Tea" in get(proxy, "http://shop.test/")
    with cluster.traffic(
        "service/gate", "/hostname", host="shop.test", ca=ca, expect="gate"
    ) as users:
        cluster.restart("deployment/shop")  # what is behind a host name is unknown, so this counts
    assert users.failed == 0
