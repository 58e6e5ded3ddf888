"""The verbs of a team's own tests, as far as they need no running pods."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.plugin.conftest import Inner

EXAMPLES = Path(__file__).parents[2] / "examples"

VERBS = """
import asyncio, http.server, threading, psutil
from pytest_k8sha.core.errors import NodesSimulated, UsageError

def test_checks_judge_the_objects_of_this_test(cluster, apply):
    with pytest.raises(Inconclusive, match="no running workload"):
        cluster.check("AVL-PDB-001")
    apply("k8s/")
    cluster.check("AVL-PDB-001", "AVL-PDB-003")
    cluster.delete("pdb/shop")
    with pytest.raises(AssertionError, match=f"(?s)AVL-PDB-001.*{cluster.namespace}/shop.*remedy"):
        cluster.check("AVL-WRK-007", "AVL-PDB-001")
    with pytest.raises(Inconclusive, match="not evaluated"):
        cluster.check("AVL-SRV-001")
    with pytest.raises(UsageError, match="similar: .*AVL-PDB-001"):
        cluster.check("AVL-PBD-001")

def test_a_check_with_fixtures_of_the_plugin(cluster):
    cluster.check("TEN-ACC-004")

def test_faults(cluster, apply):
    apply("k8s/")
    pods = cluster.resource("v1", "Pod")
    assert pods.find(cluster.kill("deployment/shop"), cluster.namespace) is None
    with pytest.raises(NodesSimulated), cluster.traffic("service/shop"):
        pass
    with pytest.raises(UsageError, match="allowed: kind"):
        cluster.lose_cluster()

def test_verbs_in_the_threads_of_an_async_test(cluster):
    body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "late"}}
    async def together():
        calls = (cluster.wait, "configmap/late"), (cluster.apply, body)
        return await asyncio.gather(*(asyncio.to_thread(*call) for call in calls))
    awaited, (applied,) = asyncio.run(together())
    assert awaited["metadata"]["uid"] == applied["metadata"]["uid"]

@pytest.fixture
def url():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), http.server.SimpleHTTPRequestHandler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()

def test_a_sender_that_dies(cluster, url, monkeypatch):
    monkeypatch.setattr("pytest_k8sha.experiments.traffic.block.RECOVERY", 0.1)
    before = psutil.Process().children()
    with pytest.raises(Inconclusive, match="process died"), cluster.traffic(url) as users:
        (sender,) = set(psutil.Process().children()) - set(before)
        sender.kill()
    with pytest.raises(Inconclusive):
        users.failed

def test_a_service_that_never_answers(cluster, url, monkeypatch):
    monkeypatch.setattr("pytest_k8sha.experiments.traffic.traffic.SETTLE", 2.0)
    with pytest.raises(Inconclusive, match="before any change"), cluster.traffic(url + "absent"):
        pytest.fail("the block ran")

@pytest.fixture(scope="module")
def shared(cluster):
    cluster.apply("k8s/")
    return cluster.namespace

def test_first_user_of_a_shared_namespace(shared): pass

def test_fails_in_a_shared_namespace(cluster, shared):
    assert not cluster.get("service/shop", shared)

def test_fails_with_the_fleet(fleet):
    assert not fleet["local"].apply("k8s/")
"""

WORKERS = """
from pytest_k8sha.core.errors import UsageError

def test_once(cluster):
    def install():
        with open("installed", "a") as file:
            print(cluster.namespace, file=file)
        return cluster.namespace
    assert cluster.once("operator", install) != cluster.namespace
    with pytest.raises((ZeroDivisionError, Inconclusive)):
        cluster.once("broken", lambda: 1 / 0)
    with pytest.raises(Inconclusive, match="failed earlier"):
        cluster.once("broken", lambda: 1)

def test_a_fault_needs_the_cluster_for_itself(cluster):
    with pytest.raises(UsageError, match="k8sha_impact"):
        cluster.drain("deployment/shop")
"""


def test_checks_faults_and_traffic(real: Inner) -> None:
    """Only a check that passed and traffic that was measured let a test go on. A failure keeps the state of each
    namespace that the test used."""
    shutil.copytree(EXAMPLES / "shop" / "k8s", real.pytester.path / "k8s")
    real.write(VERBS)
    real.run(apart=True).assert_outcomes(passed=7, failed=2)
    failed = [result for name, result in real.results().items() if name.startswith("test_fails")]
    assert ["shop" in str(result["diagnostics"]) for result in failed] == [True, True]


def test_the_example_operator_on_two_workers(real: Inner) -> None:
    """Each worker runs every test; what is set up once is so for both, and nothing of the run remains."""
    shutil.copytree(EXAMPLES / "operator", real.pytester.path, dirs_exist_ok=True)
    real.write(WORKERS)
    real.run("--dist=each", workers=2).assert_outcomes(passed=8)
    assert len((real.pytester.path / "installed").read_text().split()) == 1
    assert real.left() == []


def test_waits_and_lists_pass_only_with_evidence(real: Inner) -> None:
    real.write((Path(__file__).parent / "data" / "waiting_verbs.py").read_text())

    real.run(apart=True).assert_outcomes(passed=22)


def test_waits_end_as_soon_as_their_outcome_is_known(real: Inner) -> None:
    real.write((Path(__file__).parent / "data" / "decided_waits.py").read_text())

    result = real.run(apart=True)

    assert result.ret == 0
    assert "skipped" not in result.parseoutcomes()


TWO_CLUSTERS = """
def names(fleet):
    return [cluster.namespace for cluster in fleet.values()]

@pytest.fixture(scope="module")
def of_module(fleet):
    return names(fleet)

def test_each_scope_has_one_name(fleet, namespace, of_module):
    of_run = fleet["local"].once("names", lambda: names(fleet))
    of_run += fleet["west"].once("names", lambda: names(fleet))

    assert set(names(fleet)) == {namespace}
    assert len(set(of_module)) == len(set(of_run)) == 1
    assert len({namespace, *of_module, *of_run}) == 3

def fail_with_objects(fleet):
    for cluster in fleet.values():
        body = {"metadata": {"name": f"only-on-{cluster.name}"}}
        cluster.resource("v1", "ConfigMap").create(body, cluster.namespace)
    pytest.fail("on purpose")

def test_fails_with_the_fleet(fleet):
    fail_with_objects(fleet)

def test_fails_with_both_fixtures(cluster, fleet):
    fail_with_objects(fleet)
"""


def test_a_test_of_two_clusters_has_one_namespace_name_and_the_diagnostics_of_both(
    real: Inner,
) -> None:
    real.write(TWO_CLUSTERS)

    result = real.run(
        "--k8sha-cluster=local=local", "--k8sha-cluster=west=local,nodes=1", apart=True
    )

    result.assert_outcomes(passed=2, failed=3)
    failed = [line for line in real.results().values() if line["verdict"] == "failed"]
    assert len(failed) == 3
    for line in failed:
        assert "only-on-local" in str(line["diagnostics"])
        assert "only-on-west" in str(line["diagnostics"])
    assert real.left() == []
