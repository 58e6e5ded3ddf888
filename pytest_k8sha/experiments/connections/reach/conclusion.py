"""Derives the result of `can_reach` from the connections. Its first line names the policies that decide."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.assertions.answers import ReachResult
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.models.network.connectivity_matrix import ConnectionOutcome
from pytest_k8sha.models.network.endpoints import TCP

if TYPE_CHECKING:
    from pytest_k8sha.experiments.connections.reach.attempts import ConnectionAttempt

_SHOWN = 6
"""The maximum number of connections in a message. All policies are named."""

KINDNET_REMEDY = (
    "on kind, read `kubectl logs -n kube-system daemonset/kindnet`: it needs a kernel with CONFIG_NFT_QUEUE, "
    "which on Windows comes with `wsl --update`"
)
"""Without that queue, kindnet keeps running and enforces nothing (https://github.com/kubernetes-sigs/kind/issues/3705)."""


def conclude(
    source: str, target: str, attempts: Sequence[ConnectionAttempt], *, needs_all: bool
) -> ReachResult:
    """Returns the result, or raises `Inconclusive`. With ``needs_all``, all primary ports must be open."""
    sent = [each for each in attempts if each.destination.protocol == TCP]
    opened = [each for each in sent if each.is_open]
    closed = [each for each in sent if not each.is_open]
    missing = [each for each in closed if each.destination.is_primary]
    if opened and not (needs_all and missing):
        # A connection that should be denied may only have come before the network knew the new pod.
        shown = [each for each in opened if each.is_expected] or opened
        return ReachResult(value=True, summary=f"{source} reaches {target}", reason=_explain(shown))

    for attempt in closed:
        if not attempt.result.outcome.known:
            raise Inconclusive(f"the probe failed: {attempt}: {attempt.result.detail}")

    if opened:
        raise Inconclusive(
            f"{source} reaches only a part of {target}\n"
            f"open: {_explain(opened)}\nnot open: {_explain(missing)}",
            remedy="if that is intended, ask about one port with port=…, or about one pod",
        )

    for attempt in closed:
        # A fault can cut a workload off. A tenant that no policy stops is not isolated, whatever loses its packets.
        is_cut_off = needs_all and attempt.result.outcome is ConnectionOutcome.BLOCKED
        if not (attempt.is_expected or is_cut_off):
            raise Inconclusive(
                f"{source} made no connection to {target}: {_explain([attempt])}",
                remedy="check the server, and the network between the nodes",
            )

    reason = _explain(closed) + _untested_ports(source, attempts)
    return ReachResult(value=False, summary=f"{source} does not reach {target}", reason=reason)


def _untested_ports(source: str, attempts: Sequence[ConnectionAttempt]) -> str:
    """Returns a line about the UDP and SCTP ports. Raises `Inconclusive` if one of them may be open."""
    ports = set()
    for attempt in attempts:
        destination = attempt.destination
        if destination.protocol == TCP:
            continue

        if attempt.decision or attempt.overruling:
            raise Inconclusive(
                f"{source} reaches no TCP port, but may reach {destination} by {destination.protocol}, "
                f"which is not tested: {_policies(attempt)}",
                remedy="deny that port too, or select a TCP port with port=…",
            )
        ports.add(f"{destination.protocol} {destination.port}")

    if not ports:
        return ""
    return f"\n  denied by the policies, and not tested: {', '.join(sorted(ports))}"


def _explain(attempts: Sequence[ConnectionAttempt]) -> str:
    """Returns a line for each cause, and then the connections."""
    lines = list(dict.fromkeys(map(_cause, attempts)))
    lines += [f"  {attempt}" for attempt in attempts[:_SHOWN]]
    if len(attempts) > _SHOWN:
        lines.append(f"  and {len(attempts) - _SHOWN} more")
    return "\n".join(lines)


def _cause(attempt: ConnectionAttempt) -> str:
    policies = _policies(attempt)
    if attempt.is_open == attempt.decision.allowed or attempt.overruling:
        return policies
    if not attempt.is_open:
        return f"the connection fails although no policy denies it ({policies})"
    if attempt.destination.is_node_port:
        return f"the Service's node port bypasses the policies ({policies})"
    return f"the network plugin (CNI) does not enforce the policies ({policies}); {KINDNET_REMEDY}"


def _policies(attempt: ConnectionAttempt) -> str:
    parts = list(attempt.decision.why)
    if attempt.overruling:
        parts.append(f"not evaluated: {attempt.overruling}")
    return "; ".join(parts)
