"""What clusters share, on two real ones: drift, propagation, names, endpoints, exports. The good set-up passes every
check, and each mutant fails its own.

East is the kept cluster that other tests use as well. Both are contexts of somebody else's to the runs here.
"""

from __future__ import annotations

import os
import socket
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.rules import mutants
from pytest_k8sha.rules.catalogue import Catalogue
from pytest_k8sha.rules.mutants import Mutant
from tests import detection
from tests.conftest import KeptCluster
from tests.integration.helpers import name_server
from tests.integration.helpers.local_clusters import make, provider_in
from tests.mutants import fleets

ROOT = Path(__file__).parents[3]
FIXTURES, SUITE = ROOT / "fixtures", ROOT / "suites" / "failover"
MUTANTS = {m.name: m for m in mutants.load([FIXTURES / "mutants" / "federation"]).values()}
CATALOGUE = Catalogue.of(
    [SUITE / f"test_{name}.py" for name in ("drift", "discovery", "propagation")]
)
LOOK = [name for name, mutant in MUTANTS.items() if mutant.together == "look"]
ZONE = {
    "kubernetes.default.svc": "127.0.0.2",
    "kubernetes.default": "127.0.0.3",
    "kubernetes": "127.0.0.4",
    "shop.example": "127.0.0.2",
}
"""Where names lead: .2 is east's, .3 west's, and .4 is east's by a slow way. The first three are in the certificates of
API servers."""

PIECE = 0.6
"""Seconds that the slow way holds back each piece of an answer. With TLS there are two or more, and so it takes longer
than a second, and far less than what is given up."""

Results = dict[str, dict[str, Any]]


@dataclass
class Fleet:
    """East and west with the shop in both, ways to them on loopback, and a name server."""

    clusters: dict[str, Cluster]
    env: dict[str, str]
    folder: Path
    values: dict[str, str]

    def put(self, name: str, objects: Sequence[dict[str, Any]]) -> None:
        """Applies the shop to a cluster, with its own number of replicas, unless the objects say another one."""
        cluster, own = self.clusters[name], {"east": 1, "west": 2}[name]
        for one in objects:
            if one["kind"] == "Deployment":
                one["spec"].setdefault("replicas", own)
        cluster.apply(objects)
        status = {"status": {"loadBalancer": {"ingress": [{"ip": f"127.0.0.{own + 1}"}]}}}
        cluster.resource("v1", "Service").patch("web", status, "shop", subresource="status")

    def judged(
        self,
        name: str,
        checks: Sequence[str],
        plan: Mapping[str, Any],
        more: Sequence[str] = (),
        *,
        lost: bool = False,
    ) -> Results:
        """The results by check of a run as a user starts it; with a third cluster that is ``lost`` where that is so."""
        folder = self.folder / name
        folder.mkdir()
        orders = {
            name: {
                "provider": "context",
                "kubeconfig": cluster.state.kubeconfig,
                "ceiling": "exercise",
                "uid": cluster.capabilities.uid,
            }
            for name, cluster in self.clusters.items()
        }
        if lost:
            orders["gone"] = {"provider": "context", "kubeconfig": self.values["gone"]}
        (folder / "fleet.yaml").write_text(yaml.safe_dump({"clusters": orders}))
        (folder / "plan.yaml").write_text(yaml.safe_dump(manifests.fill(dict(plan), self.values)))
        record = folder / "record.jsonl"
        argv = [
            sys.executable,
            "-m",
            "pytest",
            "-p",
            "no:cacheprovider",
            "-q",
            "--assert=plain",
            *more,
        ]
        argv += ["--k8sha-fleet", folder / "fleet.yaml", "--k8sha-federation", folder / "plan.yaml"]
        argv += ["--k8sha-record", record, *(CATALOGUE.nodes[check] for check in checks)]
        done = processes.run(argv, env=self.env, cwd=ROOT, timeout=600, check=False)
        lines = hash_chain.read(record).lines if record.exists() else []
        results = {
            line["data"]["check"]: line["data"] for line in lines if line["kind"] == "result"
        }
        assert set(results) == set(checks), done.stdout + done.stderr
        return results


def shop() -> list[dict[str, Any]]:
    return manifests.load([FIXTURES / "federation" / "shop.yaml"])


def plan(*changed: Mutant) -> dict[str, Any]:
    """The good plan with the mutants' parts; lists add up."""
    whole: dict[str, Any] = yaml.safe_load((FIXTURES / "federation" / "plan.yaml").read_text())
    for mutant in changed:
        for key, value in mutant.plan.items():
            whole[key] = [*whole[key], *value] if isinstance(value, list) else value
    return whole


@pytest.fixture(scope="module")
def fleet(local_cluster: KeptCluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    folder = tmp_path_factory.mktemp("federation")
    provider = provider_in(folder)
    other = make(provider, folder, "west", ProcessId.own(), nodes=0)
    run = Run("r-federation", "test", 2**31)
    states = {"east": local_cluster.state, "west": other.state}
    clusters = {
        n: Cluster(replace(s, name=n), LocalProvider(), run=run, private=folder)
        for n, s in states.items()
    }
    env = {**os.environ, **local_cluster.env, "PYTHONPATH": str(ROOT)}
    crds = manifests.load([FIXTURES / "crds" / "multicluster.yaml"])
    try:
        with ExitStack() as stack:
            values = {"ca": str(folder / "ca.crt"), "gone": str(folder / "gone")}
            values["port"] = str(_ways(stack, clusters))
            values["names"] = stack.enter_context(name_server.serving(ZONE))
            _contexts(clusters["east"], folder)
            made = Fleet(clusters, env, folder, values)
            for name, cluster in clusters.items():
                cluster.apply(crds)
                cluster.await_kinds(crds)
                made.put(name, shop())
            name = {
                "apiVersion": "about.k8s.io/v1beta1",
                "kind": "ClusterProperty",
                "spec": {"value": "blue"},
            }
            clusters["west"].apply([{**name, "metadata": {"name": "cluster.clusterset.k8s.io"}}])
            yield made
    finally:
        for one in crds:
            clusters["east"].resource(one["apiVersion"], one["kind"]).delete(
                one["metadata"]["name"]
            )
        clusters["east"].resource("v1", "Namespace").delete("shop")
        provider.delete(other.state)


def _ways(stack: ExitStack, clusters: Mapping[str, Cluster]) -> int:
    """One port at three addresses, as a service has it behind three load balancers."""
    ports = {
        name: int(cluster.client.server.rpartition(":")[2]) for name, cluster in clusters.items()
    }
    with socket.create_server(("127.0.0.2", 0)) as free:
        own = int(free.getsockname()[1])
    stack.enter_context(fleets.relay(ports["east"], host="127.0.0.2", own=own))
    stack.enter_context(fleets.relay(ports["west"], host="127.0.0.3", own=own))
    stack.enter_context(fleets.relay(ports["east"], host="127.0.0.4", own=own, wait=PIECE))
    return own


def _contexts(east: Cluster, folder: Path) -> None:
    """East's authorities as a file, and a context whose server nobody serves."""
    import base64

    config = yaml.safe_load(Path(east.state.kubeconfig).read_text())
    server = config["clusters"][0]["cluster"]
    (folder / "ca.crt").write_bytes(base64.b64decode(server["certificate-authority-data"]))
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        server["server"] = f"https://127.0.0.1:{free.getsockname()[1]}"
    (folder / "gone").write_text(yaml.safe_dump(config))


@pytest.mark.proof
def test_the_good_set_up_passes_every_check(fleet: Fleet) -> None:
    """Every check is evaluated and passes, the engine being none; nothing of the run is left in either cluster."""
    results = fleet.judged("good", list(CATALOGUE.checks), plan())
    verdicts = {check: (result["verdict"], result["reason"]) for check, result in results.items()}
    assert {check: one for check, one in verdicts.items() if one[0] != "passed"} == {}
    arrivals = results["FLT-PRO-001"]["measures"]
    assert all(one["lo"] <= one["hi"] <= 20 for one in arrivals.values()), arrivals
    digests = {row["digest"] for row in results["FLT-PRO-002"]["tables"]["digests"]}
    assert len(digests) == 1
    for cluster in fleet.clusters.values():
        spaces = [one["metadata"]["name"] for one in cluster.resource("v1", "Namespace").list()]
        assert [name for name in spaces if name.startswith("k8sha-share")] == []


@pytest.fixture(scope="module")
def looks(fleet: Fleet) -> Results:
    """One run that looks at all mutants of the group ``look``: west and the plan have the faults of each."""
    chosen = [MUTANTS[name] for name in LOOK]
    changed = shop()
    for mutant in chosen:
        changed = mutant.changed(changed)
    west = fleet.clusters["west"]
    fleet.put("west", changed)
    kept = {(one["kind"], one["metadata"]["name"]) for one in changed}
    for one in shop():
        if (one["kind"], one["metadata"]["name"]) not in kept:
            west.resource(one["apiVersion"], one["kind"]).delete(one["metadata"]["name"], "shop")
    try:
        faults = {**plan(*chosen), "propagation": {"within": "1s"}}
        return fleet.judged(
            "look",
            sorted({check for mutant in chosen for check in mutant.checks}),
            faults,
            lost=True,
        )
    finally:
        fleet.put("west", shop())


def _fails(mutant: Mutant, results: Results) -> None:
    assert {check: results[check]["verdict"] for check in mutant.checks} == dict.fromkeys(
        mutant.checks, "failed"
    ), results
    detection.assert_detected(mutant, results)


@pytest.mark.proof
@pytest.mark.parametrize("name", LOOK)
def test_a_fault_that_can_be_seen_fails_its_check(name: str, fleet: Fleet, looks: Results) -> None:
    """Each finding says what is wrong, and where."""
    _fails(MUTANTS[name], looks)


@pytest.mark.proof
@pytest.mark.parametrize("engine", ["leaves-out", "late", "careless"])
def test_an_engine_that_does_not_do_what_it_says_fails(engine: str, fleet: Fleet) -> None:
    """The clusters are asked, and not the engine, which says that all is well."""
    chosen = [mutant for mutant in MUTANTS.values() if mutant.plan.get("engine") == engine]
    checks = sorted({check for mutant in chosen for check in mutant.checks})
    results = fleet.judged(engine, checks, plan(chosen[0]), chosen[0].options)
    for mutant in chosen:
        _fails(mutant, results)


def test_every_check_is_proved_here() -> None:
    """No check of these files is without a mutant."""
    proved = {check for mutant in MUTANTS.values() for check in mutant.checks}
    assert set(CATALOGUE.checks) - proved == set()
