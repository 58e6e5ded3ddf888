"""Services as the pods of a cluster find and reach them: good ones pass, and each mutant fails, and says why."""

from __future__ import annotations

import base64
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.failover import service_dns, service_reachability
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.federation.plan import Plan
from tests import detection
from tests.integration.helpers import name_server
from tests.kind import kind_clusters
from tests.kind.kind_clusters import Images
from tests.kind.serving_rig import format_findings, verdict
from tests.matrix import Matrix

CHECK = "FLT-NET-003"
MUTANTS = {
    str(m.name): m
    for m in mutants.load([bundled("fixtures", "mutants", "federation-pods")]).values()
}
GOOD = [
    {"url": "http://web.${space}.svc/hostname", "expect": "pod-"},
    {"url": "tcp://db.${space}.svc:80"},
    {"url": "https://kubernetes.default.svc/livez", "ca": "${ca}", "expect": "ok"},
]


class Shop:
    """Two servers, each behind a Service of its name; ``values`` are what the plans' ``${…}`` stand for."""

    def __init__(self, cluster: Cluster, images: Images, folder: Path) -> None:
        self.cluster, self.space = cluster, cluster.create_namespace("fleet")
        self.pods = {}
        for name in ("web", "db"):
            spec = {"selector": {"app": name}, "ports": [{"port": 80, "targetPort": 8080}]}
            cluster.resource("v1", "Service").create(
                {"metadata": {"name": name}, "spec": spec}, self.space
            )
            args = ["netexec", "--http-port=8080", "--udp-port=8081"]
            self.pods[name] = kind_clusters.pod(
                cluster, self.space, images.probe, args, labels={"app": name}
            )
        config = yaml.safe_load(Path(cluster.state.kubeconfig).read_text())["clusters"][0][
            "cluster"
        ]
        (folder / "ca.crt").write_bytes(base64.b64decode(config["certificate-authority-data"]))
        self.values = {"space": self.space, "ca": str(folder / "ca.crt")}

    def plan(self, services: Sequence[Mapping[str, Any]], **more: Any) -> Plan:
        return Plan.model_validate(
            {"services": manifests.fill(list(services), self.values), **more}
        )

    def connects(self, source: str, target: str) -> bool:
        words = ("connect", f"{target}:80", "--timeout=1s")
        return tenant_pods.call(self.cluster.client, self.pods[source], *words).code == 0

    def judged(self, services: Sequence[Mapping[str, Any]]) -> list[Finding]:
        judge = Judge(rule=CHECK)
        service_reachability.judge_pods(judge, {"east": self.cluster}, self.plan(services).services)
        return judge.findings


@pytest.fixture(scope="module")
def shop(
    kind_cluster: Cluster, images: Images, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Shop]:
    made = Shop(kind_cluster, images, tmp_path_factory.mktemp("fleet"))
    yield made
    kind_cluster.delete_namespace(made.space, wait=False)


def test_services_that_pods_reach_pass(shop: Shop, matrix: Matrix) -> None:
    """By HTTP, by TCP, and by HTTPS under the cluster's own authorities. Nothing of the look is left."""
    found = shop.judged(GOOD)
    matrix.put(CHECK, "federation-pods/good", verdict(found))
    assert [f.verdict for f in found] == [Verdict.PASSED] * len(GOOD), format_findings(found)
    spaces = [
        one
        for one in shop.cluster.resource("v1", "Namespace").list()
        if one["status"]["phase"] == "Active"
    ]
    assert [
        name for one in spaces if (name := one["metadata"]["name"]).startswith("k8sha-ask")
    ] == []


@pytest.fixture(scope="module")
def findings(shop: Shop) -> list[Finding]:
    """One look at all mutants: each has services of its own."""
    overlay = [one for mutant in MUTANTS.values() for one in mutant.overlay]
    shop.cluster.apply(manifests.fill(overlay, shop.values), shop.space)
    eventually(lambda: not shop.connects("web", "db"), what="the policy is in force", timeout=60)
    return shop.judged(
        [service for mutant in MUTANTS.values() for service in mutant.plan["services"]]
    )


@pytest.mark.parametrize("name", sorted(MUTANTS))
def test_a_service_that_pods_do_not_reach_fails(
    name: str, shop: Shop, findings: list[Finding], matrix: Matrix
) -> None:
    """Each of its services is told with the cluster and what came of it."""
    mutant = MUTANTS[name]
    subjects = {
        f"{one.target.name} from a pod of east"
        for one in shop.plan(mutant.plan["services"]).services
    }
    found = [f for f in findings if f.subject in subjects]
    matrix.put(CHECK, f"federation-pods/{name}", verdict(found))
    assert [f.verdict for f in found] == [Verdict.FAILED] * len(subjects), format_findings(findings)
    detection.assert_detected(mutant, {CHECK: found})


def test_the_machine_of_the_run_has_an_address_for_it(shop: Shop) -> None:
    """The name that no pod knows leads somewhere from here: only a pod shows that it is of no use to pods."""
    with name_server.serving({"shop.fleet.svc.cluster.local": "127.0.0.2"}) as server:
        services = MUTANTS["name-of-this-machine"].plan["services"]
        (lead,) = service_dns.resolve_services(shop.plan(services, resolvers={"east": server}))
    assert lead.addresses == ("127.0.0.2",)
