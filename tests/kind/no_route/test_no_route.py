"""The availability trials on nodes that this machine cannot reach, as with Docker Desktop."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pytest_k8sha.checks.availability.disruptions import pod_loss
from pytest_k8sha.checks.availability.disruptions.services import judge_services, service_trial
from pytest_k8sha.checks.availability.networking import (
    cluster_dns,
    ingress_controllers,
    node_network_agents,
)
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.availability import availability
from pytest_k8sha.models.routes import service_frontends
from tests.kind import serving_rig
from tests.kind.serving_rig import format_findings, verdict
from tests.kind.serving_stage import THRESHOLDS


@pytest.fixture(scope="module")
def cluster(kind_cluster, engine):
    """Its nodes drop each connection from this machine, except to the published port of the API server."""

    def change_rules(action):
        for node in kind_cluster.state.details["nodes"]:
            gateway = engine.execute(node, "ip", "-4", "route", "show", "default").stdout.split()[2]
            for match in ("-p tcp --syn ! --dport 6443", "-p udp --dport 30000:32767"):
                rule = f"-t mangle {action} PREROUTING -s {gateway} {match} -j DROP"
                engine.execute(node, "iptables", "-w", *rule.split())

    change_rules("-I")
    yield kind_cluster
    change_rules("-D")


@pytest.fixture
def shop(cluster, space, images):
    """The inventory of a Service with a pod on each node."""
    path = bundled("fixtures", "workloads") / "serving.yaml"
    _, *objects = manifests.load([path], {"image": images.probe})
    cluster.apply([serving_rig.moved(obj, space) for obj in objects])
    return serving_rig.whole(cluster, [space])


def await_more(probe, *, ok):
    """Waits for 20 further successes, or as many other requests."""

    def count():
        return sum(sample.ok is ok for sample in probe.samples())

    before = count()
    eventually(lambda: count() >= before + 20, timeout=90)


def test_a_good_service_survives_the_deletion_of_a_pod(cluster, shop):
    judge = Judge()

    pod_loss.remove(cluster, judge, shop, THRESHOLDS["delete"])

    assert verdict(judge.findings) == "passed", format_findings(judge.findings)
    assert judge.timelines


def test_an_outage_of_the_service_fails(cluster, shop, space):
    judge = Judge()
    no_pod = {"spec": {"selector": {"app": "none"}}}

    with service_trial(cluster, service_frontends.fronts(shop), THRESHOLDS["delete"]) as run:
        ((_, probe),) = run.clients
        with probe.fault("no pod is selected"):
            cluster.resource("v1", "Service").patch("web", no_pod, space)
        await_more(probe, ok=False)
    judge_services(judge, run, THRESHOLDS["delete"])

    assert probe.target.relayed
    assert verdict(judge.findings) == "failed", format_findings(judge.findings)


@pytest.mark.parametrize(("is_avoided", "expected"), [(True, "passed"), (False, "inconclusive")])
def test_a_fault_on_the_node_of_the_tunnel_is_no_outage(cluster, shop, is_avoided, expected):
    """A stopped kubelet ends the tunnel to its node, while the pods there go on serving."""
    judge = Judge()
    _, worker = cluster.state.details["nodes"]
    avoid = [worker] if is_avoided else []
    frontends = service_frontends.fronts(shop)

    with service_trial(cluster, frontends, THRESHOLDS["delete"], avoid=avoid) as run:
        ((_, probe),) = run.clients
        with run.fault("the kubelet is stopped"):
            cluster.faults.stop_kubelet(worker)
            try:
                await_more(probe, ok=is_avoided)
            finally:
                cluster.faults.start_kubelet(worker)
            await_more(probe, ok=True)
        run.await_recovery()
    judge_services(judge, run, THRESHOLDS["delete"])

    assert verdict(judge.findings) == expected, format_findings(judge.findings)


def test_a_network_policy_that_shuts_out_the_tunnel_is_no_outage(cluster, shop, space):
    frontends = [replace(frontend, timeout=2.0) for frontend in service_frontends.fronts(shop)]
    policy = {"metadata": {"name": "closed"}, "spec": {"podSelector": {}}}
    cluster.resource("networking.k8s.io/v1", "NetworkPolicy").create(policy, space)

    with service_trial(cluster, frontends, THRESHOLDS["calm"]) as run:
        assert [frontend for frontend, _ in run.unreached] == frontends


def test_an_ingress_controller_is_reached(cluster, shop, space):
    rule = {"host": "shop.test", "http": {"paths": [{"path": "/readyz"}]}}
    ingress = {"metadata": {"name": "shop"}, "spec": {"rules": [rule]}}
    controller = cluster.resource("v1", "Service").get("web", space)

    target = ingress_controllers._request_target(cluster, shop, ingress, controller)
    with availability(target, rate=10, timeout=5) as probe:
        await_more(probe, ok=True)

    assert probe.outage().failed == 0


def test_dns_is_queried_from_a_pod_on_an_unaffected_node(cluster):
    control_plane, worker = cluster.state.details["nodes"]
    server = cluster_dns.find(cluster)

    with cluster_dns.dns_probe(cluster, server, THRESHOLDS["names"], [control_plane]) as probe:
        await_more(probe, ok=True)

    assert probe.target.node == worker


def test_network_agents_are_tested_from_pods(cluster, space):
    """Only the established connection cannot be measured."""
    judge = Judge()

    node_network_agents.check_network_agents(cluster, space, THRESHOLDS, judge)

    verdicts = [str(finding.verdict) for finding in judge.findings]
    (policy,) = (finding for finding in judge.findings if "NetworkPolicy" in finding.subject)
    assert policy.is_passed, format_findings(judge.findings)
    assert verdicts.count("inconclusive") == 1, format_findings(judge.findings)
    assert "failed" not in verdicts, format_findings(judge.findings)
