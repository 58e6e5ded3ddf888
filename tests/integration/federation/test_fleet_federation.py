"""The checks of drift, propagation and service discovery, on two real clusters.

The correct set-up passes every check, and each mutant fails its own. East is the cluster that other modules also use.
The runs reach both clusters through kubeconfig contexts, as they would reach a user's.
"""

import base64
import os
import socket
import sys
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.failover.replicas.survey import ReplicaSurvey
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.safety import hash_chain
from tests import detection
from tests.integration.helpers import local_clusters, name_server
from tests.integration.helpers.statuses import schemaless_crd
from tests.mutants import fleets

ROOT = Path(__file__).parents[3]
FIXTURES = ROOT / "fixtures"
SUITE = ROOT / "suites" / "failover"
CATALOGUE = Catalogue.of(
    [SUITE / "test_drift.py", SUITE / "test_discovery.py", SUITE / "test_propagation.py"]
)
MUTANTS = list(mutants.load([FIXTURES / "mutants" / "federation"]).values())
# These do not interfere with each other, so they share one run.
COMBINED_MUTANTS = [mutant for mutant in MUTANTS if mutant.together == "look"]

REPLICAS = {"east": 1, "west": 2}
ADDRESSES = {"east": "127.0.0.2", "west": "127.0.0.3"}
SLOW_EAST_ADDRESS = "127.0.0.4"
# A TLS exchange has at least two chunks, so it takes over a second, but does not time out.
SECONDS_PER_CHUNK = 0.6
DNS_RECORDS = {
    # The API servers stand in for the service, and their certificates have these three names.
    "kubernetes.default.svc": ADDRESSES["east"],
    "kubernetes.default": ADDRESSES["west"],
    "kubernetes": SLOW_EAST_ADDRESS,
    "shop.example": ADDRESSES["east"],
}
WEST_CLUSTER_ID = {
    "apiVersion": "about.k8s.io/v1beta1",
    "kind": "ClusterProperty",
    "metadata": {"name": "cluster.clusterset.k8s.io"},
    "spec": {"value": "blue"},
}


@dataclass
class Fleet:
    """The clusters east and west, and what a run of the checks needs to reach them."""

    clusters: dict[str, Cluster]
    env: dict[str, str]
    plan_variables: dict[str, str]

    def deploy(self, cluster_name, objects):
        """Applies the shop, with the cluster's default replica count and load balancer address."""
        cluster = self.clusters[cluster_name]
        for obj in objects:
            if obj["kind"] == "Deployment":
                obj["spec"].setdefault("replicas", REPLICAS[cluster_name])
        cluster.apply(objects)

        status = {"status": {"loadBalancer": {"ingress": [{"ip": ADDRESSES[cluster_name]}]}}}
        cluster.resource("v1", "Service").patch("web", status, "shop", subresource="status")

    def run_checks(self, folder, checks, plan, *, options=(), extra_clusters=None):
        """Runs pytest as a user does, and returns the recorded result of each check."""
        entries = {name: fleet_entry(cluster) for name, cluster in self.clusters.items()}
        entries.update(extra_clusters or {})
        fleet_file = folder / "fleet.yaml"
        fleet_file.write_text(yaml.safe_dump({"clusters": entries}))

        plan_file = folder / "plan.yaml"
        plan_file.write_text(yaml.safe_dump(manifests.fill(plan, self.plan_variables)))

        record = folder / "record.jsonl"
        argv = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-q", "--assert=plain"]
        argv += [*options, "--k8sha-fleet", fleet_file, "--k8sha-federation", plan_file]
        argv += ["--k8sha-record", record]
        argv += [CATALOGUE.nodes[check] for check in checks]
        completed = processes.run(argv, env=self.env, cwd=ROOT, timeout=600, check=False)

        output = completed.stdout + completed.stderr
        assert record.exists(), output
        results = results_by_check(record)
        assert set(results) == set(checks), output
        return results


def results_by_check(record):
    lines = hash_chain.read(record).lines
    return {line["data"]["check"]: line["data"] for line in lines if line["kind"] == "result"}


def fleet_entry(cluster):
    return {
        "provider": "context",
        "kubeconfig": cluster.state.kubeconfig,
        "ceiling": "exercise",
        "uid": cluster.capabilities.uid,
    }


def unreachable_fleet_entry(cluster, folder):
    """An entry with the cluster's credentials, and a port on which nothing listens."""
    config = read_kubeconfig(cluster)
    config["clusters"][0]["cluster"]["server"] = f"https://127.0.0.1:{free_port('127.0.0.1')}"

    path = folder / "unreachable.kubeconfig"
    path.write_text(yaml.safe_dump(config))
    return {"provider": "context", "kubeconfig": str(path)}


def read_kubeconfig(cluster):
    return yaml.safe_load(Path(cluster.state.kubeconfig).read_text())


def ca_certificate(cluster):
    server = read_kubeconfig(cluster)["clusters"][0]["cluster"]
    return base64.b64decode(server["certificate-authority-data"])


def free_port(address):
    with socket.create_server((address, 0)) as listener:
        return listener.getsockname()[1]


@contextmanager
def load_balancers(clusters):
    """Forwards the same port of three addresses to the API servers, and yields that port."""
    east_port = urlsplit(clusters["east"].client.server).port
    west_port = urlsplit(clusters["west"].client.server).port
    port = free_port(ADDRESSES["east"])
    with (
        fleets.relay(east_port, host=ADDRESSES["east"], own=port),
        fleets.relay(west_port, host=ADDRESSES["west"], own=port),
        fleets.relay(east_port, host=SLOW_EAST_ADDRESS, own=port, wait=SECONDS_PER_CHUNK),
    ):
        yield port


def shop_manifests(*applied_mutants):
    objects = manifests.load([FIXTURES / "federation" / "shop.yaml"])
    for mutant in applied_mutants:
        objects = mutant.changed(objects)
    return objects


def prune_shop(cluster, desired):
    """Deletes the objects of the shop that are not in ``desired``."""
    keep = {(obj["kind"], obj["metadata"]["name"]) for obj in desired}
    for obj in shop_manifests():
        name = obj["metadata"]["name"]
        if (obj["kind"], name) not in keep:
            cluster.resource(obj["apiVersion"], obj["kind"]).delete(name, "shop")


def federation_plan(*applied_mutants):
    plan = yaml.safe_load((FIXTURES / "federation" / "plan.yaml").read_text())
    for mutant in applied_mutants:
        for key, value in mutant.plan.items():
            if isinstance(value, list):
                plan[key].extend(value)
            else:
                plan[key] = value
    return plan


def checks_of(selected_mutants):
    return sorted({check for mutant in selected_mutants for check in mutant.checks})


def assert_fails_its_checks(mutant, results):
    for check in mutant.checks:
        assert results[check]["verdict"] == "failed", results[check]
    detection.assert_detected(mutant, results)


@pytest.fixture(scope="module")
def east_and_west(local_cluster, tmp_path_factory):
    folder = tmp_path_factory.mktemp("federation")
    run = Run("r-federation", "test", 2**31)
    provider = local_clusters.provider_in(folder)
    east_state = replace(local_cluster.state, name="east")
    west_state = local_clusters.make(provider, folder, "west", ProcessId.own(), nodes=0).state
    try:
        yield {
            "east": Cluster(east_state, LocalProvider(), run=run, private=folder),
            "west": Cluster(west_state, LocalProvider(), run=run, private=folder),
        }
    finally:
        provider.delete(west_state)


@pytest.fixture(scope="module")
def plan_variables(east_and_west, tmp_path_factory):
    """Starts the load balancers and the DNS server to which the plan refers."""
    ca_file = tmp_path_factory.mktemp("certificates") / "ca.crt"
    ca_file.write_bytes(ca_certificate(east_and_west["east"]))

    with load_balancers(east_and_west) as port, name_server.serving(DNS_RECORDS) as dns_server:
        yield {"ca": str(ca_file), "port": str(port), "names": dns_server}


@pytest.fixture(scope="module")
def fleet(local_cluster, east_and_west, plan_variables):
    """Both clusters, with the multicluster CRDs and the shop."""
    env = {**os.environ, **local_cluster.env, "PYTHONPATH": str(ROOT)}
    fleet = Fleet(east_and_west, env, plan_variables)
    crds = manifests.load([FIXTURES / "crds" / "multicluster.yaml"])
    try:
        for name, cluster in fleet.clusters.items():
            cluster.apply(crds)
            cluster.await_kinds(crds)
            fleet.deploy(name, shop_manifests())
        fleet.clusters["west"].apply([WEST_CLUSTER_ID])
        yield fleet
    finally:
        east = fleet.clusters["east"]
        for crd in crds:
            east.resource(crd["apiVersion"], crd["kind"]).delete(crd["metadata"]["name"])
        east.resource("v1", "Namespace").delete("shop")


@pytest.fixture(scope="module")
def good_results(fleet, tmp_path_factory):
    """The results of all checks on the correct set-up."""
    folder = tmp_path_factory.mktemp("good")
    return fleet.run_checks(folder, list(CATALOGUE.checks), federation_plan())


@pytest.mark.proof
class TestCorrectSetUp:
    @pytest.mark.parametrize("check", sorted(CATALOGUE.checks))
    def test_passes_the_check(self, good_results, check):
        result = good_results[check]

        assert result["verdict"] == "passed", result["reason"]

    def test_changes_propagate_within_the_limit_of_the_plan(self, good_results):
        delays = good_results["FLT-PRO-001"]["measures"]

        assert delays
        assert all(delay["lo"] <= delay["hi"] <= 20 for delay in delays.values()), delays

    def test_both_clusters_receive_the_same_content(self, good_results):
        rows = good_results["FLT-PRO-002"]["tables"]["digests"]

        assert len({row["digest"] for row in rows}) == 1

    @pytest.mark.usefixtures("good_results")
    @pytest.mark.parametrize("cluster_name", ["east", "west"])
    def test_the_run_deletes_its_namespaces(self, fleet, cluster_name):
        namespaces = fleet.clusters[cluster_name].resource("v1", "Namespace").list()

        names = [namespace["metadata"]["name"] for namespace in namespaces]
        assert [name for name in names if name.startswith("k8sha-share")] == []


@pytest.fixture(scope="module")
def combined_results(fleet, tmp_path_factory):
    """The results of one run with the combined mutants in west, and an unreachable third cluster."""
    folder = tmp_path_factory.mktemp("combined")
    plan = federation_plan(*COMBINED_MUTANTS)
    plan["propagation"] = {"within": "1s"}
    unreachable = {"gone": unreachable_fleet_entry(fleet.clusters["east"], folder)}
    checks = checks_of(COMBINED_MUTANTS)

    broken_shop = shop_manifests(*COMBINED_MUTANTS)
    try:
        fleet.deploy("west", broken_shop)
        prune_shop(fleet.clusters["west"], broken_shop)
        return fleet.run_checks(folder, checks, plan, extra_clusters=unreachable)
    finally:
        fleet.deploy("west", shop_manifests())


@pytest.mark.proof
@pytest.mark.parametrize("mutant", COMBINED_MUTANTS, ids=lambda mutant: mutant.name)
def test_a_misconfiguration_fails_its_checks(mutant, combined_results):
    assert_fails_its_checks(mutant, combined_results)


@pytest.mark.proof
@pytest.mark.parametrize("engine", ["leaves-out", "late", "careless"])
def test_a_faulty_propagation_engine_fails_its_checks(engine, fleet, tmp_path):
    """Each engine reports success, so the checks have to read the clusters themselves."""
    engine_mutants = [mutant for mutant in MUTANTS if mutant.plan.get("engine") == engine]
    plan = federation_plan(engine_mutants[0])
    options = engine_mutants[0].options

    results = fleet.run_checks(tmp_path, checks_of(engine_mutants), plan, options=options)

    for mutant in engine_mutants:
        assert_fails_its_checks(mutant, results)


def test_a_missing_login_of_a_replica_fails_until_its_secret_is_copied(fleet):
    (mutant,) = [each for each in MUTANTS if each.name == "replica-lacks-login"]
    good = manifests.load([FIXTURES / "federation" / "cloudnativepg.yaml"])
    crd = schemaless_crd("postgresql.cnpg.io", "Cluster")

    def findings_with(objects):
        for obj in objects:
            name = "west" if "replica" in obj["metadata"]["name"] else "east"
            fleet.clusters[name].apply([obj])
            fleet.clusters[name].snapshot.forget()
        return list(ReplicaSurvey(fleet.clusters, {}, ["shop"]).findings())

    with ExitStack() as stack:
        for cluster in fleet.clusters.values():
            cluster.await_kinds(cluster.apply([crd]))
            definitions = cluster.resource(crd["apiVersion"], crd["kind"])
            stack.callback(definitions.delete, crd["metadata"]["name"])

        before = findings_with(mutant.changed(good))
        after = findings_with(good)

    detection.assert_detected(mutant, {"FLT-DRF-002": before})
    (missing,) = [finding for finding in before if finding.is_failed]
    assert "username" in missing.remedy
    assert detection.failures(after) == []
    assert missing.subject in {finding.subject for finding in after if finding.is_passed}


def test_every_check_has_a_mutant():
    assert set(CATALOGUE.checks) <= set(checks_of(MUTANTS))
