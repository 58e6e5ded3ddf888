"""A cluster gets only its own peaks from a real Prometheus or VictoriaMetrics that several clusters share."""

from __future__ import annotations

from datetime import timedelta
from types import SimpleNamespace

import pytest

from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.usage import metrics_api, model, reader
from pytest_k8sha.clusters.usage.source import UsageSource
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError
from tests.integration.helpers import backfill
from tests.unit.checks.availability.test_usage_figures import GI, judged, node, obj

EAST = 'site="east",node="n0",namespace="shop"'
WEST = 'site="west",node="w0",namespace="shop"'
DATA = 'persistentvolumeclaim="data"'
EXPORTER = 'site="east",instance="10.0.0.7:9100"'
SERIES: backfill.Series = {
    f"kubelet_volume_stats_used_bytes{{{EAST},{DATA}}}": lambda _: 95,
    f"kubelet_volume_stats_capacity_bytes{{{EAST},{DATA}}}": lambda _: 100,
    f"kubelet_volume_stats_used_bytes{{{WEST},{DATA}}}": lambda _: 10,
    f"kubelet_volume_stats_capacity_bytes{{{WEST},{DATA}}}": lambda _: 1000,
    # A larger claim had the same name until twelve hours ago.
    f'kubelet_volume_stats_capacity_bytes{{{EAST},{DATA},instance="old"}}': lambda age: (
        500 if age > 0.5 else None
    ),
    f'container_memory_working_set_bytes{{{EAST},pod="api-0",container="app"}}': lambda _: GI,
    # The node with this address was full until twelve hours ago.
    f"node_memory_MemTotal_bytes{{{EXPORTER}}}": lambda _: 10 * GI,
    f"node_memory_MemAvailable_bytes{{{EXPORTER}}}": lambda age: 0 if age > 0.5 else 8 * GI,
    f'node_filesystem_size_bytes{{{EXPORTER},mountpoint="/"}}': lambda _: 100,
    f'node_filesystem_avail_bytes{{{EXPORTER},mountpoint="/"}}': lambda _: 5,
}
CLAIM = obj("PersistentVolumeClaim", "data")


@pytest.fixture(scope="module", params=[backfill.prometheus, backfill.victoria_metrics])
def url(request, tmp_path_factory):
    with request.param(tmp_path_factory.mktemp("series"), SERIES, days=2) as address:
        yield address


@pytest.fixture(autouse=True)
def without_metrics_api(monkeypatch):
    monkeypatch.setattr(metrics_api, "sample", lambda *_: model.Usage.missing("no metrics API"))


def node_of_age(hours):
    result = node()
    result["metadata"]["creationTimestamp"] = (clock.wall() - timedelta(hours=hours)).isoformat()
    result["status"]["addresses"] = [{"type": "InternalIP", "address": "10.0.0.7"}]
    return result


def read(url, nodes, labels=None):
    """Without ``nodes``, the user may not list them."""

    def list_nodes(**_):
        if not nodes:
            raise ApiError(403, method="GET", path="/", reason="Forbidden", message="")
        return nodes

    client = SimpleNamespace(resource=lambda *_: SimpleNamespace(list=list_nodes))
    source = UsageSource({"prometheus": url, "prometheus_labels": labels})
    return reader.read_usage(Snapshot(client, usage_source=source))


def failures(objects, usage):
    return {finding.code for finding in judged(objects, usage).findings if finding.is_failed}


def test_several_clusters_are_refused_with_a_remedy_that_works(url):
    merged = read(url, [node()])
    assert judged([CLAIM], merged).conclude()[0] == "inconclusive"

    labels = merged.peaks.unavailable.partition("prometheus_labels=")[2]
    assert failures([CLAIM], read(url, [node()], labels)) == {"volume:space"}


def test_the_labels_of_another_cluster_are_refused(url):
    assert read(url, [node()], "site=west").peaks.has_failed


def test_a_claim_does_not_get_the_size_of_its_namesake_if_nodes_cannot_be_listed(url):
    usage = read(url, [])

    assert usage.peaks.latest(model.VOLUME, "shop/data") == 95
    assert judged([CLAIM], usage).conclude()[0] == "not evaluated"


@pytest.mark.parametrize(
    ("hours", "codes"), [(4, {"node-disk"}), (30, {"node-disk", "node-memory"})]
)
def test_a_node_is_judged_only_by_the_time_since_its_creation(url, hours, codes):
    nodes = [node_of_age(hours)]
    assert failures(nodes, read(url, nodes, "site=east")) == codes
