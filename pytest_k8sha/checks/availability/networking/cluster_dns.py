"""The share of DNS queries that fail while a pod of the cluster DNS, or its node, is lost.

This machine sends the queries through a temporary NodePort Service that selects the same pods as the cluster's DNS
Service. Each query is sent once, whereas a resolver in a pod makes two attempts.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.networking.dns_advice import Advice, DnsAdvice
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.kubernetes import selectors
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.network.addresses import join_host_port
from pytest_k8sha.experiments.faults.trial import probing, trial
from pytest_k8sha.experiments.probes.cluster_health import failure_domains, managed_control_plane
from pytest_k8sha.experiments.probes.node_ports import node_address, node_port
from pytest_k8sha.experiments.probes.node_tunnel import unreachable_node
from pytest_k8sha.experiments.probes.pod_target import inside
from pytest_k8sha.experiments.probes.target import Target

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds, TrialThreshold


NAMESPACE = "kube-system"
LABEL = "k8s-app=kube-dns"
"""The label that kubeadm, the CoreDNS chart and the cloud providers put on the DNS Service and its pods."""

NAME = "kubernetes.default.svc.cluster.local"
RATE = 50.0
TIMEOUT = 1.0
OBSERVE_SECONDS = 10.0
"""How long queries continue after the loss is confirmed: enough to measure an error rate of 1 %."""
RECOVERY_TIMEOUT = 30.0
"""Seconds for the other nodes to stop routing queries to a lost node once the cluster has noticed it. The probe ends as
soon as all queries succeed; ending earlier would leave the recovery time unknown."""


@dataclass(frozen=True)
class NameServer:
    """The Service of the cluster DNS, and its pods."""

    service: Object
    pods: list[Object]
    unselected: list[Object] = field(default_factory=list)
    """The pods with `LABEL`, if the Service selects no pod at all."""

    @property
    def ready(self) -> list[Object]:
        return [p for p in self.pods if is_serving(p)]

    @property
    def subject(self) -> str:
        return str(self.ref)

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef("Service", self.service["metadata"]["name"], NAMESPACE)


def find(cluster: Cluster) -> NameServer:
    """Finds the Service of the cluster DNS. Raises `NotEvaluated` if no Service has the usual label, or if GKE uses
    Cloud DNS, as every new Autopilot cluster does
    (https://cloud.google.com/kubernetes-engine/docs/concepts/service-discovery)."""
    services = cluster.resource("v1", "Service").list(NAMESPACE, labels=LABEL)
    if not services:
        raise NotEvaluated(
            f"there is no name server: no Service in {NAMESPACE} with the label {LABEL}"
        )

    pods = cluster.resource("v1", "Pod").list(NAMESPACE, labels=LABEL)
    if not pods and (service := managed_control_plane.find(cluster)) and service.name == "GKE":
        raise NotEvaluated(
            "the cluster DNS has no pod: on GKE, that is intended with Cloud DNS, "
            "and it is not known whether this cluster uses it"
        )

    # A pod with the label gets no query unless the Service selects it.
    selector = services[0]["spec"].get("selector") or {}
    selected = [pod for pod in pods if selector.items() <= labels_of(pod).items()]
    server = NameServer(services[0], selected)
    if not server.ready:
        return _with_selected_pods(cluster, server, labelled=pods)
    return server


def _with_selected_pods(cluster: Cluster, server: NameServer, labelled: list[Object]) -> NameServer:
    """Returns the server with the pods that its Service selects, since a replacement for kube-dns may lack `LABEL`."""
    selector = server.service["spec"].get("selector")
    if not selector:
        raise NotEvaluated(f"{server.subject} has no selector, so it is not known what answers")

    pods = cluster.resource("v1", "Pod").list(NAMESPACE, labels=selectors.text(selector))
    return NameServer(server.service, pods, unselected=[] if pods else labelled)


@check(
    "AVL-DNS-001",
    "The cluster DNS runs on two or more nodes",
    severity="high",
    impact="observe",
    why="Applications find each other through DNS, and kubeadm places both CoreDNS pods on the first node.",
    remedy=(
        "Run two replicas with a topologySpreadConstraint on kubernetes.io/hostname, and restart the Deployment once."
    ),
    controls=control_sets.REDUNDANCY,
    requires=["nodes>=2"],
    causes=[
        Cause("dns-not-redundant"),
        Cause("single-dns-pod", code="too-few-ready-pods:1"),
        Cause(
            "dns-down",
            "broken",
            "The DNS of {object} is down: it has no ready pod",
            code="too-few-ready-pods:0",
            object="cluster",
        ),
    ],
    reads=permissions.WORKLOADS,
    on_copy="configuration",
    needs_cluster="pods and nodes",
    tags=["cluster-dns"],
)
def judge_places(cluster: Cluster, judge: Judge) -> None:
    """The check requires two ready DNS server pods on different nodes, and in different zones if the
    cluster has more than one. On a new kind cluster both pods run on the first node, so the check
    fails.

    A DNS without a ready pod is broken now, and an exception for its redundancy does not cover that.
    Only the pods that its Service selects count.
    It is not evaluated if its Service has no selector, or if it has no pod on GKE, where Cloud DNS
    may answer.
    """
    server = find(cluster)
    nodes = cluster.snapshot.current("v1", "Node")
    ready = len(server.ready)
    pod_nodes = sorted({pod["spec"]["nodeName"] for pod in server.ready})
    placement = f"{ready} ready pods on {', '.join(pod_nodes) or 'no node'}"
    if server.unselected:
        placement += f"; its selector matches none of the pods with the label {LABEL}"
    if not ready:
        placement += "; it is not known whether clusterDNS of the kubelets names another server"

    advice = DnsAdvice(cluster, server.service, server.ready)
    shortage = Advice()
    if server.unselected:
        shortage = advice.select(LABEL)
    elif ready < 2:
        shortage = advice.add_replica()

    judge.that(
        ready >= 2,
        server.ref,
        seen=placement,
        rule="the cluster DNS has at least two ready pods",
        cause=f"{ready} ready pods",
        code=f"too-few-ready-pods:{ready}",
        **shortage,
    )
    if ready < 2:
        return

    judge.that(
        len(pod_nodes) >= 2,
        f"{server.subject} over nodes",
        seen=placement,
        rule="its pods are on two nodes or more",
        cause=f"its ready pods are on {'one' if pod_nodes else 'no'} node",
        name=server.subject,
        code=f"too-few-nodes:{len(pod_nodes)}",
        about=server,
        **(advice.spread("node") if len(pod_nodes) == 1 else Advice()),
    )

    _judge_zones(advice, judge, server, nodes, pod_nodes)


def _judge_zones(
    advice: DnsAdvice,
    judge: Judge,
    server: NameServer,
    nodes: Iterable[Object],
    pod_nodes: Collection[str],
) -> None:
    """Checks that the nodes with DNS pods are in two zones, if the cluster has that many."""
    subject = f"{server.subject} over zones"

    zone_by_node = {name_of(node): zone for node in nodes if (zone := labels_of(node).get(ZONE))}
    if len(set(zone_by_node.values())) < 2:
        judge.skipped(subject, "the nodes are in fewer than two zones", about=server)
        return

    pod_zones = {zone_by_node[name] for name in pod_nodes if name in zone_by_node}
    judge.that(
        len(pod_zones) >= 2,
        subject,
        seen=f"its ready pods are in {', '.join(sorted(pod_zones)) or 'no known zone'}",
        cause=f"its ready pods are in {'one' if pod_zones else 'no'} zone",
        name=server.subject,
        code=f"too-few-zones:{len(pod_zones)}",
        about=server,
        **(advice.spread("zone") if len(pod_zones) == 1 else Advice()),
    )


@contextmanager
def dns_probe(
    cluster: Cluster, server: NameServer, threshold: TrialThreshold, avoid: Collection[str] = ()
) -> Iterator[Probe]:
    """Probes the cluster DNS through a node port on a node that is not in ``avoid``, or from a pod on such a node
    if this machine has no route to it.

    Raises `Inconclusive` if neither is possible.
    """
    ports = [p for p in server.service["spec"]["ports"] if p.get("protocol") == "UDP"]
    if not ports:
        raise NotEvaluated(f"{server.subject} has no UDP port")

    with node_port(cluster, server.service, ports[0]) as port:
        nodes = cluster.resource("v1", "Node").list()
        address = node_address(cluster, nodes, avoid, port)
        if address is None:
            raise Inconclusive(f"{server.subject} cannot be reached from this machine")

        if unreachable_node(nodes, address):
            # A port-forward carries no UDP.
            url = f"dns://{join_host_port(server.service['spec']['clusterIP'], ports[0]['port'])}/{NAME}"
            target = inside(cluster, url, node=_client_node(cluster, avoid))
        else:
            target = Target(f"dns://{join_host_port(*address)}/{NAME}")

        objective = threshold.objective_text
        with probing(cluster, target, objective, rate=RATE, timeout=TIMEOUT) as probe:
            yield probe


def _client_node(cluster: Cluster, avoid: Collection[str]) -> str:
    """Returns a node for the pod that sends the queries. Raises `Inconclusive` if all are in ``avoid``."""
    # AVL-DNS-001 starts no pod.
    from pytest_k8sha.experiments.connections.probing.probe_pods import usable_nodes

    for usable in usable_nodes(cluster):
        if usable.node not in avoid:
            return usable.node

    problem = "this machine cannot reach the nodes, and no unaffected node can run a pod that sends the queries"
    raise Inconclusive(problem, remedy="add a worker node")


@check(
    "AVL-DNS-002",
    "DNS queries are answered while a pod of the cluster DNS is lost",
    severity="high",
    impact="disrupt",
    why="Every application needs DNS, and every drain of its node stops a pod of the cluster DNS.",
    remedy="Run two or more replicas on two nodes; a node-local DNS cache covers the remaining errors.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real"],
    causes=[Cause("dns-not-redundant")],
)
def check_pod_loss(cluster: Cluster, thresholds: Thresholds, judge: Judge) -> None:
    """The check kills one DNS server pod without a grace period, while sending 50 queries a second
    from outside the cluster. The queries go through a temporary node port, which reaches the same
    pods through the same proxy rules. Each query is sent once, whereas the resolver in a pod tries
    twice. If this machine cannot reach the nodes, a temporary pod sends the queries.
    """
    threshold = thresholds["names"]
    # AVL-DNS-001 needs no fault engine.
    from pytest_k8sha.experiments.faults.faults import CHECK_RISKS, pod_fault

    server = find(cluster)
    if not judge.control(bool(server.ready), "the cluster DNS has a ready pod"):
        return

    name = min(p["metadata"]["name"] for p in server.ready)
    risks = ["system", *CHECK_RISKS]
    experiment = pod_fault(
        cluster,
        "name-server",
        "kill",
        [NAMESPACE],
        [name],
        accept=risks,
        recover_within=threshold.within,
    )
    with trial() as run:
        probe = run.add_probe(dns_probe(cluster, server, threshold))
        with run.inject("a pod of the name server", experiment, judge):
            experiment.hold(OBSERVE_SECONDS)
            run.halt()  # waiting for the new pod would only dilute the error rate

    probe.judge(judge, server.ref)


@check(
    "AVL-DNS-003",
    "DNS queries are answered while a node with a pod of the cluster DNS is lost",
    severity="high",
    impact="disrupt",
    why="With all DNS pods on one node, the loss of that node stops every service that looks up a name.",
    remedy="Spread the pods over nodes with a topologySpreadConstraint; a node-local DNS cache covers the remaining "
    "errors.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real", "nodes>=2", "faults:heartbeat"],
    causes=[Cause("dns-not-redundant")],
    tags=["real-loss"],
)
def check_node_loss(cluster: Cluster, thresholds: Thresholds, judge: Judge) -> None:
    """The check powers off the worker node with the most DNS server pods. Until the cluster detects
    this, the lost pod still gets its share of the queries: half, if there are two pods. The other
    queries must keep succeeding, and the finding gives the failure rate. If the pods run only on
    control-plane nodes, which the experiment does not stop, the result is inconclusive.
    """
    threshold = thresholds["names-node"]
    from pytest_k8sha.experiments.faults.faults import node_fault

    server = find(cluster)
    if not judge.control(bool(server.ready), "the cluster DNS has a ready pod"):
        return

    control_planes = failure_domains.control_planes(cluster.resource("v1", "Node").list())
    pod_nodes = Counter(p["spec"]["nodeName"] for p in server.ready)
    if not pod_nodes.keys() - control_planes:
        names = ", ".join(sorted(pod_nodes))
        problem = f"{server.subject} runs only on control-plane nodes ({names}), which this check never stops"
        raise Inconclusive(problem, remedy="spread its pods over all nodes")

    node = max(sorted(pod_nodes.keys() - control_planes), key=lambda name: pod_nodes[name])
    experiment = node_fault(
        cluster, "name-server-node", "stop", [node], prove_within=threshold.within
    )
    lost = f"{node} with {pod_nodes[node]} of {pod_nodes.total()} pods"
    with trial() as run:
        probe = run.add_probe(dns_probe(cluster, server, threshold, avoid=[node]))
        with run.inject(f"{lost} is lost", experiment, judge):
            run.await_steady(RECOVERY_TIMEOUT)
            run.halt()  # errors while the node returns are not part of the loss

    probe.judge(judge, f"{server.subject} without {lost}", name=server.subject, about=server)
