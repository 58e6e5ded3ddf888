"""The fixtures on a real cluster: one local control plane, kept for all tests of this module."""

from __future__ import annotations

import json
import os
import signal
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.runtime import processes
from tests.plugin.conftest import HEAD

if TYPE_CHECKING:
    from tests.conftest import KeptCluster
    from tests.plugin.conftest import Inner

FIXTURES = """
@pytest.fixture(autouse=True)
def unhurried(monkeypatch):
    # All of a diagnosis is wanted, and a busy machine is slow to get there.
    monkeypatch.setattr("pytest_k8sha.models.diagnosis.failure_state.diagnostics.BUDGET", 60.0)

MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}, "data": {"a": "b"}}

def test_namespace(cluster, namespace, run):
    found = cluster.resource("v1", "Namespace").get(namespace)
    assert found["metadata"]["labels"].items() >= run.labels.items()

def test_apply(cluster, namespace, apply, eventually):
    apply(MAP)
    assert cluster.resource("v1", "ConfigMap").get("settings", namespace)["data"] == {"a": "b"}
    assert eventually(lambda: cluster.resource("v1", "ServiceAccount").find("default", namespace))

def test_apply_files(apply, run):
    made = apply("objects.yaml", colour="red")
    assert [o["kind"] for o in made] == ["PriorityClass", "ConfigMap"]
    assert made[1]["data"] == {"colour": "red"}
    assert made[1]["metadata"]["namespace"].startswith("k8sha-test-")

def test_fleet(fleet, cluster):
    assert fleet[cluster.name] is cluster and len(fleet) == 1

def test_probe(cluster, availability, judge):
    from pytest_k8sha import apiread
    with availability(apiread(cluster), rate=10, timeout=10, objective="longest <= 30s") as probe:
        with probe.fault("nothing"):
            pass
        probe.await_recovery()
    probe.judge(judge, "reads")

@pytest.mark.k8sha_requires("nodes:real")
def test_real_nodes(cluster): assert False, "KWOK nodes are not real"

@pytest.mark.k8sha_requires("zones>=3", "nodes:simulated")
def test_zones(cluster): pass

@check("TST-REA-001", "pods say why", severity="high", impact="exercise", why="w", remedy="r")
def test_diagnosed(judge, cluster, namespace, apply, diagnostics):
    apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m"}, "data": {"db": "hunter2-hunter2"}})
    apply({"apiVersion": "v1", "kind": "Pod",
           "metadata": {"name": "stuck", "annotations": {"example.com/token": "hunter2-hunter2"}},
           "spec": {"nodeSelector": {"no": "such"}, "containers": [{"name": "c", "image": "i",
                    "env": [{"name": "PASSWORD", "value": "hunter2-hunter2"}]}]}})
    apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "stringData": {"key": "hunter2-hunter2"}})
    assert any("stuck Pending" in line for line in diagnostics()[f"pods of {namespace}"])
    judge.failed("pod stuck", seen="it is pending")
"""

OBJECTS = """
apiVersion: v1
kind: ConfigMap
metadata: {name: from-a-file}
data: {colour: "${colour}"}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: k8sha-plugin-test}
value: 7
"""


def objects(kept: KeptCluster) -> set[str]:
    """What a run could have left: namespaces and priority classes, without those that are being deleted."""
    found = set()
    for kind in ("namespaces", "priorityclasses"):
        argv = ["kubectl", "--kubeconfig", kept.kubeconfig, "get", kind, "-o", "json"]
        binary = kept.settings.bin_dir / "kubectl" if kept.settings.bin_dir else Path("kubectl")
        done = processes.run([binary, *argv[1:]], timeout=60)
        items = [item["metadata"] for item in json.loads(done.stdout)["items"]]
        found |= {f"{kind}/{meta['name']}" for meta in items if not meta.get("deletionTimestamp")}
    return found


@pytest.mark.parametrize("workers", [0, 2])
def test_fixtures(real: Inner, local_cluster: KeptCluster, workers: int) -> None:
    """Namespace, apply, fleet, probes, requirements, diagnostics; afterwards nothing of the run is left on the kept
    cluster."""
    before = objects(local_cluster)
    real.write(FIXTURES)
    (real.pytester.path / "objects.yaml").write_text(OBJECTS)
    result = real.run("-rs", workers=workers)
    result.assert_outcomes(passed=6, failed=1, skipped=1)
    (probed,) = [line for line in real.lines("result") if line.get("timelines")]
    (timeline,) = probed["timelines"]
    assert (timeline["subject"], timeline["faults"][0]["name"]) == ("reads", "nothing")
    assert (
        timeline["outcomes"]["ok"]
        == timeline["samples"] - timeline["outcomes"].get("missed", 0)
        > 0
    )
    assert sha256(Path(timeline["file"]).read_bytes()).hexdigest() == timeline["digest"]
    result.stdout.fnmatch_lines(
        ["*cluster local: needs nodes:real, which this cluster does not have*"]
    )
    result.stdout.fnmatch_lines(["*anomalies on the cluster*", "pods of *: stuck Pending*"])
    assert objects(local_cluster) == before
    assert real.left() == []
    line = real.lines("cluster")[0]
    assert (line["name"], line["provider"], line["nodes"], line["ceiling"]) == (
        "local",
        "local",
        3,
        "disrupt",
    )
    assert line["version"].startswith("v1.")
    assert line["uid"]
    failed = real.results()["TST-REA-001"]
    assert any(
        "stuck Pending" in text for texts in failed["diagnostics"].values() for text in texts
    )
    assert any(
        text.startswith("s: Opaque, keys key")
        for texts in failed["diagnostics"].values()
        for text in texts
    )
    assert "hunter2" not in real.record.read_text()
    assert "hunter2" not in (real.record.parent / "index.html").read_text()


TENANTS = """
def test_first(tenant, neighbour, tenants):
    assert tenants == [tenant, neighbour]
    assert tenant.name != neighbour.name

@check("TST-REA-002", "the developer reads pods", severity="high", impact="exercise")
def test_developer(judge, tenant):
    pods = tenant.developer.resource("v1", "Pod").list(tenant.namespace)
    judge.that(isinstance(pods, list), "developer", seen="a list")

def test_names(tenants, run):
    import os, pathlib
    with (pathlib.Path(__file__).parent / "names").open("a") as file:
        file.write(" ".join(t.name for t in tenants) + "\\n")

@pytest.mark.parametrize("n", range(4))
def test_again(n, tenants):
    test_names(tenants, None)
"""


@pytest.mark.parametrize("workers", [0, 2])
def test_tenants(real: Inner, local_cluster: KeptCluster, workers: int) -> None:
    """Two tenants are made once a run, for the first test that asks; they have real credentials; they go at the end."""
    before = objects(local_cluster)
    real.write(TENANTS)
    result = real.run(workers=workers)
    result.assert_outcomes(passed=7)
    assert len(set((real.pytester.path / "names").read_text().splitlines())) == 1
    assert objects(local_cluster) == before


def test_declared(real: Inner, local_cluster: KeptCluster) -> None:
    """Tenants and manifests of a fleet file are there before the first test, and go at the end."""
    before = objects(local_cluster)
    root = Path(__file__).parents[2]
    (real.pytester.path / "objects.yaml").write_text(
        OBJECTS.replace("${colour}", "x").replace("from-a", "default-a")
    )
    (real.pytester.path / "fleet.yaml").write_text(f"""
clusters:
  local:
    provider: local
    apply: [objects.yaml]
    tenants:
    - {{name: one, template: {root}/fixtures/tenants/good}}
    - {{name: two, template: {root}/fixtures/tenants/good}}
""")
    (real.pytester.path / "objects.yaml").write_text(OBJECTS.split("---")[1])
    real.write("""
def test_there(cluster, tenants):
    assert [t.name for t in tenants] == ["one", "two"]
    assert cluster.resource("scheduling.k8s.io/v1", "PriorityClass").get("k8sha-plugin-test")
""")
    real.run("--k8sha-fleet=fleet.yaml").assert_outcomes(passed=1)
    assert objects(local_cluster) == before


def test_the_example_service_is_applied(real: Inner, local_cluster: KeptCluster) -> None:
    """As the documentation orders it: in one option, with the probe image of the cluster; it goes with the run."""
    before = objects(local_cluster)
    example = Path(__file__).parents[2] / "fixtures" / "workloads" / "serving.yaml"
    real.write("""
def test_there(cluster):
    web = cluster.resource("apps/v1", "Deployment").get("web", "shop")
    assert web["spec"]["template"]["spec"]["containers"][0]["image"] == "example.com/agnhost:1"
""")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("K8SHA_PROBE_IMAGE", "example.com/agnhost:1")
        real.run(f"--k8sha-cluster=local=local,apply={example}").assert_outcomes(passed=1)
    assert objects(local_cluster) == before


def test_an_ordered_object_without_a_namespace_goes_to_default(
    real: Inner, local_cluster: KeptCluster
) -> None:
    before = objects(local_cluster)
    (real.pytester.path / "start.yaml").write_text(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: start}\ndata: {script: 'echo ${HOSTNAME}'}\n"
    )
    real.write("""
def test_there(cluster):
    assert cluster.resource("v1", "ConfigMap").get("start", "default")["data"] == {"script": "echo ${HOSTNAME}"}
""")
    real.run("--k8sha-cluster=local=local,apply=start.yaml").assert_outcomes(passed=1)
    assert objects(local_cluster) == before


def test_apply_refused(real: Inner) -> None:
    """A cluster that refuses what the fleet file applies: that is told once, with the reason; another goes on."""
    (real.pytester.path / "bad.yaml").write_text(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a, namespace: no-such-namespace}\n"
    )
    (real.pytester.path / "fleet.yaml").write_text(
        "clusters:\n  local: {provider: local, apply: [bad.yaml]}\n"
    )
    real.write("""
@check("TST-REA-003", "t", severity="high", impact="observe")
def test_a(judge, cluster): judge.passed("x")
""")
    real.run("--k8sha-fleet=fleet.yaml")
    (line,) = real.lines("cluster")
    assert line["unjudged"] == 1
    assert "could not apply the manifests of `apply`" in line["problem"]
    assert "no-such-namespace" in line["problem"]


MISTAKES = """
MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m"}}

def test_misspelt(namespace, apply):
    apply({"apiVersion": "batch/v1", "kind": "Crontab", "metadata": {"name": "nightly"}})

def test_no_definition(cluster):
    cluster.resource("example.com/v1", "Widget").list()

def test_old_version(cluster, judge):
    cluster.resource("batch/v1beta1", "CronJob").list()

@check("TST-REA-005", "widgets", severity="low", impact="observe")
def test_check(cluster, judge):
    cluster.resource("example.com/v1", "Widget").list()
"""


def test_a_kind_that_is_not_served_is_a_mistake_of_a_test_and_no_matter_for_a_check(
    real: Inner,
) -> None:
    """An ordinary test fails at a misspelt kind and at a missing definition, with the remedy: a skip would be green."""
    real.write(MISTAKES)
    result = real.run()
    result.stdout.fnmatch_lines(["*2 failed, 1 inconclusive, 1 not evaluated*"])
    reasons = {name: one["reason"] for name, one in real.results().items()}
    assert "did you mean 'CronJob'?" in reasons["test_misspelt[local]"]
    assert "install its CustomResourceDefinition" in reasons["test_no_definition[local]"]
    assert "it is served as batch/v1" in reasons["test_old_version[local]"]


def test_a_write_that_the_ceiling_refuses_is_a_failure(
    real: Inner, local_cluster: KeptCluster
) -> None:
    """A test that does not say by a marker what it does to a cluster has failed where it may not do it."""
    real.write("""
MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m", "namespace": "default"}}
def test_writes(apply): apply(MAP)
@pytest.mark.k8sha_impact("exercise")
def test_says_so(apply): apply(MAP)
""")
    result = real.run(f"--k8sha-cluster=prod=context:local,kubeconfig={local_cluster.kubeconfig}")
    result.assert_outcomes(failed=1, skipped=1)


ENDS = """
def test_fails(cluster, namespace, apply):
    apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m", "finalizers": FINALIZERS}})
    assert 1 == 2
"""


def test_namespaces_end_in_the_background_and_one_that_does_not_is_reported(
    real: Inner, local_cluster: KeptCluster
) -> None:
    """The run does not wait for them after ordinary tests. Their journal stays until a later run finds them gone; what
    is still there when it should not be is told by that run, and `k8sha recover` knows of it."""
    from pytest_k8sha.clusters.cleanup import recover
    from pytest_k8sha.clusters.providers.registry import Registry

    # The teardown would wait for the finalizer of an operator.
    real.write(ENDS.replace("FINALIZERS", "['test.k8s.io/stays']"))
    marks = f"*/{recover.ENDING}"
    before = set((real.state / "runs").glob(marks))  # of other tests on this cluster
    real.run(apart=True).stdout.no_fnmatch_line("*left behind*")
    (mark,) = set((real.state / "runs").glob(marks)) - before
    os.utime(mark, (0, 0))  # that was long ago
    late = f"left behind: objects of run {mark.parent.name}: namespace k8sha-test-*"
    real.run(apart=True).stdout.fnmatch_lines([late])
    kubectl = [
        local_cluster.settings.bin_dir / "kubectl" if local_cluster.settings.bin_dir else "kubectl"
    ]
    kubectl += ["--kubeconfig", local_cluster.kubeconfig]
    listed = processes.run(
        [*kubectl, "get", "configmap", "-A", "--field-selector=metadata.name=m", "-o", "json"],
        timeout=60,
    )
    for item in json.loads(listed.stdout)["items"]:
        patch = [
            "patch",
            "configmap",
            "m",
            "-n",
            item["metadata"]["namespace"],
            "-p",
            '{"metadata":{"finalizers":null}}',
        ]
        processes.run([*kubectl, *patch], timeout=60)
    assert all(
        not one.remains
        for one in recover.recover(local_cluster.settings, Registry(), lambda _: None)
    )
    assert not mark.parent.exists()


BESIDE = """
@pytest.fixture
def web(apply):
    return apply("web.yaml")
"""


def test_a_file_lies_beside_the_test_or_beside_the_conftest_that_applies_it(real: Inner) -> None:
    """As pytest's users keep what belongs to a fixture: in the folder of its conftest.py."""
    real.write("", conftest=HEAD + BESIDE)
    (real.pytester.path / "web.yaml").write_text(
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: web}\n"
    )
    below = real.pytester.mkdir("below")
    (below / "test_below.py").write_text(
        "def test_web(web): assert web[0]['metadata']['name'] == 'web'\n"
    )
    real.run("below").assert_outcomes(passed=1)


def test_context_is_read_only(real: Inner, local_cluster: KeptCluster) -> None:
    """A kubeconfig context is observed and no more, unless the user raises its ceiling and names its identity."""
    real.write("""
def test_reads(cluster): assert cluster.snapshot.list("v1", "Node")
def test_writes(namespace): pass
@check("TST-REA-004", "t", severity="high", impact="exercise")
def test_impact(judge, cluster): judge.passed("x")
def test_tenants(tenants): pass
""")
    order = f"--k8sha-cluster=prod=context:local,kubeconfig={local_cluster.kubeconfig}"
    result = real.run(order, "-rs")
    result.stdout.fnmatch_lines(["*1 passed, 2 skipped, 1 not evaluated*"])
    assert "the impact ceiling of prod is observe" in real.results()["TST-REA-004"]["reason"]
    wrong = real.run(f"{order},ceiling=exercise,uid=0")
    wrong.stdout.fnmatch_lines(["*needs its matching uid for the impact ceiling*"])


def test_limit_of_the_run(real: Inner) -> None:
    """--k8sha-impact lowers what may be done, in the guard as well."""
    real.write("""
def test_guard(cluster):
    from pytest_k8sha.core.errors import ImpactRefused
    with pytest.raises(ImpactRefused):
        cluster.resource("v1", "Namespace").create({"metadata": {"name": "never"}})
""")
    real.run("--k8sha-impact=observe").assert_outcomes(passed=1)


@pytest.mark.parametrize("workers", [0, 1])
def test_cluster_dies(inner: Inner, workers: int) -> None:
    """A cluster that dies half-way: its remaining checks are open at once, without waiting for time-outs."""
    inner.write("""
@check("TST-DIE-001", "t", severity="high", impact="observe")
def test_a(judge, cluster):
    judge.that(bool(cluster.snapshot.list("v1", "Node")), "nodes", seen="there")

@check("TST-DIE-002", "t", severity="high", impact="observe")
def test_b(judge, cluster):
    import os, signal
    from pytest_k8sha.core.runtime.processes import ProcessId
    supervisor = ProcessId(**cluster.state.details["supervisor"])
    assert supervisor.end(20)
    cluster.client.get("/version")

@check("TST-DIE-003", "t", severity="high", impact="observe")
def test_c(judge, cluster):
    cluster.client.get("/version")

def test_d(): pass
""")
    result = inner.run(workers=workers)
    result.stdout.fnmatch_lines(["*2 passed, 1 error, 1 inconclusive*"])
    assert inner.lines("cluster")[-1]["problem"].startswith(
        "cluster local stopped while the tests ran"
    )
    assert inner.left() == []


def test_killed_and_recovered(inner: Inner) -> None:
    """A record that ends in a crash can be reported; the next run is not disturbed by what is left."""
    inner.write("""
def test_a(run): pass
def test_b(run):
    import os, signal
    os.kill(os.getpid(), signal.SIGKILL)
""")
    result = inner.run(apart=True)
    assert result.ret == -signal.SIGKILL
    assert len(inner.left()) == 1
    assert [r["verdict"] for r in inner.lines("result")] == ["passed"]


def test_keep(inner: Inner, local_cluster: KeptCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """--k8sha-keep=failure keeps the clusters of a run that failed, and only of that."""
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.provisioner import ClusterProvisioner
    from pytest_k8sha.core.settings import Settings

    inner.write("def test_a(cluster): assert cluster.name != 'bad'\n")
    settings = Settings.from_environment()
    keeper = ClusterProvisioner(settings, Registry(), lambda _: None)
    inner.run("--k8sha-keep=failure", "--k8sha-cluster=good=local,nodes=0").assert_outcomes(
        passed=1
    )
    assert keeper.kept() == {}
    result = inner.run("--k8sha-keep=failure", "--k8sha-cluster=bad=local,nodes=0")
    try:
        result.stdout.fnmatch_lines(["*kept: bad; delete with `k8sha down bad`"])
        assert list(keeper.kept()) == ["bad"]
    finally:
        keeper.drop("bad")
