"""The address ranges, load balancers and DNS records of two real clusters, which have the same Service range."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core import model
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.results import load
from pytest_k8sha.systems import external_dns
from tests import detection
from tests.conftest import kept

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from pytest_k8sha.results.model import Result
    from tests.integration.setups.helpers.lab import Lab

    Run = Callable[[dict[str, Any]], dict[str, Result]]

FOLDERS = [bundled("fixtures", "mutants", "addresses"), external_dns.SYSTEM.fixtures / "mutants"]
MUTANTS = {m.checks[0]: m for m in mutants.load(FOLDERS).values() if m.checks != ["FLT-XDN-001"]}
"""The contract test proves FLT-XDN-001."""
DNS = (external_dns.SYSTEM.fixtures / "good.yaml").read_text()
FAILOVER_PLAN = {
    "service": {"url": "http://127.0.0.1:1/"},
    "members": {"east": {"priority": 1}, "west": {"priority": 2}},
    "mechanism": {"orders": dict.fromkeys(("status", "switch", "drain", "failback"), "true")},
    "objectives": {"rto": "3m"},
}
"""Only its RTO is read."""


@pytest.fixture(scope="module")
def west(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Unlike east, it has no nodes."""
    folder = tmp_path_factory.mktemp("west")
    with kept(folder / "kept", "west=local,nodes=0") as local:
        yield Cluster(
            local.state, LocalProvider(), run=model.Run("r-west", "test", 2**31), private=folder
        )


@pytest.fixture(scope="module")
def run(lab: Lab, west: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Run:
    """Runs the checks with a federation plan."""
    if not lab.cluster.client.discovery.by_plural("networking.k8s.io", "servicecidrs"):
        pytest.skip("this version of Kubernetes does not serve ServiceCIDR")
    folder = tmp_path_factory.mktemp("ranges")
    files = {"east": lab.cluster.state.kubeconfig, "west": west.state.kubeconfig}
    clusters = {
        name: {"provider": "context", "kubeconfig": str(file)} for name, file in files.items()
    }
    (folder / "fleet.yaml").write_text(yaml.safe_dump({"clusters": clusters}))
    (folder / "failover.yaml").write_text(yaml.safe_dump(FAILOVER_PLAN))
    for cluster in (lab.cluster, west):
        cluster.await_kinds(
            cluster.apply(manifests.load([external_dns.SYSTEM.fixtures / "crd.yaml"]))
        )
    apply(lab.cluster, yaml.safe_load_all(DNS))

    def results(plan: dict[str, Any]) -> dict[str, Result]:
        (folder / "plan.yaml").write_text(yaml.safe_dump(plan))
        record = folder / "out" / "record.jsonl"
        record.unlink(missing_ok=True)
        options = ["--fleet", folder / "fleet.yaml", "--out", record.parent, "--"]
        options += [
            f"--k8sha-federation={folder / 'plan.yaml'}",
            f"--k8sha-failover={folder / 'failover.yaml'}",
        ]
        done = lab.home.run("run", *MUTANTS, *options)
        assert record.exists(), done.stdout + done.stderr
        return {result.name: result for result in load([record]).results}

    return results


def apply(cluster: Cluster, objects: Iterable[dict[str, Any]]) -> None:
    for obj in objects:
        cluster.apply([{key: value for key, value in obj.items() if key != "status"}])
        if "status" in obj:
            resource, metadata = cluster.resource(obj["apiVersion"], obj["kind"]), obj["metadata"]
            resource.patch(
                metadata["name"],
                {"status": obj["status"]},
                metadata["namespace"],
                subresource="status",
            )


def test_the_good_set_up_passes(west: Cluster, run: Run) -> None:
    """The network routes only pods, and west has its own owner id and records."""
    apply(west, yaml.safe_load_all(DNS.replace("east", "west").replace("PRIMARY", "SECONDARY")))
    networks = [{"clusters": ["east", "west"], "routes": ["pods"]}]
    results = run({"networks": networks, "ranges": {"west": {"pods": ["10.20.0.0/16"]}}})
    assert {check: str(result.verdict) for check, result in results.items()} == dict.fromkeys(
        MUTANTS, "passed"
    )


def test_the_mutants_fail(west: Cluster, run: Run) -> None:
    objects = list(yaml.safe_load_all(DNS))
    # patches before overlays.
    for mutant in (MUTANTS[check] for check in sorted(MUTANTS, reverse=True)):
        objects = mutant.changed(objects)
    apply(west, objects)
    try:
        results = run(MUTANTS["FLT-RNG-001"].plan)
    finally:
        west.resource("v1", "Node").delete("misaddressed")
        west.resource("v1", "Service").delete("fixed", "default")
    for mutant in MUTANTS.values():
        detection.assert_detected(mutant, results)
