"""Checks that a mesh sends requests to another cluster when a service loses its local pods."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.failover.service_dns import NETWORK_CONTROLS
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.reason_code import skip_code
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.experiments.meshes.callers import Caller, Reply, summary
from pytest_k8sha.experiments.meshes.testbed import (
    BATCH,
    REQUIRES,
    Testbed,
    run_trial,
    served_by,
    settle,
    time_limit,
)
from pytest_k8sha.experiments.probes import thresholds
from pytest_k8sha.experiments.probes.interval import Interval

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.api.fleet import Fleet
    from pytest_k8sha.core.verdicts.judge import Judge

LOCAL = "local"
REMOTE = "remote"


@check(
    "FLT-MSH-001",
    "The service mesh moves traffic to another cluster when the local pods fail",
    severity="critical",
    impact="exercise",
    why="Endpoint discovery, trust and routes between clusters are not used until the local pods fail.",
    remedy="Check that each control plane discovers the endpoints of the other cluster, that the service is not kept "
    "local to its cluster, and that pods reach the other cluster's pods or gateway.",
    controls=NETWORK_CONTROLS,
    requires=REQUIRES,
    causes=[
        Cause(
            "mesh-does-not-fail-over",
            "loss",
            "The service mesh does not move the traffic of {object} between clusters",
            object="cluster",
        )
    ],
)
def check_failover(cluster: Cluster, fleet: Fleet, judge: Judge, request: Any) -> None:
    """The check deletes the local pod of a test server. All requests must go to the other cluster in
    time, and return with a new local pod. As the positive control, each cluster first serves its
    own requests.

    The check runs from each cluster to every other cluster of the fleet that is in the same mesh.
    """
    peers = [peer for name, peer in fleet.items() if name != cluster.name]
    run_trial(cluster, judge, time_limit(request.config), partial(failover_trials, peers))


def failover_trials(peers: Sequence[Cluster], testbed: Testbed, judge: Judge) -> None:
    """Runs the trial with each other cluster of the same mesh."""
    if not peers:
        raise NotEvaluated(
            "the fleet has no other cluster", remedy="add another cluster of the mesh to the fleet"
        )

    for number, peer in enumerate(peers):
        service = replace(testbed.service, namespace=f"{testbed.service.namespace}-{number}")
        local = Testbed(testbed.mesh, service, testbed.limit)
        remote = Testbed(testbed.mesh, replace(service, cluster=peer), testbed.limit)
        try:
            _require(peer, f"api:{testbed.mesh.api_group}")
            # The peer is in the mesh, so a trial with another cluster cannot stand for it.
            judge.require(_subject(local, remote))
            _require(peer, "nodes:real")
            if peer.ceiling < Impact.EXERCISE:
                raise NotEvaluated(
                    f"the impact ceiling of {peer.name} is {peer.ceiling}; the trial needs exercise"
                )
            failover_trial(local, remote, judge)
        except NotEvaluated as reason:
            judge.skipped(_subject(local, remote), str(reason), code=skip_code(reason))


def _require(peer: Cluster, requirement: str) -> None:
    """Raises `NotEvaluated` unless the peer is known to meet the requirement."""
    missing = peer.capabilities.missing([requirement])
    if missing:
        error_type = peer.capabilities.error_type([requirement])
        raise error_type(f"cluster {peer.name}: {missing[0]}")


def failover_trial(local: Testbed, remote: Testbed, judge: Judge) -> None:
    """Deletes the local server and starts it again, and checks that requests move to the remote one and back."""
    failover = local.mesh.fail_over(local.service, remote.service)
    subject = _subject(local, remote)
    caller = local.caller(host=failover.host)
    cluster = local.service.cluster
    with remote.running([REMOTE]):
        if not remote.reaches(judge, remote.caller(), REMOTE):
            return

        remote.configure(failover.remote)
        with local.running([LOCAL]):
            local.configure(failover.local)
            if not local.reaches(judge, caller, LOCAL):
                return

            pod = helper_pods.reference(local.server(LOCAL), local.service.namespace)
            began = clock.now()
            helper_pods.delete(cluster, [pod])
            if not judge_move(
                judge,
                subject,
                caller,
                remote.server(REMOTE),
                Interval(began, clock.now()),
                local.limit,
            ):
                return

            began = clock.now()
            local.start([LOCAL])
            ready = Interval(began, clock.now())
            judge_move(
                judge, f"{subject} and back", caller, local.server(LOCAL), ready, local.limit
            )


def judge_move(
    judge: Judge, subject: str, caller: Caller, server: str, change: Interval, limit: float
) -> bool:
    """Measures the time from a change until one server serves all requests. Returns whether it does."""
    judge = about(judge, None)
    # The move happened after the last batch that was not all served there was sent (`earliest`),
    # and before the next batch was answered (`latest`; 0 until then).
    earliest = change.lo
    latest = 0.0

    def observe() -> list[Reply]:
        nonlocal earliest, latest
        sent = clock.now()
        replies = caller.send(BATCH)
        if served_by(replies, [server]):
            latest = latest or clock.now()
        else:
            earliest = sent
            latest = 0.0
        return replies

    replies = settle(observe, lambda batch: served_by(batch, [server]), limit)
    if latest:
        thresholds.within(
            judge, subject, (Interval(earliest, latest) - change).at_least(0.0), limit, outage=True
        )
    else:
        observation = (
            f"after {limit:g} s, requests still did not all go to pod {server}: {summary(replies)}"
        )
        judge.failed(subject, seen=observation, code="traffic-not-moved")
    return bool(latest)


def _subject(local: Testbed, remote: Testbed) -> str:
    return f"{local.mesh.name}: traffic from {local.service.cluster.name} to {remote.service.cluster.name}"
