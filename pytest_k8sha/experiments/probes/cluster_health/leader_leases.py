"""Evaluates the leader election Leases of the scheduler and the controller manager."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from pytest_k8sha.core.commands import command
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.leases import age
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.probes.cluster_health.control_plane import (
    LEASE_SECONDS,
    OPENSHIFT,
    ahead,
)


def leaderless_remedy(name: str, operator: str = "") -> str:
    """Returns the remedy for a component without a leader. Starting one that crashes would change nothing."""
    if operator:
        return f"contact {operator} support"

    logs = command("kubectl -n kube-system logs -l component={}", name)
    return (
        f"correct the error in the log of {name} (with kubeadm: `{logs}`); "
        "if it was stopped, start it again on a control plane node"
    )


def judge_leaders(
    leases: Mapping[str, dict[str, Any] | None], now: float, operator: str = ""
) -> Iterator[Finding]:
    """Checks that each leader is elected, renews in time, and would be replaced after 15 s without a renewal. Durations
    that an ``operator`` sets, and users cannot change, are not evaluated."""
    for name, lease in leases.items():
        component = ObjectRef.for_name(name)
        related = [lease] if lease else []
        if lease is None and operator:
            yield Finding.skipped(component, f"{operator} runs it, and does not expose its Lease")
            continue

        if lease is None:
            yield Finding.failed(
                component,
                f"there is no Lease kube-system/{name}: it is not running, or runs without leader election, so a "
                "second instance would duplicate its work instead of standing by",
                rule="the scheduler and the controller manager elect a leader",
                remedy=f"start {name} on each member with --leader-elect=true",
                code="no-leader-lease",
            )
            continue

        skew = ahead(lease, now)
        if skew:
            yield Finding.inconclusive(component, skew, related=related)
            continue

        spec = lease.get("spec") or {}
        holder = spec.get("holderIdentity") or ""
        duration = int(spec.get("leaseDurationSeconds") or 0)
        seconds = age(lease, now)
        problems = []
        leading = bool(holder) and seconds is not None and seconds <= duration
        if not leading:
            renewal = "never" if seconds is None else f"{seconds:.0f} s ago"
            remedy = leaderless_remedy(name, operator)
            problems.append((f"there is no leader (last renewed {renewal})", remedy))

        # A long duration is a failure only if the user can shorten it.
        set_by = operator
        if not set_by and lease["metadata"].get("namespace") == OPENSHIFT:
            set_by = "OpenShift"
        if duration > LEASE_SECONDS and set_by and not problems:
            reason = f"{holder} leads; {set_by} sets the lease duration to {duration} s, and users cannot change that"
            yield Finding.skipped(component, reason, related=related)
            continue

        if duration > LEASE_SECONDS and not set_by:
            remedy = (
                f"set --leader-elect-lease-duration={LEASE_SECONDS}s (with a renew deadline of 10s)"
            )
            problems.append(
                (f"a lost leader is replaced after {duration} s at the earliest", remedy)
            )

        description = "; ".join(problem for problem, _ in problems)
        yield Finding.that(
            not problems,
            component,
            description or f"{holder} leads, renewed {seconds:.0f} s ago, lease of {duration} s",
            rule=f"a leader renews its Lease, and is replaced after {LEASE_SECONDS} s without a renewal",
            remedy="; ".join(fix for _, fix in problems),
            related=related,
            code="lease-duration-too-long" if leading else "no-leader",
        )
