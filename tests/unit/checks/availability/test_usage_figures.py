"""What is close to its limit is reported, and what is full on purpose is not."""

from __future__ import annotations

import json
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.availability.usage import checks
from pytest_k8sha.checks.availability.usage.scope import Scope
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.spec import from_options
from pytest_k8sha.clusters.usage import control_plane, metrics_api, model, stored
from pytest_k8sha.clusters.usage.model import Amount, ControlPlaneUsage, Peaks, Usage
from pytest_k8sha.core.errors import ApiError, TransportError, UsageError
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.network.address_ranges import manifest_reader
from pytest_k8sha.models.usage.figures import Gap
from pytest_k8sha.models.usage.history import UsageHistory

GI = 2**30
LIMITS = {"resources": {"limits": {"cpu": "1", "memory": "1Gi"}}, "ports": [{"containerPort": 80}]}
POOL = {"eks.amazonaws.com/nodegroup": "main"}
EVERYTHING = [*checks.CONTAINERS, *checks.NODES_AND_VOLUMES, *checks.FROM_STATUS]


def obj(kind: str, name: str, **fields: Any) -> Object:
    return {"kind": kind, "metadata": {"name": name, "namespace": "shop"}, **fields}


def pod(name: str = "api-0", owner: str = "api", **container: Any) -> Object:
    spec = {"nodeName": "n0", "containers": [{"name": "app", **container}]}
    result = obj("Pod", name, spec=spec, status={"phase": "Running"})
    reference = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": owner}
    result["metadata"]["ownerReferences"] = [reference]
    return result


def node(index: int = 0, labels: Object = POOL, pods: int = 110, prefix: int = 24) -> Object:
    status = {
        "capacity": {"cpu": "4", "memory": "10Gi"},
        "allocatable": {"cpu": "4", "memory": "8Gi", "pods": str(pods)},
        "conditions": [{"type": "Ready", "status": "True"}],
    }
    spec = {"podCIDRs": [f"10.0.{index}.0/{prefix}"]}
    metadata = {"name": f"n{index}", "labels": labels}
    return {"kind": "Node", "metadata": metadata, "spec": spec, "status": status}


def autoscaler(size: int, maximum: int) -> Object:
    status = f"cloudProviderTarget={size} (minSize=1, maxSize={maximum})"
    return obj("ConfigMap", "cluster-autoscaler-status", data={"status": status})


def judged(objects: list[Object], usage: Usage) -> Judge:
    def read(_group: str, kind: str, _namespace: str = "") -> list[Object]:
        return [item for item in objects if item["kind"] == kind]

    judge = Judge()
    scope = Scope(ObjectRef.for_name("prod", "Cluster"), usage, read, manifest_reader(read))
    checks.judge_measured(scope, EVERYTHING, UsageHistory(), judge)
    return judge


def found(objects: list[Object], **usage: Any) -> set[str]:
    """Returns the cause codes, with a question mark after a suggestion."""
    failed = [f for f in judged(objects, Usage(**usage)).findings if f.is_failed]
    return {f.code.partition(":")[0] + "?" * f.suggestion for f in failed}


def samples(*amounts: tuple[float, float]) -> Object:
    return {("shop", f"api-{i}"): {"app": Amount(c, m * GI)} for i, (c, m) in enumerate(amounts)}


def test_memory_counts_for_each_replica_and_cpu_for_half_of_them() -> None:
    pods = [pod(f"api-{index}", **LIMITS) for index in range(4)]
    idle = (0.2, 0.2)
    assert found(pods, containers=samples((1, 0.95), idle, idle, idle)) == {"container-memory"}
    assert found(pods, containers=samples((1, 0.8), (0.9, 0.8), idle, idle)) == {"container-cpu"}


def test_a_busy_worker_is_a_suggestion_and_a_job_is_left_out() -> None:
    worker = pod(resources=LIMITS["resources"])
    assert found([worker], containers=samples((1, 0.1))) == {"container-cpu?"}
    worker["spec"]["restartPolicy"] = "Never"
    assert not found([worker], containers=samples((1, 1)))


def test_without_a_limit_the_node_is_the_limit() -> None:
    assert found([pod(), node()], containers=samples((0, 7.5))) == {"container-memory"}
    assert not found([pod(), node()], containers=samples((0, 5)))


@pytest.mark.parametrize(
    ("peak", "rss", "codes"),
    [(0.95, 0.9, {"container-memory"}), (0.95, 0.2, {"container-memory?"}), (2, 2, set())],
)
def test_the_peak_of_a_replaced_pod_counts_unless_it_was_cache_or_had_another_limit(
    peak: float, rss: float, codes: set[str]
) -> None:
    series = {
        model.CONTAINER_MEMORY: {"shop/api-*/app": (0.3 * GI, peak * GI)},
        model.CONTAINER_RSS: {"shop/api-*/app": (None, rss * GI)},
    }
    assert found([pod("api-7d9f8b6c5-x2x4z", **LIMITS)], peaks=Peaks(series, 2, "")) == codes


def test_a_prometheus_that_fails_prevents_a_pass() -> None:
    usage = Usage(samples((0.1, 0.1)), peaks=Peaks(unavailable="it does not answer"))
    assert judged([pod(**LIMITS)], usage).conclude()[0] == "inconclusive"


def test_one_busy_node_and_the_memory_of_daemons_are_normal() -> None:
    nodes = [node(index) for index in range(6)]
    usage = {f"n{index}": Amount(1, 8.2 * GI) for index in range(6)} | {"n0": Amount(4, GI)}
    assert not found(nodes, nodes=usage)
    assert found(nodes, nodes=usage | {"n1": Amount(3.8, 9.5 * GI)}) == {"node-cpu", "node-memory"}


def test_pod_slots_count_only_if_no_node_has_room_or_can_be_added() -> None:
    full = [node(pods=10), *(pod(f"api-{index}") for index in range(10))]
    assert found(full) == found([*full, autoscaler(1, 1)]) == {"pod-slots"}
    assert not found([*full, node(1)])
    assert not found([*full, autoscaler(1, 3)])


def test_the_pod_range_limits_the_number_of_nodes() -> None:
    ranges = {"control_plane": ControlPlaneUsage(pod_ranges=("10.0.0.0/21",))}
    nodes = [node(index) for index in range(7)]
    settings = {"ClusterConfiguration": "networking: {podSubnet: 10.0.0.0/21}"}
    assert found([*nodes, obj("ConfigMap", "kubeadm-config", data=settings)], **ranges) == {
        "pod-range"
    }
    assert not found([*nodes[:5], autoscaler(5, 8)], **ranges)
    assert "pod-range" in found([*nodes[:5], autoscaler(5, 9)], **ranges)
    assert found([node(), autoscaler(1, 9)], **ranges) == {"maximum-exceeds-pod-range?"}
    assert not found([*nodes, obj("IPPool", "own", spec={"cidr": "10.8.0.0/16"})], **ranges)


def test_a_node_with_a_small_range_runs_out_of_addresses_before_slots() -> None:
    pods = [pod(f"api-{index}") for index in range(12)]
    assert found([node(prefix=28), *pods]) == {"more-slots-than-addresses", "node-addresses"}
    assert not found([node(pods=250), *pods])


@pytest.mark.parametrize(
    ("prefixes", "slots", "is_short"),
    [("false", 110, True), ("false", 58, False), ("true", 110, False), (None, 110, False)],
)
def test_the_vpc_cni_needs_prefixes_for_more_pods(
    prefixes: str, slots: int, is_short: bool
) -> None:
    env = [{"name": "ENABLE_PREFIX_DELEGATION", "value": prefixes}]
    instance = node(labels={"node.kubernetes.io/instance-type": "r6i.xlarge"}, pods=slots)
    pods = [pod("aws-node-x", "aws-node", env=env), *[pod()] * 48]
    assert found([instance, *pods]) == ({"node-addresses"} if is_short else set())


def test_headless_services_take_no_address() -> None:
    ranges = {"control_plane": ControlPlaneUsage(service_ranges=("10.96.0.0/28",))}
    for address, codes in (("10.96.0.1", {"service-range"}), ("None", set())):
        assert found([obj("Service", "s", spec={"clusterIPs": [address]})] * 13, **ranges) == codes


@pytest.mark.parametrize(
    ("name", "used", "hard", "is_news"),
    [
        ("requests.cpu", "9500m", "10", True),
        ("pods", "15k", "15k", True),
        ("services.loadbalancers", "1", "1", False),
        ("requests.storage", "100Gi", "100Gi", False),
        ("services.nodeports", "0", "0", False),
    ],
)
def test_a_quota_that_fits_exactly_is_no_news(
    name: str, used: str, hard: str, is_news: bool
) -> None:
    quota = obj("ResourceQuota", "q", status={"used": {name: used}, "hard": {name: hard}})
    assert bool(found([quota])) == is_news


@pytest.mark.parametrize(
    ("labels", "size", "quota", "is_full"),
    [
        ({}, 1.8, 0, True),
        ({}, 1.8, 8, False),
        ({}, 3, 0, False),
        (POOL, 1.8, 0, False),
        (POOL, 5.5, 0, True),
    ],
)
def test_etcd_is_judged_by_its_likely_quota(
    labels: Object, size: float, quota: int, is_full: bool
) -> None:
    figures = ControlPlaneUsage(size * GI, "", quota * GI)
    assert bool(found([node(labels=labels)], control_plane=figures)) == is_full


HTTP = {"httpGet": {"port": 80, "path": "/health"}}
MINUTE = {**HTTP, "failureThreshold": 6}


@pytest.mark.parametrize(
    ("seconds", "probes", "is_close"),
    [
        (54, {"startupProbe": MINUTE}, True),
        (30, {"startupProbe": MINUTE}, False),
        (900, {"startupProbe": MINUTE, "readinessProbe": HTTP}, False),  # unready later
        (
            54,
            {"startupProbe": MINUTE, "readinessProbe": {**HTTP, "initialDelaySeconds": 50}},
            False,
        ),
        (54, {"livenessProbe": MINUTE, "readinessProbe": HTTP}, True),
        (54, {"livenessProbe": MINUTE, "readinessProbe": {"exec": {"command": ["x"]}}}, False),
        (54, {"livenessProbe": MINUTE}, False),
    ],
)
def test_a_start_is_compared_with_its_probe(seconds: int, probes: Object, is_close: bool) -> None:
    started = pod(**probes)
    ready = f"2026-01-01T00:{seconds // 60:02}:{seconds % 60:02}Z"
    running = {"running": {"startedAt": "2026-01-01T00:00:00Z"}}
    started["status"] |= {
        "conditions": [{"type": "ContainersReady", "status": "True", "lastTransitionTime": ready}],
        "containerStatuses": [{"name": "app", "state": running}],
    }
    assert found([started]) == ({"start-time"} if is_close else set())


def test_the_pod_range_is_read_from_a_shell_command() -> None:
    script = "exec kube-proxy --cluster-cidr=10.4.0.0/16,fd00::/48 --v=2"
    lists: Any = SimpleNamespace(
        list=lambda *_: [pod("kube-proxy-n0", command=["sh", "-c", script])],
        of_kind=lambda *_: [],
        derived=lambda *_: '#\napiserver_storage_size_bytes{storage_cluster_id="etcd-0"} 1.5e+09\n',
    )
    read = control_plane.read(lists)
    assert (read.pod_ranges, read.etcd_size) == (("10.4.0.0/16",), 1.5e9)


@pytest.mark.parametrize(
    "answer",
    [
        ApiError(403, method="GET", path="/", reason="", message=""),
        ApiError(503, method="GET", path="/", reason="", message=""),
        TransportError("timeout", method="GET", path="/", cause=""),
        "text",
        {
            "items": [
                None,
                obj("PodMetrics", "p", containers=[{"name": "a", "usage": {"cpu": "x"}}]),
            ]
        },
    ],
)
def test_a_broken_metrics_api_is_a_reason(answer: object) -> None:
    def get(_path: str) -> object:
        if isinstance(answer, Exception):
            raise answer
        return answer

    kind = SimpleNamespace(qualified="pods.metrics.k8s.io", path=str)
    client: Any = SimpleNamespace(
        get=get, discovery=SimpleNamespace(preferred=[kind], unavailable={})
    )
    assert metrics_api.sample(client).unavailable


def test_usage_survives_a_file() -> None:
    usage = Usage(
        samples((0.1, 1)),
        {"n0": Amount(1, 2)},
        peaks=Peaks({model.VOLUME: {"a/b": (1, None)}}, 2, ""),
        control_plane=ControlPlaneUsage(1, "", 2, ("10.0.0.0/8",), ("10.1.0.0/16",)),
    )
    assert (
        stored.StoredUsage.model_validate_json(json.dumps(stored.as_dict(usage))).usage() == usage
    )


@pytest.mark.parametrize("keys", ["http://me:hunter2@p", "http://p,prometheus_token=hunter2"])
def test_a_secret_in_the_options_is_refused_and_not_shown(keys: str) -> None:
    with pytest.raises(UsageError) as raised:
        from_options([f"prod=context,prometheus={keys}"], Registry())
    assert "hunter2" not in str(raised.value)


def pod_with_shared_limits() -> Object:
    result = pod(ports=LIMITS["ports"])
    result["spec"]["resources"] = LIMITS["resources"]
    result["spec"]["initContainers"] = [{"name": "proxy", "restartPolicy": "Always"}]
    return result


@pytest.mark.parametrize(
    ("each", "codes"), [(0.49, {"container-memory", "container-cpu"}), (0.4, set())]
)
def test_containers_share_a_pod_level_limit(each: float, codes: set[str]) -> None:
    amounts = dict.fromkeys(("app", "proxy"), Amount(each, each * GI))
    assert found([pod_with_shared_limits()], containers={("shop", "api-0"): amounts}) == codes


def test_peaks_that_may_not_have_coincided_are_a_suggestion() -> None:
    memory = {f"shop/api-0/{name}": (0.6 * GI,) for name in ("app", "proxy")}
    peaks = Peaks({model.CONTAINER_MEMORY: memory}, 1, "")
    assert found([pod_with_shared_limits()], peaks=peaks) == {"container-memory?"}


@pytest.mark.parametrize(("in_force", "codes"), [("512Mi", {"container-memory"}), ("1Gi", set())])
def test_the_limit_in_the_status_counts_during_a_resize(in_force: str, codes: set[str]) -> None:
    resized = pod(**LIMITS)
    resized["status"]["containerStatuses"] = [
        {"name": "app", "resources": {"limits": {"memory": in_force}}}
    ]
    assert found([resized], containers=samples((0.1, 0.49))) == codes


def test_a_peak_above_the_capacity_of_a_node_is_that_of_another_node() -> None:
    assert not found([node()], peaks=Peaks({model.NODE_MEMORY: {"n0": (GI, 40 * GI)}}, 2, ""))


def test_a_claim_is_not_judged_by_the_peak_of_a_larger_one_that_it_replaced() -> None:
    series = {model.VOLUME: {"shop/data": (400,)}, model.VOLUME_SIZE: {"shop/data": (100,)}}
    judge = judged([obj("PersistentVolumeClaim", "data")], Usage(peaks=Peaks(series, 1, "")))
    assert judge.conclude()[0] == "not evaluated"


def test_the_port_of_a_native_sidecar_gets_requests() -> None:
    server = pod(resources=LIMITS["resources"])
    proxy = {"name": "proxy", "restartPolicy": "Always", "ports": LIMITS["ports"]}
    server["spec"]["initContainers"] = [proxy]
    assert found([server], containers=samples((1, 0.1))) == {"container-cpu"}


def test_the_slow_start_of_a_native_sidecar_is_reported() -> None:
    started = pod()
    probes = {"livenessProbe": MINUTE, "readinessProbe": HTTP}
    started["spec"]["initContainers"] = [{"name": "cache", "restartPolicy": "Always", **probes}]

    ready = "2026-01-01T00:00:54Z"
    running = {"running": {"startedAt": "2026-01-01T00:00:00Z"}}
    started["status"] |= {
        "conditions": [{"type": "ContainersReady", "status": "True", "lastTransitionTime": ready}],
        "containerStatuses": [{"name": "app", "state": running}],
        "initContainerStatuses": [{"name": "cache", "state": running}],
    }
    assert found([started]) == {"start-time"}


def test_no_quota_is_assumed_for_etcd_if_its_pods_are_forbidden() -> None:
    def read(_group: str, kind: str, _namespace: str = "") -> list[Object]:
        if kind == "Pod":
            raise ApiError(403, method="GET", path="pods")
        return []

    usage = Usage(control_plane=ControlPlaneUsage(3.9 * GI, "", None))
    scope = Scope(ObjectRef.for_name("prod", "Cluster"), usage, read, manifest_reader(read))
    parts = [part for part in checks.FROM_STATUS if "etcd-size" in part.codes]

    [observation] = checks.observe(scope, parts)
    assert isinstance(observation, Gap)
