"""The checks of resource usage on a real control plane, with a real Prometheus."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from pytest_k8sha import results as reports
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.providers.twin import snapshot_file
from pytest_k8sha.clusters.usage import model
from pytest_k8sha.clusters.usage.options import MonitoringOptions
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.model import ReportModel
from pytest_k8sha.systems.eks import usage_support
from pytest_k8sha.systems.prometheus import peaks
from tests import detection
from tests.integration.helpers import backfill, metrics
from tests.integration.helpers.local_clusters import make, provider_in
from tests.integration.helpers.production import Production

GI = 2**30
MUTANTS = [mutant for mutant in mutants.built_in().values() if mutant.suite == "usage"]
OBJECTS = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: dns, namespace: kube-system}
spec:
  selector: {matchLabels: {app: dns}}
  template:
    metadata: {labels: {app: dns}}
    spec:
      containers: [{name: dns, image: dns, resources: {limits: {cpu: 200m, memory: 170Mi}}}]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: default}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Gi}}}
"""


def cpu_of_api(age: float) -> float | None:
    """It started four days ago with six busy minutes, and later had a busy hour."""
    if age > 4:
        return None
    if age > 4 - 6 / 1440:
        return 2
    return 0.8 if 2.45 < age < 2.5 else 0.1


CLAIM = '{cluster="a",namespace="default",persistentvolumeclaim="data"}'
API = '{cluster="a",namespace="shop",pod="api-7d9f8b6c5-x2x4z",container="app"}'
OLD_API = API.replace("x2x4z", "bbbbb")
NODE = 'cluster="a",instance="node-1:9100"'
SERIES: backfill.Series = {
    f"kubelet_volume_stats_used_bytes{CLAIM}": lambda age: (64 - 4 * age) * GI,
    f"kubelet_volume_stats_capacity_bytes{CLAIM}": lambda _: 100 * GI,
    'kubelet_volume_stats_used_bytes{cluster="b",namespace="default"}': lambda _: 1,
    f"container_cpu_usage_seconds_total{API}": cpu_of_api,
    f"container_memory_working_set_bytes{API}": lambda age: GI if age < 4 else None,
    f"container_memory_working_set_bytes{OLD_API}": lambda age: 2 * GI if age > 4 else None,
    f'node_cpu_seconds_total{{{NODE},cpu="0",mode="idle"}}': lambda _: 0.25,
    f'node_cpu_seconds_total{{{NODE},cpu="1",mode="idle"}}': lambda _: 0.5,
    f"node_memory_MemTotal_bytes{{{NODE}}}": lambda _: 16 * GI,
    f"node_memory_MemAvailable_bytes{{{NODE}}}": lambda _: 10 * GI,
    f'node_filesystem_size_bytes{{{NODE},mountpoint="/"}}': lambda _: 100,
    f'node_filesystem_avail_bytes{{{NODE},mountpoint="/"}}': lambda _: 0,
    f'node_filesystem_readonly{{{NODE},mountpoint="/"}}': lambda _: 1,
    f'node_filesystem_size_bytes{{{NODE},mountpoint="/var"}}': lambda _: 100,
    f'node_filesystem_avail_bytes{{{NODE},mountpoint="/var"}}': lambda _: 11,
    'awscni_aws_api_error_count{cluster="b",error="InsufficientCidrBlocks"}': (
        lambda age: 3 if age < 2 else None
    ),
}


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with backfill.prometheus(tmp_path_factory.mktemp("series"), SERIES) as address:
        yield address


@pytest.fixture(scope="module")
def prod(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Production]:
    home = Production(tmp_path_factory.mktemp("usage"))
    made = make(provider_in(home.base), home.base, "prod", ProcessId.own(), node_grace=600)
    try:
        run = Run(id="owner", owner="test", expires=0)
        home.cluster = Cluster(made.state, made.provider, run=run, private=home.base)
        (home.base / "objects.yaml").write_text(OBJECTS)
        home.cluster.apply(home.base / "objects.yaml")
        pods = home.cluster.resource("v1", "Pod")
        eventually(lambda: is_ready(pods.find("dns-0", "kube-system") or {}), timeout=300)
        yield home
    finally:
        made.provider.delete(made.state)


@pytest.fixture(scope="module")
def login(prod: Production) -> Path:
    return prod.login("install")


def night(prod: Production, name: str, cluster: str) -> tuple[ReportModel, str]:
    done = prod.run(
        "nightly", "AVL-USE", f"--cluster={cluster}", f"--night={name}", f"--out={name}"
    )
    assert done.code in {0, 1}, done.stdout + done.stderr
    return reports.load(list((prod.work / name).glob("record*.jsonl"))), done.stdout


@pytest.mark.proof
def test_the_mutants_are_found_and_stay_open_when_usage_dips(prod: Production, login: Path) -> None:
    """With the read-only role. Without metrics, only what the objects show is evaluated."""
    cluster = f"prod=context,kubeconfig={login}"
    good, _ = night(prod, "good", cluster)
    assert {result.check: result.verdict for result in good.results} == {
        "AVL-USE-001": "not evaluated",
        "AVL-USE-002": "not evaluated",
        "AVL-USE-003": "passed",
    }

    metrics.install(prod.cluster)
    for mutant in MUTANTS:
        for obj in mutant.overlay:
            prod.cluster.resource(obj["apiVersion"], obj["kind"]).apply(obj)
    full, _ = night(prod, "full", cluster)
    for mutant in MUTANTS:
        detection.assert_detected(mutant, {result.check: result for result in full.results})

    metrics.set_pods(prod.cluster, "kube-system", cpu="130m", memory="110Mi")
    metrics.set_nodes(prod.cluster, cpu="1", memory="11Gi")
    lower, _ = night(prod, "lower", cluster)
    assert {o.id for o in offenders(lower)} == {o.id for o in offenders(full)}


def test_a_twin_of_a_snapshot_has_the_peaks_and_the_trend(
    prod: Production, login: Path, url: str
) -> None:
    source = f"east=context,kubeconfig={login},prometheus={url},prometheus_labels=cluster=a"
    done = prod.run("snapshot", f"--cluster={source}", "east.jsonl")
    assert done.code == 0, done.stderr
    file = prod.work / "east.jsonl"
    assert snapshot_file.load(file).usage.control_plane.etcd_size

    twin, screen = night(prod, "twin", f"east=twin,snapshot={file},controllers=false")
    seen = {offender.code: offender.seen for offender in offenders(twin)}
    assert "9 days" in seen["volume:space"]
    assert "89 %" in seen["node-disk"]
    assert "9 days" in screen


def test_peaks_leave_out_the_start_and_keep_replaced_pods(url: str) -> None:
    read = peaks.read(MonitoringOptions(prometheus=url, prometheus_labels="cluster=a"))
    assert read.unavailable == ""

    usage = model.Usage(peaks=read)
    assert usage.cpu_peak("shop", "api-7d9f8b6c5-x2x4z", "app") == pytest.approx(0.8, rel=0.02)
    assert read.highest(model.CONTAINER_MEMORY, "shop/api-*/app") == 2 * GI
    assert read.highest(model.NODE_CPU, "node-1") == pytest.approx(1.25, rel=0.02)
    assert read.highest(model.NODE_MEMORY, "node-1") == 6 * GI
    assert not usage_support.address_failure(read)


def test_a_full_subnet_shows_in_the_errors_of_the_vpc_cni(url: str) -> None:
    read = peaks.read(MonitoringOptions(prometheus=url, prometheus_labels="cluster=b"))
    assert usage_support.address_failure(read)


@pytest.mark.parametrize(("path", "labels"), [("", None), ("", "cluster=c"), ("/x", "cluster=a")])
def test_series_of_several_clusters_or_of_none_are_not_used(
    url: str, path: str, labels: str | None
) -> None:
    read = peaks.read(MonitoringOptions(prometheus=url + path, prometheus_labels=labels))
    assert (read.has_failed, read.series) == (True, {})
