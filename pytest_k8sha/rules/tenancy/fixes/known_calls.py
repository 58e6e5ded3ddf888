"""Finds the clients of a namespace that a NetworkPolicy must keep admitting."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.clusters.kube.objects import labels_of, name_of, value_at
from pytest_k8sha.clusters.kube.selectors import covers
from pytest_k8sha.rules.tenancy.fixes import pod_specs
from pytest_k8sha.rules.tenancy.network import evaluate, policy
from pytest_k8sha.rules.tenancy.network.endpoints import Namespace, Pod
from pytest_k8sha.rules.tenancy.network.rules import Rules

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.clusters.kube.resources import Object


def _pods(cluster: Cluster, namespace: str, selector: Mapping[str, str] | None) -> Iterator[Pod]:
    for template in (pod_specs.read(cluster, namespace) or {}).values():
        if covers(selector, labels_of(template)):
            obj = {
                **template,
                "metadata": {"name": "", "labels": labels_of(template)},
                "status": {"podIP": ""},
            }
            yield Pod.of(obj, Namespace(namespace))


def allow_rules(cluster: Cluster, edge: Edge) -> list[tuple[Object, Object]] | None:
    """Returns the pods that an edge leads to with the ingress rule for it, unless a policy blocks the edge today. None
    if the caller's labels or the port are unknown, so that a rule would admit too much."""
    (kind, home, name), (_, namespace, target) = parts_of(edge.caller), parts_of(edge.target)
    current = cluster.snapshot.current
    today = Rules.of(cluster, namespace).policies
    spec: Object = next(
        (s["spec"] for s in current("v1", "Service", namespace) if name_of(s) == target), {}
    )
    labels = labels_of((pod_specs.read(cluster, home) or {}).get(f"{kind} {name}", {}))
    caller = Pod(name, Namespace.of(cluster.snapshot.namespace(home)), "", labels)
    ports = []
    pods = list(_pods(cluster, namespace, spec.get("selector")))
    called = [
        p for p in spec.get("ports") or () if edge.port in {0, p["port"], p.get("targetPort")}
    ]
    if pods and not (labels and (called or edge.port)):
        return None

    for port in called or [{"port": edge.port}]:
        protocol = port.get("protocol", "TCP")
        to = port.get("targetPort", port["port"])
        ends = [
            (pod, number)
            for pod in pods
            for number in (pod.number(to, protocol) if isinstance(to, str) else [to])
        ]
        if any(
            evaluate.judge(today, "Ingress", caller, pod, protocol, number).allowed
            for pod, number in ends
        ):
            ports.append({"protocol": protocol, "port": to})

    workloads = current("apps/v1", kind, home) if kind in pod_specs.CONTROLLERS["apps/v1"] else []
    selector = next(
        (obj["spec"]["selector"] for obj in workloads if name_of(obj) == name),
        {"matchLabels": labels},
    )
    peer = {
        "namespaceSelector": {"matchLabels": {policy.NAME_LABEL: home}},
        "podSelector": selector,
    }
    if not ports:
        return []

    return [({"matchLabels": spec["selector"]}, {"from": [peer], "ports": ports})]


def is_served_by_pods(cluster: Cluster, route: Object, excluded: Collection[str]) -> bool:
    """Whether an Ingress gets its requests from pods that a namespaceSelector can match, outside of the ``excluded``
    namespaces. The Service of its controller has its address, or the labels of its class."""

    def marks(obj: Mapping[str, Any]) -> set[object]:
        names = tuple(
            labels_of(obj).get(f"app.kubernetes.io/{key}") for key in ("name", "instance")
        )
        addresses = {
            a.get("ip") or a.get("hostname")
            for a in value_at(obj, "status.loadBalancer.ingress") or ()
        }
        return {*addresses, names if all(names) else None} - {None}

    if route["kind"] != "Ingress":
        return False

    classes = cluster.snapshot.current("networking.k8s.io/v1", "IngressClass")
    ingress_class = next(
        (obj for obj in classes if name_of(obj) == route["spec"].get("ingressClassName")), {}
    )
    identity = marks({"status": route.get("status")}) or marks(ingress_class)
    services = (s for s in cluster.snapshot.current("v1", "Service") if identity & marks(s))
    entries = (s for s in services if s["spec"].get("type") in {"LoadBalancer", "NodePort"})
    pods = [
        pod
        for s in entries
        for pod in _pods(cluster, s["metadata"]["namespace"], s["spec"].get("selector"))
    ]
    return bool(pods) and not any(
        pod.host_network or pod.namespace.name in excluded for pod in pods
    )
