"""Finds the NodePools whose new nodes do not join the cluster."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from pytest_k8sha.core import commands
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.extension import Finding, Object, condition, is_being_deleted

LAUNCHED = "Launched"
_TIMEOUTS = {LAUNCHED: 180, "Registered": 600}
"""Seconds for each step of a NodeClaim. They are below the timeouts after which Karpenter replaces the claim."""


def failures(pool: Mapping[str, Any], claims: Sequence[Object], now: float) -> Iterator[Finding]:
    """Yields a finding if the conditions of a NodePool, or those of its NodeClaims, show that it gets no node."""
    if is_being_deleted(pool):
        return

    reasons = []
    for name in ("NodeRegistrationHealthy", "NodeClassReady"):
        state = condition(pool, name)
        if state.get("status") == "False":
            reasons.append(f"{name} is False ({state.get('reason')})")

    stuck = list(_stuck(claims, now))
    for _, state in stuck:
        reasons.append(f"a NodeClaim is not {state['type']} ({state.get('reason')})")
    if not reasons:
        return

    selector = f"karpenter.sh/nodepool={pool['metadata']['name']}"
    describe = commands.command("kubectl describe nodeclaims -l {}", selector)
    yield Finding.failed(
        pool,
        f"{'; '.join(sorted(set(reasons)))}: its nodes keep running, but a lost one is not replaced",
        remedy=f"read the error with `{describe}` or in the log of Karpenter, and check the role, image and subnets "
        "of the NodeClass; drain no node until a new one has joined",
        code="new-nodes-do-not-join",
        related=[claim for claim, _ in stuck],
    )


def _stuck(claims: Sequence[Object], now: float) -> Iterator[tuple[Object, Mapping[str, Any]]]:
    """Yields each overdue claim with its condition. A node that has joined since shows that the pool works."""
    registrations = [condition(claim, "Registered") for claim in claims]
    joined = [_since(state) for state in registrations if state.get("status") == "True"]
    last_success = max(joined, default=0)

    for claim in claims:
        for name, timeout in _TIMEOUTS.items():
            state = condition(claim, name)
            if state.get("status") != "True" and last_success < _since(state) < now - timeout:
                yield claim, state
                break


def _since(state: Mapping[str, Any]) -> float:
    return seconds_or_zero(state.get("lastTransitionTime"))
