"""A pod asks for a probe: what it sees of a service counts, and a broken connection to the pod does not."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

import pytest

from benchmarks.outages import Truth
from pytest_k8sha import availability, inside
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from tests.kind import kind_clusters
from tests.kind.kind_clusters import Images


@dataclass
class Web:
    """A server behind a Service of the name ``web``."""

    cluster: Cluster
    namespace: str
    pod: dict[str, Any]

    @property
    def name(self) -> str:
        return str(self.pod["metadata"]["name"])

    def url(self, path: str = "hostname", host: str = "web") -> str:
        return f"http://{host}.{self.namespace}.svc/{path}"


@pytest.fixture(scope="module")
def web(kind_cluster: Cluster, images: Images) -> Iterator[Web]:
    namespace = kind_cluster.create_namespace("inside")
    spec = {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]}
    kind_cluster.resource("v1", "Service").create(
        {"metadata": {"name": "web"}, "spec": spec}, namespace
    )
    serve = ["netexec", "--http-port=8080", "--udp-port=-1"]
    yield Web(
        kind_cluster,
        namespace,
        kind_clusters.pod(kind_cluster, namespace, images.probe, serve, labels={"app": "web"}),
    )
    kind_cluster.delete_namespace(namespace, wait=False)


def test_a_silence_is_measured_by_a_pod(web: Web) -> None:
    """The server stands still for a time that is known, and the interval holds it. Then the API server stands still, by
    which the way to the pod leads: the samples of that time are missed, and none of them has failed."""
    faults, node = web.cluster.faults, web.pod["spec"]["nodeName"]
    container = web.pod["status"]["containerStatuses"][0]["containerID"].partition("://")[2]
    target = inside(web.cluster, web.url(), expect=web.name, instance="body")
    with availability(target, rate=10, timeout=1.0, settle=60) as probe:
        moments = []
        for change in (faults.freeze_container, faults.thaw_container):
            before = clock.now()
            change(node, container)
            moments.append((before, clock.now()))
            # many samples: where the way to the pod is slow, most of them are missed.
            clock.pause(4.0)
        truth = Truth(*moments)
        eventually(
            lambda: sum(s.ok and s.sent > truth.end[1] for s in probe.samples()) > 5, timeout=60
        )
        outage = probe.outage()
        faults.freeze("kube-apiserver")
        try:
            clock.pause(2.5)
        finally:
            faults.thaw("kube-apiserver")
        thawed = clock.now()
        eventually(lambda: sum(s.ok and s.sent > thawed for s in probe.samples()) > 5, timeout=60)
    assert outage.longest.lo <= truth.most
    assert truth.least <= outage.longest.hi
    assert outage.longest.lo > 0
    assert outage.outcomes[RequestOutcome.TIMEOUT] > 3
    assert set(outage.instances) == {web.name}
    whole = probe.outage()
    assert whole.failed == outage.failed
    assert whole.missed > outage.missed + 10
    assert all(
        s.scheduled <= s.sent <= s.done
        for s in whole.samples
        if s.outcome is not RequestOutcome.MISSED
    )


def test_a_pod_that_is_lost_says_nothing(web: Web) -> None:
    """The probe's own pod is deleted: nobody asks any more, which is neither success nor failure."""
    pods = web.cluster.resource("v1", "Pod")
    target = inside(web.cluster, web.url(), expect=web.name, namespace=web.namespace)
    with availability(target, rate=10, settle=60, objective="error_rate <= 10%") as probe:
        eventually(lambda: len(probe.samples()) > 5, timeout=60)
        (mine,) = (n for p in pods.list(web.namespace) if (n := p["metadata"]["name"]) != web.name)
        pods.delete(mine, web.namespace, grace=0)
        # The pod may have asked for a while since it was ordered to end.
        eventually(lambda: (seen := probe.outage()).missed > max(10, seen.sent), timeout=120)
    assert probe.outage().failed == 0
    assert probe.outage().verdict() is Verdict.INCONCLUSIVE


def dns_server(web):
    return web.cluster.resource("v1", "Service").get("kube-dns", "kube-system")["spec"]["clusterIP"]


@pytest.mark.parametrize(
    "url", ["tcp://web.{namespace}.svc:80", "dns://{dns}/web.{namespace}.svc.cluster.local"]
)
def test_a_pod_connects_and_resolves_names(web, url):
    """An established connection is a success, whatever the server would answer."""
    target = inside(web.cluster, url.format(namespace=web.namespace, dns=dns_server(web)))
    with availability(target, rate=10, timeout=5.0, settle=60) as probe:
        eventually(lambda: sum(s.ok for s in probe.samples()) > 10, timeout=60)
    assert probe.outage().failed == 0


NEVER_UP = {
    # With the final dot, the cluster DNS answers by itself, and asks no upstream server.
    "http://nobody.{namespace}.svc.cluster.local./hostname": "no such host",
    "http://web.{namespace}.svc/echo?msg=sorry&code=503": "wrong answer",
    "tcp://{pod}:9": "refused",
    "dns://{dns}/nobody.{namespace}.svc.cluster.local": "NXDOMAIN|no address",
    # A node rejects about one datagram a second (net.ipv4.icmp_ratelimit), and drops the others.
    "dns://{pod}/web.{namespace}.svc.cluster.local": "refused|timeout",
}


@pytest.fixture(scope="module")
def failed_probes(web):
    """The probes run concurrently, because each waits for its timeout."""
    values = {"namespace": web.namespace, "pod": web.pod["status"]["podIP"], "dns": dns_server(web)}

    def probe(url):
        options = {"expect": "welcome"} if url.startswith("http") else {}
        with availability(
            inside(web.cluster, url.format(**values), **options), rate=10, timeout=5.0, settle=20
        ):
            raise AssertionError("the block must not begin")

    with ThreadPoolExecutor(len(NEVER_UP)) as pool:
        return {url: pool.submit(probe, url) for url in NEVER_UP}


@pytest.mark.parametrize("url", NEVER_UP)
def test_a_target_that_was_never_up_is_inconclusive(failed_probes, url):
    with pytest.raises(Inconclusive, match=NEVER_UP[url]):
        failed_probes[url].result()
