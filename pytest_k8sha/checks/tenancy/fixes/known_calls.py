"""Finds the clients of a namespace that a NetworkPolicy must keep admitting."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy.fixes import pod_specs
from pytest_k8sha.clusters.dependencies.graph import parts_of
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.ports import protocol_of, target_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.network import evaluate
from pytest_k8sha.models.network.endpoints import Namespace, Pod
from pytest_k8sha.models.network.resolvers import Connection
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.rbac.access_types import Pair, Rule
from pytest_k8sha.models.rbac.rbac_rules import ACCOUNT, RbacRules, account_groups
from pytest_k8sha.models.rbac.rule_comparison import allows

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.dependencies.edges import Edge
    from pytest_k8sha.core.kubernetes.objects import Object

_DISCOVERY = (Pair("list", "", "endpoints"), Pair("list", "discovery.k8s.io", "endpointslices"))


def _pods(cluster: Cluster, namespace: str, selector: Mapping[str, str] | None) -> Iterator[Pod]:
    """Yields the pods and templates of a namespace that a Service's selector matches, without names or addresses."""
    for template in (pod_specs.read(cluster, namespace) or {}).values():
        if covers(selector, labels_of(template)):
            obj = {
                **template,
                "metadata": {"name": "", "labels": labels_of(template)},
                "status": {"podIP": ""},
            }
            yield Pod.of(obj, Namespace(namespace))


def allow_rules(cluster: Cluster, edge: Edge) -> list[tuple[Object, Object]] | None:
    """Returns the pod selector and the ingress rule that keep a call of the dependency map working.

    Empty if the call reaches no pod today. None if the caller's labels or the port are unknown, so that a rule would
    admit too much.
    """
    kind, caller_namespace, name = parts_of(edge.caller)
    _, namespace, target = parts_of(edge.target)
    # The caller is a template, which has no address to compare with an ipBlock.
    current_policies = evaluate.Evaluator(Rules.of(cluster, namespace).policies, ip_blocks=False)
    service = _spec_of(cluster.snapshot.current("v1", "Service", namespace), target)

    templates = pod_specs.read(cluster, caller_namespace) or {}
    labels = labels_of(templates.get(f"{kind} {name}", {}))
    caller = Pod(name, Namespace.of(cluster.snapshot.namespace(caller_namespace)), "", labels)
    pods = list(_pods(cluster, namespace, service.get("selector")))
    called = _called_ports(service, edge.port)
    knows_port = bool(called or edge.port)
    if pods and not (labels and knows_port):
        return None

    ports = []
    for entry in called or [{"port": edge.port}]:
        protocol = protocol_of(entry)
        port = target_of(entry)
        if any(_admits(current_policies, caller, pod, protocol, port) for pod in pods):
            ports.append({"protocol": protocol, "port": port})

    # Prefer the workload's selector: other labels of its pods, such as a version, may change.
    selector = {"matchLabels": labels}
    if kind in pod_specs.CONTROLLERS["apps/v1"]:
        workload = _spec_of(cluster.snapshot.current("apps/v1", kind, caller_namespace), name)
        selector = workload.get("selector", selector)

    if not ports:
        return []

    in_caller_namespace = {"matchLabels": {NAMESPACE_NAME: caller_namespace}}
    peer = {"namespaceSelector": in_caller_namespace, "podSelector": selector}
    return [({"matchLabels": service["selector"]}, {"from": [peer], "ports": ports})]


def _spec_of(objects: Iterable[Object], name: str) -> Object:
    """Returns the spec of the object with this name; an empty one if there is none."""
    return next((obj["spec"] for obj in objects if name_of(obj) == name), {})


def _called_ports(service: Object, port: int) -> list[Object]:
    """Returns the entries of a Service for the port of an edge; all of them if that is unknown (0)."""
    entries = service.get("ports") or ()
    return [entry for entry in entries if port in {0, entry["port"], entry.get("targetPort")}]


def _admits(
    policies: evaluate.Evaluator, caller: Pod, pod: Pod, protocol: str, port: int | str
) -> bool:
    numbers = pod.number(port, protocol) if isinstance(port, str) else {port}
    connections = (Connection(caller, pod, protocol, number) for number in numbers)
    return any(policies.side("Ingress", connection).allowed for connection in connections)


def has_discovering_client(cluster: Cluster, namespace: str, others: Collection[str]) -> bool:
    """Whether a pod in one of the ``others`` namespaces may list the endpoints of a namespace.

    That is how a metrics scraper or a proxy finds the pods to which it connects. No setting names them, so the
    dependency map lacks these calls.
    """
    rbac = RbacRules.of_cluster(cluster)
    for home in others:
        pods = cluster.snapshot.current("v1", "Pod", home)
        with_token = pod_specs.token_users(cluster, home, "")
        # A pod without a token cannot use the permissions of its account.
        if with_token is not None:
            names = set(with_token)
            pods = [pod for pod in pods if f"Pod {name_of(pod)}" in names]

        accounts = {pod["spec"].get("serviceAccountName") or "default" for pod in pods}
        for account in accounts:
            listed = rbac.of(f"{ACCOUNT}{home}:{account}", account_groups(home), namespace)
            if any(allows(map(Rule.of, listed), pair) for pair in _DISCOVERY):
                return True
    return False


def is_served_by_pods(cluster: Cluster, route: Object, excluded: Collection[str]) -> bool:
    """Whether an Ingress gets its requests from pods that a namespaceSelector can match, outside of the ``excluded``
    namespaces. The Service of its controller has its address, or the labels of its class."""
    if route["kind"] != "Ingress":
        return False

    classes = cluster.snapshot.current("networking.k8s.io/v1", "IngressClass")
    classes_by_name = {name_of(obj): obj for obj in classes}
    ingress_class = classes_by_name.get(route["spec"].get("ingressClassName"), {})
    controller = _identifiers({"status": route.get("status")}) or _identifiers(ingress_class)

    pods: list[Pod] = []
    for service in cluster.snapshot.current("v1", "Service"):
        spec = service["spec"]
        if controller & _identifiers(service) and spec.get("type") in {"LoadBalancer", "NodePort"}:
            pods += _pods(cluster, service["metadata"]["namespace"], spec.get("selector"))

    if not pods:
        return False
    return not any(pod.host_network or pod.namespace.name in excluded for pod in pods)


def _identifiers(obj: Mapping[str, Any]) -> set[object]:
    """Returns what ties an object to an ingress controller: its external addresses, and its name and instance."""
    identifiers: set[object] = set()
    for address in value_at(obj, "status.loadBalancer.ingress") or ():
        identifiers.add(address.get("ip") or address.get("hostname"))

    name = labels_of(obj).get("app.kubernetes.io/name")
    instance = labels_of(obj).get("app.kubernetes.io/instance")
    if name and instance:
        identifiers.add((name, instance))
    return identifiers - {None}
