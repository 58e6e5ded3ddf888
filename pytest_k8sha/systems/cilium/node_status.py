"""Evaluates the status of each node's agent, addresses and endpoints."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.timestamps import parse_timestamp
from pytest_k8sha.core.text import listed
from pytest_k8sha.extension import Object, Problem, Scope, labels_of, name_of, redact_text, value_at
from pytest_k8sha.systems.cilium import policy_rules, settings

GRACE = timedelta(minutes=2)
"""The age below which a pod or an endpoint may still be starting."""
STUCK = ("waiting-for-identity", "not-ready", "invalid")


def _key(obj: Object) -> str:
    return f"{obj['metadata']['namespace']}/{name_of(obj)}"


def _is_settled(obj: Object, now: datetime) -> bool:
    """Returns whether an object is old enough to have started."""
    return now - parse_timestamp(obj["metadata"]["creationTimestamp"]) > GRACE


def is_agent(pod: Object) -> bool:
    return labels_of(pod).get("k8s-app") == "cilium"


def _needs_envoy_pods(scope: Scope) -> bool:
    """Returns whether a policy has HTTP rules, and Envoy runs in its own DaemonSet instead of the agent."""
    configured = (
        settings.settings_in(config_map, scope) for config_map in settings.config_maps(scope)
    )
    is_external = any(
        s.is_on("external-envoy-proxy") and s.is_on("enable-l7-proxy", default=True)
        for s in configured
    )
    return is_external and any(
        policy_rules.has_rules_for("http", p) for p in policy_rules.policies_in(scope)
    )


def node_problems(scope: Scope, now: datetime) -> Iterator[tuple[str, list[Problem]]]:
    """Yields each node that has a CiliumNode or an agent, with its problems. A node that is not ready is left to
    other checks, unless its agent may be the cause."""
    endpoints = {_key(obj): obj for obj in scope.objects("cilium.io", "CiliumEndpoint")}
    pods: dict[str, list[Object]] = defaultdict(list)
    nodes_with_agent = set()
    for pod in scope.objects("", "Pod"):
        node = pod["spec"].get("nodeName", "")
        pods[node].append(pod)
        if node and is_agent(pod):
            nodes_with_agent.add(node)

    cilium_nodes = scope.by_name("cilium.io", "CiliumNode")
    needs_envoy = _needs_envoy_pods(scope)
    for node in sorted({*cilium_nodes, *nodes_with_agent}):
        agents = [pod for pod in pods[node] if is_agent(pod)]
        expects_envoy = needs_envoy and any(_is_settled(agent, now) for agent in agents)
        problems = [
            *_agent_problems(agents, now),
            *_envoy_problems(pods[node], now, is_expected=expects_envoy),
            *_address_problems(cilium_nodes.get(node)),
        ]
        if endpoints:  # Cilium can be configured to create none
            managed = [pod for pod in pods[node] if _needs_endpoint(pod, now)]
            problems += _endpoint_problems(managed, endpoints)

        yield node, problems


def _needs_endpoint(pod: Object, now: datetime) -> bool:
    return not pod["spec"].get("hostNetwork") and is_serving(pod) and _is_settled(pod, now)


def _agent_problems(agents: Sequence[Object], now: datetime) -> Iterator[Problem]:
    if agents and not any(map(is_ready, agents)) and _is_settled(agents[0], now):
        remedy = f"read the log of pod {_key(agents[0])}"
        yield Problem("its agent is not ready", "agent-not-ready", remedy=remedy)


def _address_problems(cilium_node: Object | None) -> Iterator[Problem]:
    error = value_at(cilium_node, "status.ipam.operator-status.error")
    if error:
        message = f"the operator cannot give it addresses: {redact_text(error)}"
        remedy = "add a range to the pool of pod addresses, and do not change the existing ones"
        yield Problem(message, "no-addresses", remedy=remedy)


def _envoy_problems(
    pods: Sequence[Object], now: datetime, *, is_expected: bool
) -> Iterator[Problem]:
    proxies = [pod for pod in pods if labels_of(pod).get("k8s-app") == "cilium-envoy"]
    effect = "so policies with HTTP rules do not take effect"
    if is_expected and not proxies:
        remedy = "run the DaemonSet cilium-envoy on this node: check that it exists, its node selector and tolerations"
        yield Problem(f"it has no Envoy pod, {effect}", "no-envoy", remedy=remedy)

    for proxy in proxies:
        if not is_ready(proxy) and _is_settled(proxy, now):
            remedy = f"read the log of pod {_key(proxy)}"
            yield Problem(f"its Envoy is not ready, {effect}", "envoy-not-ready", remedy=remedy)


def _endpoint_problems(pods: Sequence[Object], endpoints: dict[str, Object]) -> Iterator[Problem]:
    unmanaged = [_key(pod) for pod in pods if _key(pod) not in endpoints]
    if unmanaged:
        message = (
            f"Cilium enforces no policy for pod {listed(unmanaged, 1)}, which it does not manage"
        )
        yield Problem(
            message, "unmanaged-pods", remedy="restart these pods, which started before the agent"
        )

    stuck = [
        _key(pod) for pod in pods if value_at(endpoints.get(_key(pod)), "status.state") in STUCK
    ]
    if stuck:
        remedy = "run `cilium-dbg endpoint list` in the node's agent, and check that the operator is ready"
        yield Problem(
            f"the endpoint is not ready for pod {listed(stuck, 1)}",
            "endpoints-not-ready",
            remedy=remedy,
        )
