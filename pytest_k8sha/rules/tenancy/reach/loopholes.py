"""Ways to the target that the blocked connections do not rule out. An unmet requirement raises `Inconclusive`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.rules.tenancy.network.endpoints import TCP
from pytest_k8sha.rules.tenancy.network.reachability import Reachability
from pytest_k8sha.rules.tenancy.permissions.writers import permitted
from pytest_k8sha.rules.tenancy.reach.attempts import plan

if TYPE_CHECKING:
    from pytest_k8sha.rules.tenancy.network.endpoints import Pod
    from pytest_k8sha.rules.tenancy.network.rules import Rules
    from pytest_k8sha.rules.tenancy.reach.attempts import ConnectionAttempt
    from pytest_k8sha.rules.tenancy.reach.sources import Sender
    from pytest_k8sha.rules.tenancy.tenant import Tenant


def open_tcp_ranges(
    rules: Rules, senders: Sequence[Sender], pods: Sequence[Pod]
) -> Iterator[tuple[Sender, Pod, int, int]]:
    """Yields the first and the last port of each TCP range that the policies open from a sender to a pod."""
    model = Reachability(rules.policies, rules.admin, address=senders[0].pod.ip)
    for sender, pod in product(senders, pods):
        for protocol, start, end in model.open_ports(sender.pod, pod):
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
