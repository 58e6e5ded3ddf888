"""A pod asks for a probe: what it sees of a service counts, and a broken connection to the pod does not."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from benchmarks.outages import Truth
from pytest_k8sha import _clock, availability, inside
from pytest_k8sha._wait import eventually
from pytest_k8sha.errors import Inconclusive
from pytest_k8sha.fleet.cluster import Cluster
from pytest_k8sha.model import Verdict
from pytest_k8sha.probes.sample import Outcome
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
    kind_cluster.resource("v1", "Service").create({"metadata": {"name": "web"}, "spec": spec}, namespace)
    serve = ["netexec", "--http-port=8080", "--udp-port=-1"]
    yield Web(
        kind_cluster, namespace, kind_clusters.pod(kind_cluster, namespace, images.probe, serve, labels={"app": "web"})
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
            before = _clock.now()
            change(node, container)
            moments.append((before, _clock.now()))
            _clock.pause(4.0)  # many samples: where the way to the pod is slow, most of them are missed
        truth = Truth(*moments)
        eventually(lambda: sum(s.ok and s.sent > truth.end[1] for s in probe.samples()) > 5, timeout=60)
        outage = probe.outage()
        faults.freeze("kube-apiserver")
        try:
            _clock.pause(2.5)
        finally:
            faults.thaw("kube-apiserver")
        thawed = _clock.now()
        eventually(lambda: sum(s.ok and s.sent > thawed for s in probe.samples()) > 5, timeout=60)
    assert outage.longest.lo <= truth.most
    assert truth.least <= outage.longest.hi
    assert outage.longest.lo > 0
    assert outage.outcomes[Outcome.TIMEOUT] > 3
    assert set(outage.instances) == {web.name}
    whole = probe.outage()
    assert whole.failed == outage.failed
    assert whole.missed > outage.missed + 10
    assert all(s.scheduled <= s.sent <= s.done for s in whole.samples if s.outcome is not Outcome.MISSED)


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


def test_what_a_pod_is_told_is_judged(web: Web) -> None:
    """A name without an address, and an error page in place of the answer: neither is a service that is up."""
    for url, said in ((web.url(host="nobody"), "no such host"), (web.url("echo?msg=sorry&code=503"), "wrong answer")):
        with pytest.raises(Inconclusive, match=said):
            with availability(inside(web.cluster, url, expect="welcome"), rate=10, timeout=5.0, settle=20):
                pytest.fail("the block must not begin")


def test_connections_are_made_by_a_pod(web: Web) -> None:
    """One that opens is a success, though the far side has no such page; nobody listens at the other port."""
    target = inside(web.cluster, f"tcp://web.{web.namespace}.svc:80")
    with availability(target, rate=10, timeout=5.0, settle=60) as probe:
        eventually(lambda: sum(s.ok for s in probe.samples()) > 10, timeout=60)
    assert probe.outage().failed == 0
    with pytest.raises(Inconclusive, match="refused"):
        with availability(
            inside(web.cluster, f"tcp://{web.pod['status']['podIP']}:9"), rate=10, timeout=5.0, settle=20
        ):
            pytest.fail("the block must not begin")


def test_names_are_asked_for_by_a_pod(web: Web) -> None:
    """The cluster's name server has an address for a Service, and none for a name that nobody has. Who serves no names
    answers nothing."""
    server = web.cluster.resource("v1", "Service").get("kube-dns", "kube-system")["spec"]["clusterIP"]
    name = f"{web.namespace}.svc.cluster.local"
    target = inside(web.cluster, f"dns://{server}/web.{name}")
    with availability(target, rate=10, timeout=5.0, settle=60) as probe:
        eventually(lambda: sum(s.ok for s in probe.samples()) > 10, timeout=60)
    assert probe.outage().failed == 0
    for url, said in (
        (f"dns://{server}/nobody.{name}", "NXDOMAIN|no address"),
        # A node says about once a second that nobody listens there (net.ipv4.icmp_ratelimit), and is silent in between.
        (f"dns://{web.pod['status']['podIP']}/web.{name}", "refused|timeout"),
    ):
        with pytest.raises(Inconclusive, match=said):
            with availability(inside(web.cluster, url), rate=10, timeout=5.0, settle=20):
                pytest.fail("the block must not begin")
