"""Evaluates the status of each node's agent, addresses and endpoints."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from pytest_k8sha.clusters.kube.objects import is_ready, is_serving
from pytest_k8sha.core.text import listed
from pytest_k8sha.extension import Object, Problem, Scope, labels_of, name_of, redact_text, value_at
from pytest_k8sha.systems.cilium import policy_rules, settings

GRACE = timedelta(minutes=2)
"""The age below which a pod or an endpoint may still be starting."""
STUCK = ("waiting-for-identity", "not-ready", "invalid")


def _key(obj: Object) -> str:
    return f"{obj['metadata']['namespace']}/{name_of(obj)}"


def _is_settled(obj: Object, now: datetime) -> bool:
    return now - datetime.fromisoformat(obj["metadata"]["creationTimestamp"]) > GRACE


def is_agent(pod: Object) -> bool:
    return labels_of(pod).get("k8s-app") == "cilium"


def _needs_envoy_pods(scope: Scope) -> bool:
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
    """Yields each node that has a CiliumNode or an agent. A node that is not ready is left to other checks, unless
    its agent may be the cause."""
    endpoints = {
        _key(endpoint): endpoint for endpoint in scope.objects("cilium.io", "CiliumEndpoint")
    }
    pods: dict[str, list[Object]] = defaultdict(list)
    for pod in scope.objects("", "Pod"):
        pods[pod["spec"].get("nodeName", "")].append(pod)

    cilium_nodes = scope.by_name("cilium.io", "CiliumNode")
    agents = {node: [p for p in on_node if is_agent(p)] for node, on_node in pods.items()}
    needs_envoy = _needs_envoy_pods(scope)
    for node in sorted({*cilium_nodes, *(node for node in agents if node and agents[node])}):
        problems = []
        node_agents = agents.get(node)
        if node_agents and not any(map(is_ready, node_agents)) and _is_settled(node_agents[0], now):
            remedy = f"read the log of pod {_key(node_agents[0])}"
            problems.append(Problem("its agent is not ready", "agent-not-ready", remedy=remedy))

        is_expected = needs_envoy and any(_is_settled(agent, now) for agent in node_agents or ())
        problems += _envoy_problems(pods[node], now, is_expected=is_expected)
        error = value_at(cilium_nodes.get(node), "status.ipam.operator-status.error")
        if error:
            remedy = "add a range to the pool of pod addresses, and do not change the existing ones"
            message = f"the operator cannot give it addresses: {redact_text(error)}"
            problems.append(Problem(message, "no-addresses", remedy=remedy))

        managed = [
            p
            for p in pods[node]
            if not p["spec"].get("hostNetwork") and is_serving(p) and _is_settled(p, now)
        ]
        if endpoints:  # Cilium can be configured to create none
            problems += _endpoint_problems(managed, endpoints)
        yield node, problems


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
