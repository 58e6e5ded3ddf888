"""Seeded sets of Cilium policies, and six pods between which the evaluator's answers are compared with packets."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from random import Random
from types import SimpleNamespace
from typing import Any

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.core import clock
from pytest_k8sha.rules.tenancy import escape_pods
from pytest_k8sha.rules.tenancy.network import probe_pods, tenant_connections
from pytest_k8sha.rules.tenancy.network.agnhost import dial
from pytest_k8sha.rules.tenancy.network.changes import DIAL_TIMEOUT, has_answered

Object = dict[str, Any]
Connection = tuple[str, str, str, int]
"""The source, the target, the protocol and the port."""

APPS, TEAMS = ("web", "api", "db"), ("shop", "bank")
PORTS = (("TCP", 8080), ("TCP", 8081), ("UDP", 8080))
NAMESPACE = "k8s:io.kubernetes.pod.namespace"
TEAM = "k8s:io.cilium.k8s.namespace.labels.team"
ACCOUNT = "io.cilium.k8s.policy.serviceaccount"
IGNORED = "controller-revision-hash"
"""A label that is not part of an identity."""
SETTLE, TIMEOUT = 2.0, 20.0
"""Seconds before the first round of packets, and after which a difference counts."""


def _selector(random: Random, namespaces: Sequence[str], *, peer: bool) -> Object:
    app, namespace = random.choice(APPS), random.choice(namespaces)
    own: list[Object] = [
        {},
        {},
        {"matchLabels": {"app": app}},
        {"matchLabels": {"k8s:app": app}},
        {"matchLabels": {ACCOUNT: app}},
        {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": [app]}]},
    ]
    others: list[Object] = [
        {"matchLabels": {NAMESPACE: namespace}},
        {"matchLabels": {NAMESPACE.removeprefix("k8s:"): namespace, "app": app}},
        {"matchLabels": {TEAM: random.choice(TEAMS)}},
        {"matchExpressions": [{"key": NAMESPACE, "operator": "Exists"}]},
        {"matchExpressions": [{"key": NAMESPACE, "operator": "NotIn", "values": [namespace]}]},
        {"matchExpressions": [{"key": "canary", "operator": "DoesNotExist"}]},
    ]
    return random.choice(own + others if peer else own)


def _rule(random: Random, namespaces: Sequence[str], prefix: str) -> Object:
    peers: list[Object] = [
        *(
            {f"{prefix}Endpoints": [_selector(random, namespaces, peer=True) for _ in range(n)]}
            for n in (1, 1, 1, 1, 2, 2)
        ),
        {f"{prefix}Entities": [random.choice(["all", "cluster", "world", "host", "remote-node"])]},
        {f"{prefix}CIDR": [random.choice(["10.244.0.0/16", "0.0.0.0/0"])]},
        {},
    ]
    ports: list[Object] = [
        {"port": "8080", "protocol": "TCP"},
        {"port": "8080"},
        {"port": "8081", "protocol": "ANY"},
        {"port": "8000", "endPort": 8080, "protocol": "TCP"},
        {"port": "0", "protocol": "UDP"},
        *([{"port": "p-tcp-8081", "protocol": "TCP"}] if prefix == "from" else []),
    ]
    return random.choice(peers) | random.choice([{}, {"toPorts": [{"ports": [random.choice(ports)]}]}])


def generate(seed: int, namespaces: Sequence[str]) -> list[Object]:
    """Returns two to four policies. Those for the whole cluster select only pods in ``namespaces``."""
    random, policies = Random(seed), list[Object]()  # noqa: S311 - the cases must be reproducible
    for number in range(random.randint(2, 4)):
        metadata = {"name": f"seed-{seed}-{number}", "namespace": random.choice(namespaces)}
        kind = random.choices(["CiliumNetworkPolicy", "CiliumClusterwideNetworkPolicy", "NetworkPolicy"], [5, 2, 1])[0]
        if kind == "NetworkPolicy":
            peer = {"namespaceSelector": {"matchLabels": {"team": random.choice(TEAMS)}}}
            spec = {"podSelector": {}, "ingress": [{"from": [peer], "ports": [{"port": 8080}]}]}
            policies.append({"apiVersion": "networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec})
            continue
        selector = _selector(random, namespaces, peer=kind != "CiliumNetworkPolicy")
        if kind != "CiliumNetworkPolicy":
            del metadata["namespace"]
            selector.setdefault("matchExpressions", []).append(
                {"key": NAMESPACE, "operator": "In", "values": [*namespaces]}
            )
        spec = {"endpointSelector": selector}
        for field in random.choices(["ingress", "egress", "ingressDeny", "egressDeny"], [4, 3, 1, 1], k=2):
            prefix = "from" if field.startswith("ingress") else "to"
            spec[field] = [_rule(random, namespaces, prefix) for _ in range(random.randint(1, 2))]
        if random.random() < 0.25:
            spec["enableDefaultDeny"] = {"ingress": False, "egress": random.random() < 0.5}
        policies.append({"apiVersion": "cilium.io/v2", "kind": kind, "metadata": metadata, "spec": spec})
    return policies


@dataclass
class Testbed:
    """``pods`` are keyed by their names, which are unique across the namespaces."""

    cluster: Cluster
    namespaces: list[str]
    pods: dict[str, Object]

    @contextmanager
    def applied(self, policies: Sequence[Object]) -> Iterator[None]:
        with ExitStack() as stack:
            for policy in policies:
                resource, metadata = self.cluster.resource(policy["apiVersion"], policy["kind"]), policy["metadata"]
                resource.create(policy)
                stack.callback(resource.delete, metadata["name"], metadata.get("namespace", ""))
            yield

    def compare(self, policies: Sequence[Object]) -> dict[Connection, str]:
        """Returns for each connection ``open``, ``closed``, ``undecided``, or a text that begins with ``wrong``."""
        with self.applied(policies):
            clock.pause(SETTLE)
            expected, deadline = self._evaluate(), clock.Deadline(TIMEOUT)
            while True:
                seen = self._send()
                wrong = {key for key, allowed in expected.items() if allowed not in {None, seen[key]}}
                if not wrong or deadline.passed:
                    break
        words = {True: "open", False: "closed", None: "undecided"}
        return {key: f"wrong: it is {words[seen[key]]}" if key in wrong else words[expected[key]] for key in expected}

    def _evaluate(self) -> dict[Connection, bool | None]:
        expects = SimpleNamespace(labels={}, visitors=[])
        tenants: Any = [SimpleNamespace(name=n, namespaces=[n], expects=expects, people=list) for n in self.namespaces]
        self.cluster.snapshot.forget()
        connections = tenant_connections.read(self.cluster, tenants)
        workloads = {workload.pod.name: workload for tenant in connections.tenants for workload in tenant.workloads}
        assert connections.addons is not None
        return {
            (source, target, *port): connections.addons.allows(workloads[source], workloads[target], *port)
            for source in self.pods
            for target in self.pods
            for port in PORTS
            if source != target
        }

    def _send(self) -> dict[Connection, bool]:
        def send(source: str) -> dict[Connection, bool]:
            keys = [(source, target, *port) for target in self.pods for port in PORTS if target != source]
            paths = [
                dial(self.pods[target]["status"]["podIP"], port, "http" if protocol == "TCP" else "udp", b"hostname")
                for _, target, protocol, port in keys
            ]
            lanes = escape_pods.agent(self.cluster, self.pods[source]).batch(paths, DIAL_TIMEOUT)
            return dict(zip(keys, map(has_answered, lanes), strict=True))

        with ThreadPoolExecutor(len(self.pods)) as pool:
            return {key: answered for answers in pool.map(send, self.pods) for key, answered in answers.items()}


@contextmanager
def testbed(cluster: Cluster) -> Iterator[Testbed]:
    """Each namespace has one pod of each app, with a service account of the same name. The pods alternate nodes."""
    nodes, image = probe_pods.usable_node_names(cluster), probe_pods.ensure_image(cluster)
    namespaces, manifests = [cluster.create_namespace(team) for team in TEAMS], list[Object]()
    for team, namespace in zip(TEAMS, namespaces, strict=True):
        cluster.resource("v1", "Namespace").patch(namespace, {"metadata": {"labels": {"team": team}}})
        for app in APPS:
            cluster.resource("v1", "ServiceAccount").create({"metadata": {"name": app}}, namespace)
            pod = probe_pods.pod_of(
                f"{team}-{app}", {"app": app, IGNORED: app}, nodes[len(manifests) % len(nodes)], image
            )
            pod["metadata"]["namespace"], pod["spec"]["serviceAccountName"] = namespace, app
            manifests.append(pod)
    with escape_pods.serving(cluster, manifests) as pods:
        result = Testbed(cluster, namespaces, {pod["metadata"]["name"]: pod for pod in pods})
        assert set(result.compare([]).values()) == {"open"}
        yield result
