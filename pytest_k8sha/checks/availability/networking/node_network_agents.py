"""The network agents of a node are killed and then replaced, as in every upgrade. Existing connections must survive,
new ones must succeed, and a NetworkPolicy must stay enforced.

A killed agent restarts with its rules in place. A deleted agent may remove its rules on exit, and its replacement uses
the DaemonSet's current template. This machine connects to one pod on the node, and must not reach a second one. Pods on
this node and on another node also connect to each other through Services.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated, WaitTimeout
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.kubernetes.owners import owner_references
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.experiments.faults.faults import CHECK_RISKS, pod_fault
from pytest_k8sha.experiments.faults.trial import Trial, probing, trial
from pytest_k8sha.experiments.probes.node_ports import node_address
from pytest_k8sha.experiments.probes.node_tunnel import unreachable_node
from pytest_k8sha.experiments.probes.pod_target import inside
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.probes.target import NONCE, Target
from pytest_k8sha.models.nodes.node_roles import is_control_plane

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds, TrialThreshold


AGENT_PREFIXES = (
    "anetd",
    "antrea-agent",
    "aws-node",
    "azure-cns",
    "calico-node",
    "canal",
    "cilium",
    "kindnet",
    "kube-flannel",
    "kube-proxy",
    "kube-router",
    "netd",
    "ovnkube-node",
    "weave-net",
)
"""Name prefixes of the DaemonSets of CNI agents and Service proxies."""

ACTIONS = {"container-kill": "killed", "delete": "replaced"}
"""The faults for the agents, in order, with their descriptions."""

LABEL = "k8sha.dev/door"
RATE = 10.0
TIMEOUT = 5.0
DENIED_TIMEOUT = 1.0
"""The timeout in seconds for a request that a policy drops."""
ENFORCED_AFTER = 5.0
"""Seconds without a successful request after which a policy counts as enforced. A busy pod can also be unresponsive for
a while, and its later responses would be blamed on the disrupted agents."""
POLICY_TIMEOUT = 60.0
"""The maximum seconds for a policy to take effect, or to be lifted after deletion. A busy node may take long."""
OBSERVE_SECONDS = 10.0
"""Seconds of traffic after the new agents are ready. A faulty agent shows only when it writes its rules."""


def agents(cluster: Cluster) -> dict[str, list[Object]]:
    """Returns the ready pods of known agents on the host network, by node."""
    pods_by_node: dict[str, list[Object]] = {}
    for pod in cluster.resource("v1", "Pod").list():
        owners = [o["name"] for o in owner_references(pod) if o.get("kind") == "DaemonSet"]
        is_agent = any(name.startswith(AGENT_PREFIXES) for name in owners)
        if is_agent and pod["spec"].get("hostNetwork") and is_serving(pod):
            pods_by_node.setdefault(pod["spec"]["nodeName"], []).append(pod)
    return pods_by_node


def choose(cluster: Cluster) -> tuple[Object, list[Object]]:
    """Returns a schedulable node, preferably a worker, and its agents. Raises `NotEvaluated` if no known agent runs."""
    agents_by_node = agents(cluster)
    usable = {target.node for target in probe_pods.usable_nodes(cluster)}
    candidates = usable & agents_by_node.keys()
    nodes = [n for n in cluster.resource("v1", "Node").list() if name_of(n) in candidates]
    if not nodes:
        problem = f"cluster {cluster.name} has no network agent with a known name: {', '.join(AGENT_PREFIXES)}"
        raise NotEvaluated(problem)

    node = min(nodes, key=lambda n: (is_control_plane(n), name_of(n)))
    return node, agents_by_node[name_of(node)]


@dataclass(frozen=True)
class ReachablePod:
    """A pod that the run created, and the URL at which this machine reaches it."""

    labels: dict[str, str]
    url: str
    service: Object


@contextmanager
def _target_pods(
    cluster: Cluster, namespace: str, node: Object
) -> Iterator[tuple[ReachablePod, ReachablePod]]:
    """Creates two pods on the node, each behind a node port that routes only to local pods and preserves the client
    address. A policy may admit connections through another node as that node's own traffic."""
    image = tenant_pods.ensure_image(cluster)
    pods = []
    targets = []
    for prefix in ("open", "shut"):
        labels = {LABEL: nonce(prefix)}
        pod = probe_pods.pod_of(labels[LABEL], labels, name_of(node), image, (probe_pods.CONTROL,))
        pod["metadata"]["namespace"] = namespace
        service = _create_service(
            cluster, namespace, labels, type="NodePort", externalTrafficPolicy="Local"
        )
        node_port = int(service["spec"]["ports"][0]["nodePort"])
        address = node_address(cluster, [node], (), node_port)
        if address is None:
            raise Inconclusive(f"node {name_of(node)} cannot be reached from this machine")

        pods.append(pod)
        host, port = address
        targets.append(ReachablePod(labels, f"http://{host}:{port}/hostname", service))

    with tenant_pods.running(cluster, pods):
        yield targets[0], targets[1]


def _create_service(
    cluster: Cluster, namespace: str, labels: dict[str, str], **fields: str
) -> Object:
    spec = {"selector": labels, "ports": [{"port": 80, "targetPort": probe_pods.CONTROL}], **fields}
    return cluster.resource("v1", "Service").create(
        {"metadata": {"name": labels[LABEL]}, "spec": spec}, namespace
    )


def _echo_url(service: Object) -> str:
    """Returns the URL at which a pod reaches the probe pod behind a Service."""
    address = service["spec"]["clusterIP"]
    host = f"[{address}]" if ":" in address else address  # a URL puts IPv6 in brackets
    return f"http://{host}/echo?msg={NONCE}"


def _other_nodes(cluster: Cluster, node: str) -> list[str]:
    return [usable.node for usable in probe_pods.usable_nodes(cluster) if usable.node != node]


def _has_route(node: Object, target_pod: ReachablePod) -> bool:
    config = Target(target_pod.url).describe()
    return not unreachable_node([node], (config["host"], config["port"]))


def _from_another_node(
    cluster: Cluster, namespace: str, node: str, target_pod: ReachablePod
) -> Target:
    """Returns a target that a pod on another node requests. Raises `Inconclusive` if there is no such node.

    A tunnel to the node would end with its kube-proxy pod, and no NetworkPolicy applies to a node's own connections.
    """
    other_nodes = _other_nodes(cluster, node)
    if not other_nodes:
        problem = f"this machine cannot reach node {node}, and no other node can run a pod that connects to it"
        raise Inconclusive(problem, remedy="add a worker node")

    return inside(cluster, _echo_url(target_pod.service), namespace=namespace, node=other_nodes[-1])


class _Direction(NamedTuple):
    subject: str
    service: Object
    client_node: str
    client_labels: dict[str, str]


def _cross_node_directions(
    cluster: Cluster, judge: Judge, namespace: str, node: str, target_pod: ReachablePod
) -> list[_Direction]:
    """Returns both directions, through Services, between ``target_pod`` and a pod on another node, if there is one."""
    other_nodes = _other_nodes(cluster, node)
    if not other_nodes:
        reason = "no other node is schedulable, so there is no cross-node traffic"
        judge.skipped(f"connections of pods on node {node}", reason)
        return []

    remote_labels = {LABEL: nonce("far")}
    remote_service = _create_service(cluster, namespace, remote_labels)
    inbound = Subject(f"connections of pods elsewhere to node {node}", ObjectRef("Node", node))
    outbound = Subject(f"connections of pods on node {node} to elsewhere", ObjectRef("Node", node))
    return [
        _Direction(inbound, target_pod.service, other_nodes[-1], remote_labels),
        _Direction(outbound, remote_service, node, {}),
    ]


def _cross_node_probes(
    cluster: Cluster,
    judge: Judge,
    namespace: str,
    directions: list[_Direction],
    start: Callable[[Target], Probe],
) -> dict[str, Probe]:
    """Starts a probe for each direction, and reports those that cannot be probed."""
    probes = {}
    problem = ""
    for subject, service, node, labels in directions:
        url = _echo_url(service)
        try:
            if not problem:  # the second probe targets the pod of the first
                target = inside(cluster, url, namespace=namespace, labels=labels, node=node)
                probes[subject] = start(target)
                continue
        except (ApiError, Inconclusive, NotEvaluated) as error:
            problem = str(error)

        judge.inconclusive(subject, f"they failed before the agents were disrupted: {problem}")
    return probes


@check(
    "AVL-NET-001",
    "Connections of a node survive and its NetworkPolicies stay enforced while its network agents are killed and "
    "replaced",
    severity="high",
    impact="disrupt",
    why="Every upgrade replaces the agents; an agent that removes its rules cuts all connections or lets all of "
    "them in.",
    remedy="Check what the agent removes when it ends, and that the DaemonSet's template matches the running pods.",
    controls=[*control_sets.RECOVERY, "NIST-800-53r5:SC-7"],
    requires=["nodes:real"],
    causes=[
        Cause(
            "network-agent-restart",
            "maintenance",
            "The network of {object} did not tolerate a restart of its node agents",
            object="cluster",
        )
    ],
)
def check_network_agents(
    cluster: Cluster, namespace: str, thresholds: Thresholds, judge: Judge
) -> None:
    """The check kills all network agents on one node at once, if the provider can kill containers. It
    then replaces their pods, as an upgrade does. Agents (CNI, kube-proxy) are recognised by the
    name of their DaemonSet.

    - An established connection must stay open, and new connections must succeed.
    - Traffic that a NetworkPolicy denies must stay blocked throughout. Afterwards the check deletes
      the policy and expects a response, to confirm that the target pod was running. This detects an
      agent whose pod template has changed since it started, and an agent that removes its rules on
      exit.
    - Pods on that node and on another node also send requests to each other's Service addresses,
      each on a new connection. This part is not evaluated if only one node can run pods. It is
      inconclusive if a pod did not start, or if the pods could not reach each other before the
      fault.
    - If this machine cannot reach the node, as with Docker Desktop, a pod on another node tests the
      policy, and the established connection is inconclusive.
    """
    threshold = thresholds["agents"]
    node, node_agents = choose(cluster)
    name = node["metadata"]["name"]
    rows = list[dict[str, str]]()
    with trial() as run:

        def start(target: Target) -> Probe:
            objective = threshold.objective_text
            return run.add_probe(probing(cluster, target, objective, rate=RATE, timeout=TIMEOUT))

        allowed, denied = run.enter_context(_target_pods(cluster, namespace, node))
        if _has_route(node, allowed):
            direct = [start(Target(allowed.url)), start(Target(allowed.url, keep_alive=True))]
            denied_target = Target(denied.url)
        else:
            direct = []
            denied_target = _from_another_node(cluster, namespace, name, denied)

        directions = _cross_node_directions(cluster, judge, namespace, name, allowed)
        cross_node = _cross_node_probes(cluster, judge, namespace, directions, start)
        # The pod is reachable at first, which is the positive control for the policy. No fault is marked on it.
        denied_probe = run.enter_context(
            probing(cluster, denied_target, None, rate=RATE, timeout=DENIED_TIMEOUT)
        )
        enforced_at = _deny_ingress(cluster, namespace, denied, denied_probe)
        for action, outcome in ACTIONS.items():
            if action == "container-kill" and cluster.capabilities.missing(["faults:containers"]):
                judge.skipped(
                    f"killed agents on node {name}", "no container can be killed on this cluster"
                )
                continue

            agent_names = ", ".join(sorted(pod["metadata"]["name"] for pod in node_agents))
            rows.append({"node": name, "agents": agent_names, "were": outcome})
            if not _disrupt_agents(cluster, judge, run, name, node_agents, threshold, action):
                break
        removed_at = _allow_ingress(cluster, namespace, denied, denied_probe)

    judge.table("agents that were taken away", rows)
    ref = ObjectRef("Node", name)
    _judge_direct_connections(judge, name, direct)
    for subject, probe in cross_node.items():
        probe.judge(judge, subject)

    policy = Subject(f"a NetworkPolicy on node {name}", ref)
    _judge_policy(judge, policy, denied_probe, enforced_at, removed_at, name=str(ref))


def _judge_direct_connections(judge: Judge, node: str, probes: list[Probe]) -> None:
    """Reports the new connections and the established one from this machine. Without a route, there are no probes."""
    ref = ObjectRef("Node", node)
    new_subject = f"new connections to node {node}"
    established_subject = f"a connection to node {node} that was there"
    if not probes:
        no_route = "this machine cannot reach the node"
        judge.skipped(new_subject, f"{no_route}, so only pods connected to it", about=ref)
        reason = f"{no_route}, and a probe pod cannot keep a connection open: use a machine that can reach the nodes"
        judge.inconclusive(established_subject, reason, about=ref)
        return

    new, keep_alive = probes
    new.judge(judge, new_subject, name=str(ref), about=ref)
    keep_alive.judge(judge, established_subject, name=f"{ref} (keep-alive)", about=ref)


def _deny_ingress(
    cluster: Cluster, namespace: str, target_pod: ReachablePod, probe: Probe
) -> float | None:
    """Denies all connections to a pod with a NetworkPolicy. Returns when that took effect; None if it did not."""
    spec = {"podSelector": {"matchLabels": target_pod.labels}, "policyTypes": ["Ingress"]}
    policy = {"metadata": {"name": target_pod.labels[LABEL]}, "spec": spec}
    cluster.resource("networking.k8s.io/v1", "NetworkPolicy").create(policy, namespace)

    def enforced() -> bool:
        samples = probe.samples()
        last = max(s.sent for s in samples if s.ok)
        return any(
            s.outcome is RequestOutcome.TIMEOUT and s.sent > last + ENFORCED_AFTER for s in samples
        )

    goal = "the NetworkPolicy is enforced"
    if not wait_at_most(enforced, goal=goal, timeout=POLICY_TIMEOUT, interval=0.2, growth=1):
        return None
    return clock.now()


def _allow_ingress(
    cluster: Cluster, namespace: str, target_pod: ReachablePod, probe: Probe
) -> float:
    """Deletes the policy and waits until the pod responds, as the positive control for the earlier timeouts. Returns
    the time of the deletion."""
    removed_at = clock.now()
    cluster.resource("networking.k8s.io/v1", "NetworkPolicy").delete(
        target_pod.labels[LABEL], namespace
    )
    # After a timeout, the samples record the failure.
    wait_at_most(
        lambda: any(s.ok and s.sent > removed_at for s in probe.samples()),
        timeout=POLICY_TIMEOUT,
        growth=1.0,
    )
    return removed_at


def _disrupt_agents(
    cluster: Cluster,
    judge: Judge,
    run: Trial[str],
    node: str,
    node_agents: list[Object],
    threshold: TrialThreshold,
    action: str,
) -> bool:
    """Kills or deletes the agents, and waits until as many new ones are ready. Returns whether they recovered."""
    namespaces = {pod["metadata"]["namespace"] for pod in node_agents}
    names = {pod["metadata"]["name"] for pod in node_agents}
    limit = threshold.within
    experiment = pod_fault(
        cluster,
        f"network-agents-{action}",
        action,
        namespaces,
        names,
        accept=["system", *CHECK_RISKS, "empty"],
        prove_within=limit,
        recover_within=limit,
    )

    # A killed agent keeps its pod, so only the container ID tells a new agent from an old one.
    old_ids: set[str] = set()
    for pod in agents(cluster).get(node, []):
        old_ids |= _container_ids(pod)

    def new_agents() -> list[Object]:
        ready = agents(cluster).get(node, [])
        return [pod for pod in ready if _container_ids(pod).isdisjoint(old_ids)]

    with run.inject(f"agents are {ACTIONS[action]}", experiment, judge):
        try:
            eventually(
                new_agents,
                what=f"new agents are ready on {node}",
                timeout=limit,
                interval=0.3,
                growth=1.0,
                accept=lambda ready: len(ready) >= len(node_agents),
                describe=lambda ready: f"{len(ready)} of {len(node_agents)}",
            )
        except WaitTimeout as error:
            judge.failed(
                Subject(f"the agents of node {node}", ObjectRef("Node", node)),
                seen=f"{ACTIONS[action]}, and {error.last} are ready again after {error.waited:.0f} s",
                rule=f"network agents are ready again within {limit:g} s ({threshold.source})",
                remedy="see the events and the log of the DaemonSet's pod on that node",
                name=f"Node {node}",
                code="network-agents-not-ready",
            )
        experiment.hold(OBSERVE_SECONDS)

    return bool(experiment.report.phase("steady after").ok)


def _container_ids(pod: Object) -> set[str]:
    """Returns the ID of the first container, the one that is killed. It changes with a restart or a new pod."""
    first = pod["spec"]["containers"][0]["name"]
    statuses = [status for status in pod["status"]["containerStatuses"] if status["name"] == first]
    return {status["containerID"] for status in statuses if "containerID" in status}


def _judge_policy(
    judge: Judge,
    subject: str,
    probe: Probe,
    enforced_at: float | None,
    removed_at: float,
    *,
    name: str = "",
) -> None:
    """Checks the requests sent while the policy was in force. Only a timeout is evidence of the policy: a refused
    connection reached the node, or was rejected by another policy."""
    if enforced_at is None:
        judge.inconclusive(
            subject, f"it was not enforced within {POLICY_TIMEOUT:g} s even before the fault"
        )
        return

    samples = [s for s in probe.samples() if s.outcome is not RequestOutcome.MISSED]
    attempted = [s for s in samples if s.sent >= enforced_at and s.done <= removed_at]
    passed = [s for s in attempted if s.ok]
    denied = sum(s.outcome is RequestOutcome.TIMEOUT for s in attempted)
    if passed:
        judge.failed(
            subject,
            seen=f"{len(passed)} of {len(attempted)} requests that it forbids were answered, the first "
            f"{passed[0].sent - enforced_at:.1f} s after it had been enforced",
            rule="a NetworkPolicy is enforced while network agents are killed or replaced",
            remedy="make sure that the DaemonSet's template matches the running pods, and that an exiting agent leaves "
            "its rules in place; kindnet, kind's default, always lets packets pass while it is down, so test with the "
            "network plugin of your production cluster",
            name=name,
            code="network-policy-not-enforced",
        )
    elif not denied:
        judge.inconclusive(
            subject,
            f"none of {len(attempted)} requests that it forbids timed out, as dropped requests do",
        )
    elif not any(s.ok and s.sent > removed_at for s in samples):
        observation = f"{denied} requests that it forbids timed out, but so did all requests for {POLICY_TIMEOUT:g} s"
        judge.inconclusive(
            subject, f"{observation} after it was deleted: the pod itself may have been down"
        )
    else:
        judge.passed(
            subject,
            f"none of {len(attempted)} requests that it forbids was answered until it was deleted",
        )
