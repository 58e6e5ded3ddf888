"""The status of all clusters of a fleet, and the differences between them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.identity import duplicates as twins
from pytest_k8sha.core import clock
from pytest_k8sha.core.durations import DAY, HOUR
from pytest_k8sha.core.errors import K8shaError, UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.wait import at_once
from pytest_k8sha.models.fleet.cluster_status import HEALTH, IDENTITY, NODES, ClusterStatus, look

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

TIMEOUT = 10.0
SLOW = 1.0
"""The API latency, in seconds, above which a warning is reported."""

SOON = 14 * DAY
"""Credentials that expire within this many seconds are reported."""

IMBALANCE = 0.3
"""The largest tolerated difference between two clusters in the requested fraction of a resource."""

GRACE = 1.0
"""Extra seconds to wait for a status after its timeout."""


@dataclass(frozen=True)
class Remark:
    """A problem of a cluster. Without ``is_error``, it is a warning."""

    cluster: str
    what: str
    is_error: bool = False


@dataclass
class Overview:
    """The status of each cluster, in the fleet's order.

    For example::

        for status in fleet_overview.statuses:
            assert status.is_reachable, status.failure
    """

    statuses: list[ClusterStatus]
    took: float = 0.0
    remarks: list[Remark] = field(default_factory=list)
    clusters: Mapping[str, ConnectedCluster] = field(default_factory=dict)
    """The clusters that a run can send further requests to."""

    @property
    def verdict(self) -> Verdict:
        """Failed if a remark is an error. Inconclusive for an empty fleet, a cluster without nodes or with stale ones,
        or one whose health, nodes or identity could not be read (two names may then be one cluster). Otherwise
        passed."""
        if any(remark.is_error for remark in self.remarks):
            return Verdict.FAILED

        required_parts = {HEALTH, NODES, IDENTITY} if len(self.statuses) > 1 else {HEALTH, NODES}
        complete = all(
            status.nodes and not required_parts & status.unread.keys() for status in self.statuses
        )
        is_stale = any(status.stale_nodes for status in self.statuses)
        if self.statuses and complete and not is_stale:
            return Verdict.PASSED
        return Verdict.INCONCLUSIVE

    def as_dict(self) -> dict[str, Any]:
        clusters = [status.as_dict() for status in self.statuses]
        remarks = [
            {"cluster": remark.cluster, "what": remark.what, "grave": remark.is_error}
            for remark in self.remarks
        ]
        return {
            "verdict": str(self.verdict),
            "took": round(self.took, 3),
            "clusters": clusters,
            "remarks": remarks,
        }


def collect_status(clusters: Mapping[str, ConnectedCluster], timeout: float = TIMEOUT) -> Overview:
    """Reads all clusters in parallel, so those that hang cost one ``timeout`` (seconds) in total.

    Never waits longer, because a credential plugin may hang beyond the reach of request timeouts.
    """
    if timeout <= 0:
        raise UsageError("the timeout must be greater than 0", value=timeout)

    incomplete: dict[str, ClusterStatus] = {}

    def read(name: str) -> ClusterStatus:
        return look(clusters[name], timeout, lambda status: incomplete.update({name: status}))

    deadline = clock.Deadline(timeout + GRACE)
    answers = at_once({name: partial(read, name) for name in clusters}, deadline.seconds)
    statuses = []
    for name, cluster in clusters.items():
        answer = answers.get(name)
        if isinstance(answer, ClusterStatus):
            statuses.append(answer)
            continue

        if answer is None and name in incomplete:
            # It has responded, so it is slow, not unreachable.
            statuses.append(replace(incomplete[name], took=deadline.spent))
            continue

        failure = (
            str(answer) if isinstance(answer, K8shaError) else f"{type(answer).__name__}: {answer}"
        )
        if answer is None:
            failure = (
                f"no answer within {timeout:g} s; its control plane may be down, "
                "or its credential plugin may be waiting for a login"
            )

        statuses.append(
            ClusterStatus(name, cluster.state.context, failure=failure, took=deadline.spent)
        )

    return Overview(statuses, deadline.spent, remarks(statuses, clock.epoch()))


def remarks(statuses: Sequence[ClusterStatus], now: float) -> list[Remark]:
    """Returns the problems of each cluster, and the differences between them. ``now`` is in epoch seconds."""
    all_remarks = [remark for status in statuses for remark in _cluster_remarks(status, now)]
    duplicates = twins({status.name: status.uid for status in statuses})
    all_remarks += [
        Remark(name, f"is the same cluster as {other}", is_error=True)
        for name, other in duplicates.items()
    ]
    return [*all_remarks, *_skew(statuses), *_imbalance(statuses), *_rights(statuses)]


def _cluster_remarks(status: ClusterStatus, now: float) -> Iterator[Remark]:
    remark = partial(Remark, status.name)
    if status.failure:
        yield remark(f"does not answer: {status.failure}", is_error=True)
        return
    if status.delay is not None and status.delay > SLOW:
        yield remark(f"answers in {1000 * status.delay:.0f} ms; the limit is {1000 * SLOW:.0f} ms")

    for name in status.failing:
        yield remark(f"is not healthy: {name}", is_error=True)

    if not status.nodes and NODES not in status.unread:
        yield remark("has no node")
    if status.stale_nodes:
        yield remark(f"has nodes without a recent heartbeat: {', '.join(status.stale_nodes)}")
    if status.not_ready:
        count = f"{len(status.not_ready)} of {len(status.nodes)}"
        yield remark(f"has {count} nodes not ready: {', '.join(status.not_ready)}", is_error=True)

    if status.credentials_expiry is not None and status.credentials_expiry <= now:
        yield remark(f"uses a {status.credentials} that has expired", is_error=True)
    elif status.credentials_expiry is not None and status.credentials_expiry - now < SOON:
        yield remark(
            f"uses a {status.credentials} that expires in {(status.credentials_expiry - now) / HOUR:.1f} h"
        )

    for name in status.pending_balancers:
        yield remark(f"has a load balancer without an address: {name}")

    if status.certificate_expiry is not None and status.certificate_expiry <= now:
        yield remark("serves a certificate that has expired", is_error=True)
    elif status.certificate_expiry is not None and status.certificate_expiry - now < SOON:
        yield remark(
            f"serves a certificate that expires in {(status.certificate_expiry - now) / HOUR:.1f} h"
        )

    for kubelet, number in status.unsupported_kubelets.items():
        yield remark(
            f"has {number} kubelets of {kubelet} with an API server of {status.version}",
            is_error=True,
        )

    for name, why in status.unread.items():
        yield remark(f"could not be read ({name}): {why}")


def _skew(statuses: Sequence[ClusterStatus]) -> list[Remark]:
    """Reports API servers more than one minor version apart: a manifest for one may not work on the other."""
    versioned = [status for status in statuses if status.served_minor]
    if not versioned:
        return []
    newest = max(versioned, key=lambda status: status.served_minor)
    return [
        Remark(
            status.name,
            f"runs {status.served_version}, more than one minor version behind {newest.name} ({newest.served_version})",
        )
        for status in versioned
        if newest.served_minor - status.served_minor > 1
    ]


def _imbalance(statuses: Sequence[ClusterStatus]) -> Iterator[Remark]:
    for resource in ("cpu", "memory"):
        shares = {
            status.name: status.share[resource] for status in statuses if resource in status.share
        }
        if len(shares) < 2:
            continue

        low = min(shares, key=shares.__getitem__)
        high = max(shares, key=shares.__getitem__)
        if shares[high] - shares[low] > IMBALANCE:
            yield Remark(
                high,
                f"has {shares[high]:.0%} of its {resource} requested, and {low} {shares[low]:.0%}",
            )


def _rights(statuses: Sequence[ClusterStatus]) -> list[Remark]:
    readable = [status for status in statuses if status.rights and "rights" not in status.unread]
    return [
        Remark(status.name, f"lacks permissions that other clusters grant: {', '.join(missing)}")
        for status in readable
        if (missing := missing_permissions(status, readable))
    ]


def missing_permissions(status: ClusterStatus, others: Sequence[ClusterStatus]) -> list[str]:
    """Returns the permissions that a cluster denies and one of the others grants."""
    return [
        name
        for name, allowed in status.rights.items()
        if not allowed and any(o.rights.get(name) for o in others)
    ]
