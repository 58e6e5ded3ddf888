"""Webhook configurations that reject requests now, or that keep a cluster from recovering once the webhook is down."""

from __future__ import annotations

import base64
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.owners import controller, is_mirror_pod
from pytest_k8sha.core.kubernetes.ports import target_of, target_port_number
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.models.admission import admission_requests
from pytest_k8sha.models.admission.webhooks import RULE, Hook

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.admission.admission_requests import Request

SYSTEM_NAMESPACES = ("kube-system", "calico-system", "cilium", "kube-flannel")
"""Where kube-proxy, DNS and the network plugin run. The API server reaches no Service without them."""

REQUEST_DEADLINE = 34
"""Seconds that the API server allows for a write, admission included (``requestTimeoutUpperBound`` in
``k8s.io/apiserver/pkg/endpoints/handlers``)."""

RENEW_DEADLINE = 10
"""The default of ``--leader-elect-renew-deadline`` of the controller manager, in seconds."""


@dataclass
class ClusterState:
    """All webhooks of a cluster that have a Service, and the objects whose requests they may match."""

    hooks: Sequence[Hook]
    namespaces: Mapping[str, Object] = field(default_factory=dict)
    pods: Sequence[Object] = ()
    nodes: Sequence[Object] = ()

    def namespace(self, name: str) -> Object:
        """Returns a Namespace, or a stand-in with only its name if it is unknown."""
        return self.namespaces.get(name, {"metadata": {"name": name}})

    @cached_property
    def system_requests(self) -> list[Request]:
        """The requests that start system pods. Static pods run without the API server."""
        by_controller = {}
        for pod in self.pods:
            namespace = pod["metadata"]["namespace"]
            if namespace in SYSTEM_NAMESPACES and not is_mirror_pod(pod):
                by_controller[namespace, controller(pod).get("name")] = pod

        requests: list[Request] = []
        for pod in list(by_controller.values()) or [{"metadata": {"namespace": "kube-system"}}]:
            requests += admission_requests.to_start(
                pod, self.namespace(pod["metadata"]["namespace"])
            )
        return requests

    @cached_property
    def dependencies(self) -> dict[str, set[str]]:
        """For each Service, the other Services whose pods need one of its fail-closed webhooks to start."""
        servers = {hook.place: hook for hook in self.hooks}
        edges: dict[str, set[str]] = {service: set() for service in servers}
        for hook in self.hooks:
            edges[hook.place] |= {
                service for service, other in servers.items() if _blocks(hook, other)
            }
        return edges


def _blocks(hook: Hook, other: Hook) -> bool | None:
    """Whether a webhook keeps the pods of another Service from starting while it is down; None if that is unknown."""
    same_server = hook.place == other.place or (hook.pods and hook.pods == other.pods)
    return (
        hook.fails
        and not same_server
        and other.has_selector
        and hook.matches(other.startup_requests)
    )


def _failed(hook: Hook, code: str, observation: str, remedy: str) -> Finding:
    return Finding.failed(hook, observation, rule=RULE, remedy=remedy, code=code)


def problems(selected: Sequence[Hook], state: ClusterState) -> Iterator[Finding]:
    """Yields the problems of the ``selected`` webhooks that can block requests or a recovery.

    Only failed and inconclusive results; `pytest_k8sha.models.admission.webhooks.judged` has the
    passing ones.
    """
    for hook in selected:
        if hook.fails and hook.webhook.get("rules"):
            yield from _judge_cycle(hook, state)
            yield from _judge_cluster_requests(hook, state)
            yield from _judge_port(hook)
            yield from _judge_ca_bundle(hook)
        elif not hook.fails:
            yield from _judge_lease_timeout(hook, state)

    yield from _judge_total_timeout(selected, state)


def _judge_port(hook: Hook) -> Iterator[Finding]:
    """The Service of a webhook has the port that the API server calls, and its pods have the port that it targets."""
    spec = hook.service.get("spec")
    number = hook.webhook["clientConfig"]["service"].get("port", 443)
    if not spec or spec.get("type") == "ExternalName":
        return

    ports = [port for port in spec.get("ports") or [] if port["port"] == number]
    if not ports:
        observation = (
            f"its Service has no port {number}, so every request that it matches is rejected"
        )
        remedy = "set clientConfig.service.port to a port of the Service"
        yield _failed(hook, "missing-port", observation, remedy)
        return

    # A port number need not be declared, but a name must.
    target = target_of(ports[0])
    if hook.pods and not any(target_port_number(ports[0], pod["spec"]) for pod in hook.pods):
        observation = f"no pod has the port {target} that its Service targets, so the Service has no endpoints"
        remedy = "set targetPort of the Service to a port of the pods"
        yield _failed(hook, "missing-target-port", observation, remedy)


def _judge_ca_bundle(hook: Hook) -> Iterator[Finding]:
    from cryptography import x509

    bundle = hook.webhook["clientConfig"].get("caBundle")
    remedy = (
        "set clientConfig.caBundle to the CA of the webhook's serving certificate; if a controller injects it, such as "
        "cert-manager's cainjector, check that controller, and that no deployment tool resets the field"
    )
    if not bundle:
        # Another server may have a certificate that the API server trusts by default.
        if hook.has_selector:
            observation = (
                "its caBundle is empty, so the API server verifies its "
                "certificate with the system's trust roots only"
            )
            yield _failed(hook, "empty-ca-bundle", observation, remedy)
        return

    try:
        certificates = x509.load_pem_x509_certificates(base64.b64decode(bundle))
    except ValueError:
        yield _failed(
            hook, "malformed-ca-bundle", "its caBundle is not a list of PEM certificates", remedy
        )
        return

    now = clock.wall()
    if all(certificate.not_valid_after_utc < now for certificate in certificates):
        ended = max(certificate.not_valid_after_utc for certificate in certificates)
        observation = f"its caBundle expired on {ended:%Y-%m-%d}, so every request that it matches is rejected"
        yield _failed(
            hook,
            "expired-ca-bundle",
            observation,
            f"renew the CA and the serving certificate; {remedy}",
        )


def _judge_cycle(hook: Hook, state: ClusterState) -> Iterator[Finding]:
    """Finds the shortest cycle that begins with a Service whose pods this webhook blocks."""
    servers = {other.place: other for other in state.hooks}
    blocked = {service: _blocks(hook, other) for service, other in sorted(servers.items())}
    # A breadth-first search from the Services that it certainly blocks, and then from those for
    # which its matchConditions cannot be evaluated (None).
    for certainty in (True, None):
        paths = deque([service] for service, blocks in blocked.items() if blocks is certainty)
        visited = {path[0] for path in paths}
        while paths:
            path = paths.popleft()
            if hook.place not in state.dependencies[path[-1]]:
                following = sorted(state.dependencies[path[-1]] - visited)
                visited.update(following)
                paths.extend([*path, service] for service in following)
                continue

            chain = ", whose webhook must admit the pods of ".join([*path, hook.place])
            text = f"dependency cycle: it must admit the pods of {chain}; if all are down, none of them can start"
            if certainty is None:
                yield Finding.inconclusive(
                    hook, f"unless its matchConditions exclude them, a {text}"
                )
                return

            namespace = servers[path[0]].home["metadata"]["name"]
            remedy = f"add {namespace} to a namespaceSelector with {NAMESPACE_NAME} NotIn, in one webhook of the cycle "
            remedy += "that the excluded pods can run without"
            yield _failed(hook, "dependency-cycle", text, remedy)
            return


def _judge_cluster_requests(hook: Hook, state: ClusterState) -> Iterator[Finding]:
    """Finds a fail-closed webhook that intercepts system pods, leases or the joining of nodes."""
    if not hook.has_selector:  # its server does not run in this cluster's pods
        return

    exclude = f"with a namespaceSelector ({NAMESPACE_NAME} NotIn)"
    nodes = [request for node in state.nodes for request in admission_requests.to_join(node)]
    leases = list(admission_requests.to_renew_leases(state.namespaces))
    for code, requests, effect, remedy in (
        (
            "blocks-system-pods",
            state.system_requests,
            "system pods such as DNS and the network plugin cannot start, and it needs them to recover",
            f"exclude these namespaces {exclude}",
        ),
        (
            "blocks-leases",
            leases,
            "leader election or node heartbeats fail, so its pods are not replaced",
            f"exclude kube-system and kube-node-lease {exclude}, or remove leases from its rules",
        ),
        (
            "blocks-nodes",
            nodes,
            "no node can join or become schedulable again to run its pods",
            "exclude the group system:nodes and the node controller with matchConditions, or remove the rule for nodes",
        ),
    ):
        matched = _names(request for request in requests if request.matched_by(hook.webhook))
        if matched:
            yield _failed(
                hook, code, f"it fails closed on {matched}: while it is down, {effect}", remedy
            )
        elif unknown := _names(
            request for request in requests if request.matched_by(hook.webhook) is None
        ):
            yield Finding.inconclusive(
                hook, f"cannot evaluate whether its matchConditions exclude {unknown}"
            )


def _names(requests: Iterable[Request]) -> str:
    return ", ".join(sorted(set(map(str, requests))))


def _judge_lease_timeout(hook: Hook, state: ClusterState) -> Iterator[Finding]:
    """Finds a fail-open webhook whose timeout would make leader election fail.

    A webhook that fails open delays each request by its timeout while it hangs.
    """
    election = next(admission_requests.to_renew_leases(state.namespaces))
    if hook.timeout >= RENEW_DEADLINE and election.matched_by(hook.webhook):
        effect = f"the controller manager and the scheduler cannot renew their leases within {RENEW_DEADLINE} s"
        cause = f"it fails open, but only after {hook.timeout} s, and it matches {election}"
        observation = f"{cause}: while it hangs, {effect} and exit"
        remedy = (
            f"exclude kube-system with a namespaceSelector "
            f"({NAMESPACE_NAME} NotIn), or remove leases from its rules"
        )
        yield _failed(hook, "timeout-exceeds-lease-deadline", observation, remedy)


def _judge_total_timeout(selected: Sequence[Hook], state: ClusterState) -> Iterator[Finding]:
    """Finds fail-open webhooks whose timeouts together exceed the deadline for creating a pod."""
    fail_open = [hook for hook in state.hooks if not hook.fails]
    if _delay(fail_open) < REQUEST_DEADLINE:
        return

    # One pod stands for all pods of its controller.
    samples = {
        (pod["metadata"]["namespace"], controller(pod).get("name")): pod for pod in state.pods
    }
    reported = set()
    for (namespace, _), pod in sorted(samples.items(), key=lambda item: item[0][0]):
        request = admission_requests.to_create(pod, state.namespace(namespace))
        called = [hook for hook in fail_open if request.matched_by(hook.webhook)]
        slowest = max(
            (hook for hook in selected if hook in called),
            key=lambda hook: hook.timeout,
            default=None,
        )
        if slowest and _delay(called) >= REQUEST_DEADLINE and str(slowest) not in reported:
            reported.add(str(slowest))
            timeouts = ", ".join(f"{hook.webhook['name']} {hook.timeout} s" for hook in called)
            cause = f"the timeouts of the fail-open webhooks for {request} add up to {_delay(called)} s ({timeouts})"
            effect = (
                f"the request exceeds the API server's deadline of {REQUEST_DEADLINE} s and fails"
            )
            observation = f"{cause}: if they are unreachable, {effect}"
            remedy = f"lower timeoutSeconds until the sum is well below {REQUEST_DEADLINE} s, or narrow the selectors"
            yield _failed(slowest, "timeouts-exceed-request-deadline", observation, remedy)


def _delay(hooks: Sequence[Hook]) -> int:
    """Returns the seconds that a request waits if all these webhooks hang.

    Mutating webhooks are called one after another, then the validating ones in parallel.
    """
    validating = max((hook.timeout for hook in hooks if not hook.mutating), default=0)
    return sum(hook.timeout for hook in hooks if hook.mutating) + validating
