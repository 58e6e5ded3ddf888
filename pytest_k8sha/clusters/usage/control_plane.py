"""Reads the size of etcd and the address ranges of a cluster, which its redacted objects do not show."""

from __future__ import annotations

import re
from contextlib import suppress
from ipaddress import IPv4Network
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.usage.model import ControlPlaneUsage
from pytest_k8sha.core.errors import ApiError, KindNotServed, RequestError
from pytest_k8sha.core.kubernetes.flags import command_line, flag_value
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.owners import is_mirror_pod

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
    from pytest_k8sha.core.kubernetes.objects import Object

DEFAULT_ETCD_QUOTA = 2 * 2**30

_NAMESPACE = "kube-system"
# The second name is that of Kubernetes 1.26 and 1.27.
_SIZE = re.compile(
    r"\napiserver_storage_(?:size_bytes|db_total_size_in_bytes)\S* (\d+(?:\.\d+)?(?:e\+\d\d)?)"
)
_RANGES = r"[\"']?([0-9a-fA-F.:/,]+)"
_POD_RANGE_SETTINGS = {"kubeadm-config": "podSubnet", "kube-proxy": "clusterCIDR"}


def read(lists: Snapshot) -> ControlPlaneUsage:
    """Leaves out what the user may not read. Raises `RequestError` if a list fails for another reason."""
    pods: list[Object] = []
    with ApiError.suppress(403):
        pods = lists.list("v1", "Pod", _NAMESPACE)

    size, unavailable = _etcd_size(lists)
    return ControlPlaneUsage(
        etcd_size=size,
        etcd_unavailable=unavailable,
        etcd_quota=_etcd_quota(pods),
        service_ranges=_service_ranges(lists, pods),
        pod_ranges=_pod_ranges(lists, pods),
    )


def server_metrics(lists: Snapshot) -> str:
    """Returns the metrics of the API server, which are several megabytes. Raises `RequestError`."""
    return lists.derived("/metrics", lambda: str(lists.client.get("/metrics")))


def _etcd_size(lists: Snapshot) -> tuple[float | None, str]:
    try:
        text = server_metrics(lists)
    except ApiError as error:
        return None, f"GET /metrics was answered with {error.status} {error.reason}"
    except RequestError:
        return None, "GET /metrics got no response"

    sizes = [float(size) for size in _SIZE.findall(text)]
    if not sizes:
        return None, "the API server has no metric apiserver_storage_size_bytes"
    return max(sizes), ""


def _etcd_quota(pods: list[Object]) -> float | None:
    """Returns the smallest quota of the members that are static pods and are configured by flags."""
    static = [pod for pod in pods if is_mirror_pod(pod)]
    quotas = []
    for value in _flag_values(static, "etcd-", "--quota-backend-bytes"):
        digits = re.match(r"\d{1,18}", value)
        if digits:
            quotas.append(int(digits[0]) or DEFAULT_ETCD_QUOTA)
    return min(quotas, default=None)


def _service_ranges(lists: Snapshot, pods: list[Object]) -> tuple[str, ...]:
    values: list[str] = []
    with ApiError.suppress(403):
        for obj in lists.of_kind("networking.k8s.io", "ServiceCIDR"):
            values += value_at(obj, "spec.cidrs") or ()
    return _ipv4(values) or _flag(pods, "kube-apiserver", "service-cluster-ip-range")


def _pod_ranges(lists: Snapshot, pods: list[Object]) -> tuple[str, ...]:
    # Where the control plane is hidden, only kube-proxy shows the range.
    for program in ("kube-controller-manager", "kube-proxy"):
        ranges = _flag(pods, program, "cluster-cidr")
        if ranges:
            return ranges

    for name, setting in _POD_RANGE_SETTINGS.items():
        text = "\n".join((_config_map(lists, name).get("data") or {}).values())
        ranges = _ipv4(re.findall(rf"\b{setting}: *{_RANGES}", text))
        if ranges:
            return ranges
    return ()


def _config_map(lists: Snapshot, name: str) -> Object:
    if lists.cached("v1", "ConfigMap") is not None:
        candidates = lists.list("v1", "ConfigMap", _NAMESPACE)
        return next((obj for obj in candidates if name_of(obj) == name), {})

    with ApiError.suppress(403, 404), suppress(KindNotServed):
        return lists.client.resource("v1", "ConfigMap").get(name, _NAMESPACE)
    return {}


def _flag(pods: list[Object], program: str, flag: str) -> tuple[str, ...]:
    values = "\n".join(_flag_values(pods, program, f"--{flag}"))
    return _ipv4(re.findall(rf"(?m)^{_RANGES}", values))


def _flag_values(pods: list[Object], prefix: str, flag: str) -> list[str]:
    """Returns the value that a flag has in each container of the pods whose names have this prefix."""
    values = []
    for pod in pods:
        if not name_of(pod).startswith(prefix):
            continue

        for container in pod["spec"]["containers"]:
            # Some distributions pass the whole command line to a shell.
            words = [word.strip("\"'") for word in " ".join(command_line(container)).split()]
            value = flag_value(words, flag)
            if value:
                values.append(value)
    return values


def _ipv4(values: list[str]) -> tuple[str, ...]:
    """Returns the IPv4 ranges in comma-separated lists."""
    ranges = set()
    for text in set(",".join(values).split(",")):
        with suppress(ValueError):
            ranges.add(str(IPv4Network(text, strict=False)))
    return tuple(sorted(ranges))
