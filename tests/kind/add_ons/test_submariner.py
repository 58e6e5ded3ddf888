"""A real Submariner on two kind clusters: the good installation, and faults whose effect requests show.

FLT-MSH-001 is not among these tests: it calls a name in ``clusterset.local``, which tests/boundary refuses.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from functools import partial
from os import environ
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.api.overview import look
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.experiments.meshes.callers import Caller
from pytest_k8sha.experiments.meshes.testbed import Testbed
from pytest_k8sha.results import load
from pytest_k8sha.systems.mcs_api import checks as mcs
from pytest_k8sha.systems.submariner import checks
from pytest_k8sha.systems.submariner.service_meshes import Submariner
from tests import detection
from tests.integration.helpers.commands import Home
from tests.kind import kind_clusters, plugin_rig, trial_services
from tests.kind.add_ons import submariner_rig
from tests.kind.add_ons.submariner_rig import NAMESPACE, await_connection, kubectl
from tests.kind.kind_clusters import Images
from tests.kind.trial_services import await_server

NODES = {"east": 2, "west": 1}
"""Each node has a gateway, so only east has a standby."""


@pytest.fixture(scope="module")
def probe_image(engine: Engine, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    image = submariner_rig.image(engine, tmp_path_factory.mktemp("image"))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("K8SHA_PROBE_IMAGE", image)
        yield image


@pytest.fixture(scope="module")
def clusters(
    probe_image: str, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Fleet]:
    folder, kept = tmp_path_factory.mktemp("submariner"), environ.get("K8SHA_TEST_SUBMARINER_FLEET")
    configs = {
        name: submariner_rig.configuration(folder, n, nodes)
        for n, (name, nodes) in enumerate(NODES.items())
    }
    orders = [
        images.order(name, config=config, **{"probe-image": probe_image})
        for name, config in configs.items()
    ]
    with (
        nullcontext(kind_clusters.opened(Path(kept)))
        if kept
        else kind_clusters.fleet(folder, *orders) as fleet
    ):
        if not kept:  # else a folder in which another program keeps these clusters, with Submariner
            submariner_rig.install([fleet[name] for name in NODES])
        yield fleet


@pytest.fixture(scope="module")
def exported(clusters: Fleet) -> Iterator[tuple[Testbed, Testbed]]:
    """A Service that both clusters export, and that has a pod only in west."""
    namespace = nonce("shop")
    east, west = (trial_services.testbed(clusters[name], namespace) for name in NODES)
    failover = Submariner().fail_over(east.service, west.service)
    with east.running([]), west.running(["west"], []):
        east.configure(failover.local)
        west.configure(failover.remote)
        yield east, west


@pytest.fixture
def caller(exported: tuple[Testbed, Testbed]) -> Caller:
    """A pod in east, whose requests reach the Service in west through the tunnel before the test."""
    east, west = exported
    service = west.service.cluster.resource("v1", "Service").get(
        west.service.name, west.service.namespace
    )
    result = east.caller(host=service["spec"]["clusterIP"])
    await_server(result, "server-west")
    return result


def judged(check: Callable[..., None], cluster: Cluster) -> Judge:
    cluster.snapshot.forget()
    check(cluster, judge := Judge())
    return judge


@contextmanager
def blocked_tunnel(cluster: Cluster) -> Iterator[None]:
    rule = "INPUT -p udp --dport 4500 -j DROP"
    submariner_rig.iptables(cluster, f"-I {rule}")
    try:
        yield
    finally:
        submariner_rig.iptables(cluster, f"-D {rule}")


def test_the_good_installation(
    clusters: Fleet, images: Images, caller: Caller, tmp_path: Path
) -> None:
    """As a user runs it. The only failure is true: west has one node."""
    orders = [
        plugin_rig.order(clusters[name].state.details["cluster"], images, name) for name in NODES
    ]
    home, names = Home(tmp_path), ["FLT-SUB", "FLT-MCS", "FLT-RNG"]
    completed = home.run("run", *names, *(f"--cluster={order}" for order in orders), "--out=out")
    results = load(list((home.work / "out").rglob("record.jsonl"))).results
    for result in results:
        print(result.name, result.cluster, result.verdict, result.reason, *result.measures)  # noqa: T201 - the figures
    not_passed = {
        (result.name, result.cluster): result.verdict
        for result in results
        if result.verdict != "passed"
    }
    expected = {("FLT-SUB-001", "west"): "failed", ("FLT-SUB-004", "west"): "not evaluated"}
    assert not_passed == expected, completed.stdout + completed.stderr
    assert detection.codes(judged(checks.check_gateways, clusters["west"])) == ["no-standby"]
    objects = kubectl(
        clusters["east"], "get", "clusters.submariner.io,submariners,brokers", "-A", "-o", "yaml"
    )
    (home.work / "objects.yaml").write_text(objects)
    linted = home.run("lint", "objects.yaml")
    assert linted.code == 0, linted.stdout


def test_a_blocked_tunnel(clusters: Fleet, caller: Caller) -> None:
    with blocked_tunnel(clusters["west"]):
        await_server(caller, "")
        await_connection(clusters["east"], "error")
        assert detection.codes(judged(checks.check_connections, clusters["east"])) == [
            "not-connected"
        ]
    await_connection(clusters["east"])
    assert judged(checks.check_connections, clusters["east"]).conclude()[0] is Verdict.PASSED


def test_an_export_that_conflicts(
    clusters: Fleet, exported: tuple[Testbed, Testbed], caller: Caller
) -> None:
    east, _ = exported
    export, service = (
        Submariner().fail_over(east.service, exported[1].service).local[0],
        east.service.manifest(),
    )
    service["spec"]["ports"][0]["port"] = 80

    def codes() -> list[str]:
        mcs.judge_exports(judge := Judge(), mcs.look(look(clusters), Plan()))
        return detection.codes(judge)

    east.configure([service, export])
    try:
        assert set(eventually(codes, what="an export fails", timeout=60, interval=1)) == {
            "export-condition:Conflict"
        }
    finally:
        east.configure([export])
    eventually(lambda: not codes(), what="the conflict has ended", timeout=60, interval=1)


def test_an_import_of_a_cluster_whose_agent_is_down(
    clusters: Fleet, exported: tuple[Testbed, Testbed], caller: Caller
) -> None:
    """West deletes its export and its pod, and the imports still name it."""
    (_, west), scale = (
        exported,
        partial(kubectl, clusters["west"], "-n", NAMESPACE, "scale", "deployment"),
    )
    export = Submariner().fail_over(exported[0].service, west.service).remote
    try:
        for name in ("submariner-operator", "submariner-lighthouse-agent"):
            scale(name, "--replicas=0")
            label = "control-plane" if name == NAMESPACE else "app"
            kubectl(clusters["west"], "-n", NAMESPACE, "delete", "pods", "-l", f"{label}={name}")
        west.configure([])
        trial_services.delete_server(west, "west")
        await_server(caller, "")
        mcs.check_imports(
            look(clusters), Plan.model_validate({"propagation": {"within": 5}}), judge := Judge()
        )
        assert set(detection.codes(judge)) == {"import-out-of-sync"}
    finally:
        scale("submariner-operator", "submariner-lighthouse-agent", "--replicas=1")
        west.configure(export)
        west.start(["west"])


def test_a_blocked_tunnel_without_health_checks(clusters: Fleet, caller: Caller) -> None:
    """The gateway reports the tunnel as connected."""
    with submariner_rig.without_health_checks(clusters["west"]), blocked_tunnel(clusters["east"]):
        await_server(caller, "")
        await_connection(clusters["west"])
        assert (
            judged(checks.check_connections, clusters["west"]).conclude()[0] is Verdict.INCONCLUSIVE
        )


def test_the_standby_becomes_active_and_then_the_last_gateway_hangs(clusters: Fleet) -> None:
    """No gateway is left to delete the object of the last one, which still says active and connected."""
    east = clusters["east"]

    def active() -> list[str]:
        objects: list[Any] = submariner_rig.gateways(east)
        return [obj["metadata"]["name"] for obj in objects if obj["status"]["haStatus"] == "active"]

    await_connection(east)
    (first,) = active()
    with submariner_rig.hanging_gateway(first):
        (second,) = eventually(
            active, timeout=120, interval=2, accept=lambda now: len(now) == 1 and now != [first]
        )
        await_connection(east)
        assert detection.codes(judged(checks.check_gateways, east)) == ["no-standby"]
        with submariner_rig.hanging_gateway(second), blocked_tunnel(clusters["west"]):
            await_connection(clusters["west"], "error")
            clock.pause(checks.STALE_AFTER)
            await_connection(east)
            assert detection.codes(judged(checks.check_connections, east)) == ["no-active"]
            assert detection.codes(judged(checks.check_gateways, east)) == [
                "gateway-failed",
                "no-active",
            ]
