"""FLT-LBS-002 believes an announcement only if a speaker reports it."""

import pytest

from pytest_k8sha.systems.metallb.checks import check_pools
from tests.unit.systems.test_incomplete_evidence import FAILED, SKIPPED, GoodCluster


def add(cluster, kind, fields, **metadata):
    metadata = {"name": "shop", "namespace": "default", **metadata}
    cluster.objects.append({"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields})


def with_service(*, pool="office", ready=True):
    cluster, status = GoodCluster("metallb"), {"loadBalancer": {"ingress": [{"ip": "10.30.1.10"}]}}
    annotations = {"metallb.io/ip-allocated-from-pool": pool}
    add(
        cluster,
        "Service",
        {"spec": {"type": "LoadBalancer"}, "status": status},
        annotations=annotations,
    )
    endpoints = {"endpoints": [{"conditions": {"ready": ready}}]}
    add(cluster, "EndpointSlice", endpoints, labels={"kubernetes.io/service-name": "shop"})
    return cluster


@pytest.mark.parametrize("kind", ["ServiceL2Status", "ServiceBGPStatus"])
@pytest.mark.parametrize(("namespace", "verdicts"), [("default", []), ("other", [FAILED])])
def test_a_service_needs_a_status_of_a_speaker(kind, namespace, verdicts):
    cluster = with_service()
    add(
        cluster,
        kind,
        {"status": {"node": "a", "serviceName": "shop", "serviceNamespace": namespace}},
    )
    assert cluster.not_passed(check_pools) == verdicts


def test_a_service_that_no_speaker_should_announce_does_not_fail():
    assert with_service(ready=False).not_passed(check_pools) == [SKIPPED]
    assert with_service(pool="").not_passed(check_pools) == []


def test_announcements_are_skipped_if_the_version_does_not_report_them():
    cluster = with_service()
    cluster.capabilities.missing = list
    assert cluster.not_passed(check_pools) == [SKIPPED]


@pytest.mark.parametrize("advertised", [True, False])
@pytest.mark.parametrize(("result", "verdicts"), [("Valid", []), ("Invalid", [FAILED])])
def test_a_rejected_configuration_fails(result, verdicts, advertised):
    add(cluster := GoodCluster("metallb"), "ConfigurationState", {"status": {"result": result}})
    cluster.objects = [
        obj for obj in cluster.objects if advertised or not obj["kind"].endswith("Advertisement")
    ]
    assert cluster.not_passed(check_pools) == verdicts
