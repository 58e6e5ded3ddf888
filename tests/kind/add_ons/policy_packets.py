"""Six pods between which the answers of the policy evaluator are compared with packets."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.experiments.connections.probing.agnhost import dial
from pytest_k8sha.experiments.connections.probing.changes import DIAL_TIMEOUT, has_answered
from pytest_k8sha.models.network import tenant_connections

Connection = tuple[str, str, str, int]
"""The source, the target, the protocol and the port."""

APPS, TEAMS = ("web", "api", "db"), ("shop", "bank")
PORTS = (("TCP", 8080), ("TCP", 8081), ("UDP", 8080))
IGNORED = "controller-revision-hash"
"""A label that is not part of an identity in Cilium."""
SETTLE, TIMEOUT = 2.0, 20.0
"""Seconds before the first round of packets, and after which a difference counts."""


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
                resource, metadata = (
                    self.cluster.resource(policy["apiVersion"], policy["kind"]),
                    policy["metadata"],
                )
                resource.create(policy)
                stack.callback(resource.delete, metadata["name"], metadata.get("namespace", ""))
            yield

    def compare(self, policies: Sequence[Object]) -> dict[Connection, str]:
        """Returns for each connection ``open``, ``closed``, ``undecided``, or a text that begins with ``wrong``."""
        with self.applied(policies):
            clock.pause(SETTLE)
            expected, deadline = self._evaluate(), clock.Deadline(TIMEOUT)
            while True:
                seen = self.send()
                wrong = {
                    key for key, allowed in expected.items() if allowed not in {None, seen[key]}
                }
                if not wrong or deadline.passed:
                    break
        words = {True: "open", False: "closed", None: "undecided"}
        return {
            key: f"wrong: it is {words[seen[key]]}" if key in wrong else words[expected[key]]
            for key in expected
        }

    def _evaluate(self) -> dict[Connection, bool | None]:
        expects = SimpleNamespace(labels={}, visitors=[])
        tenants: Any = [
            SimpleNamespace(name=n, namespaces=[n], expects=expects, people=list)
            for n in self.namespaces
        ]
        self.cluster.snapshot.forget()
        connections = tenant_connections.read(self.cluster, tenants)
        workloads = {
            workload.pod.name: workload
            for tenant in connections.tenants
            for workload in tenant.workloads
        }
        return {
            (source, target, *port): connections.reachability.allows(
                workloads[source], workloads[target], *port
            )
            for source in self.pods
            for target in self.pods
            for port in PORTS
            if source != target
        }

    def send(self) -> dict[Connection, bool]:
        def send(source: str) -> dict[Connection, bool]:
            keys = [
                (source, target, *port)
                for target in self.pods
                for port in PORTS
                if target != source
            ]
            paths = [
                dial(
                    self.pods[target]["status"]["podIP"],
                    port,
                    "http" if protocol == "TCP" else "udp",
                    b"hostname",
                )
                for _, target, protocol, port in keys
            ]
            lanes = tenant_pods.agent(self.cluster, self.pods[source]).batch(paths, DIAL_TIMEOUT)
            return dict(zip(keys, map(has_answered, lanes), strict=True))

        with ThreadPoolExecutor(len(self.pods)) as pool:
            return {
                key: answered
                for answers in pool.map(send, self.pods)
                for key, answered in answers.items()
            }


@contextmanager
def testbed(cluster: Cluster) -> Iterator[Testbed]:
    """Each namespace has one pod of each app, with a service account of the same name. The pods alternate nodes."""
    nodes, image = probe_pods.usable_node_names(cluster), probe_pods.ensure_image(cluster)
    namespaces, manifests = [cluster.create_namespace(team) for team in TEAMS], list[Object]()
    for team, namespace in zip(TEAMS, namespaces, strict=True):
        cluster.resource("v1", "Namespace").patch(
            namespace, {"metadata": {"labels": {"team": team}}}
        )
        for app in APPS:
            cluster.resource("v1", "ServiceAccount").create(
                {"metadata": {"name": app, "labels": {"role": app}}}, namespace
            )
            pod = probe_pods.pod_of(
                f"{team}-{app}",
                {"app": app, IGNORED: app},
                nodes[len(manifests) % len(nodes)],
                image,
            )
            pod["metadata"]["namespace"], pod["spec"]["serviceAccountName"] = namespace, app
            manifests.append(pod)
    with tenant_pods.serving(cluster, manifests) as pods:
        result = Testbed(cluster, namespaces, {pod["metadata"]["name"]: pod for pod in pods})
        eventually(
            lambda: all(result.send().values()), what="all pods reach each other", timeout=60
        )
        yield result


def agreement(testbed: Testbed, title: str, cases: Iterable[list[Object]]) -> Counter[str]:
    """Asserts that each packet does what the evaluator decided, and returns the number of connections by outcome."""
    totals, disagreements = Counter[str](), list[str]()
    for policies in cases:
        outcomes = testbed.compare(policies)
        totals.update(outcomes.values())
        if wrong := {
            connection: text for connection, text in outcomes.items() if text.startswith("wrong")
        }:
            disagreements.append(
                f"{json.dumps(policies)}: {len(wrong)} connections, such as {[*wrong.items()][:2]}"
            )
    print(f"evaluator against packets, {title}: {dict(totals)}")  # noqa: T201 - the figures
    assert not disagreements, "\n".join(disagreements)
    return totals
