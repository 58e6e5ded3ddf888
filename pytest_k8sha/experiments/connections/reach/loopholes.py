"""Ways to the target that the blocked connections do not rule out. An unmet requirement raises `Inconclusive`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.experiments.connections.reach import exposure
from pytest_k8sha.experiments.connections.reach.attempts import plan
from pytest_k8sha.experiments.connections.reach.targets import EVALUATION
from pytest_k8sha.models.network.endpoints import TCP
from pytest_k8sha.models.rbac.writers import permitted

if TYPE_CHECKING:
    from pytest_k8sha.experiments.connections.reach.attempts import ConnectionAttempt
    from pytest_k8sha.experiments.connections.reach.sources import Sender
    from pytest_k8sha.experiments.connections.reach.targets import ReadyPods
    from pytest_k8sha.models.network.endpoints import Pod
    from pytest_k8sha.models.network.rules import Rules
    from pytest_k8sha.models.tenants.tenant import Tenant


def open_tcp_ranges(
    rules: Rules, senders: Sequence[Sender], pods: Sequence[Pod]
) -> Iterator[tuple[Sender, Pod, int, int]]:
    """Yields the first and the last port of each TCP range that the policies open from a sender to a pod."""
    evaluator = rules.evaluator()
    for sender, pod in product(senders, pods):
        for protocol, start, end in evaluator.open_ports(sender.pod, pod):
            if protocol == TCP:
                yield sender, pod, start, end


def require_no_open_range(rules: Rules, senders: Sequence[Sender], pods: Sequence[Pod]) -> None:
    """Requires that no rule opens a range of ports, in which a server may listen without declaring it."""
    for sender, pod, start, end in open_tcp_ranges(rules, senders, pods):
        if start == end:
            continue

        decision = rules.evaluator().evaluate(sender.pod, pod, TCP, start)
        raise Inconclusive(
            f"{sender.name} may connect to the ports {start} to {end} of pod {pod}, which were not tried: "
            + "; ".join(decision.why),
            remedy="remove that range from the policy, or ask about one port with port=…",
        )


def require_no_other_way(
    tenant: Tenant, target: ReadyPods, attempts: Sequence[ConnectionAttempt]
) -> None:
    """Requires that the tenant has no way to the target that the policies between their pods do not govern."""
    ports = {backend for attempt in attempts for backend in attempt.destination.backends}
    ways = list(exposure.of_ports(tenant.cluster, target.obj, list(target.objects), ports))
    if ways:
        raise Inconclusive(
            f"{tenant} does not reach {target} directly, but may reach it through {', '.join(ways)}",
            remedy="ask about a port that is not exposed with port=…, "
            f"or evaluate only direct connections with {EVALUATION}",
        )

    for namespace in tenant.namespaces:
        for pod in tenant.cluster.snapshot.current("v1", "Pod", namespace):
            if pod["spec"].get("hostNetwork") and not is_terminated(pod):
                raise Inconclusive(
                    f"pod {namespace}/{name_of(pod)} is on the host network, "
                    f"so no NetworkPolicy keeps it from a pod of {target} on its node",
                    remedy=f"enforce the Pod Security Standard baseline in {namespace}, and delete the pod",
                )


def require_fixed_policies(
    tenant: Tenant, rules: Rules, attempts: Sequence[ConnectionAttempt]
) -> None:
    """Requires that the tenant cannot open a denied connection with an egress rule in its own namespace."""
    for attempt in attempts:
        namespace = attempt.sender.pod.namespace.name
        pod, _ = attempt.destination.backends[0]
        if attempt.decision.allowed or pod.namespace.name in tenant.namespaces:
            continue

        others = [policy for policy in rules.policies if policy.namespace != namespace]
        (changed,) = plan(replace(rules, policies=others), [attempt.sender], [attempt.destination])
        if not changed.decision.allowed:
            continue

        editors = permitted(
            tenant.people(), namespace, "create", "networkpolicies", "networking.k8s.io"
        )
        editor = next(editors, None)
        if editor is not None:
            raise Inconclusive(
                f"no NetworkPolicy outside {namespace} keeps {tenant} from pod {pod}, and {editor} may add one there: "
                + "; ".join(attempt.decision.why),
                remedy=f"deny that ingress in namespace {pod.namespace.name}",
            )
